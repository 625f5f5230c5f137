/** HTTP routes whose handlers call the API with the permissions of the requesting user, never with the server's own. */

import type { Identity } from "../../api/core.ts";
import type { AuthenticatedRoute } from "../../api/http/options.ts";
import { jsonResponse, methodNotAllowed } from "../../api/http/respond.ts";
import { deployPath } from "../../apps/deploy/protocol/protocol.ts";
import type { Reader } from "../../apps/model/deploy_input.ts";
import { query, type RestClient, resourcePath } from "../../client/rest/api_connection.ts";
import { readList } from "../../client/rest/object.ts";
import type { Env } from "../../env/env.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { alertsPath } from "../../wherry_api/cluster/alerts.ts";
import { appFindingsPath, overviewFindingsPath } from "../../wherry_api/cluster/overview.ts";
import { limitBoundsPath } from "../../wherry_api/deploy/limit_values.ts";
import { appsDomainPath } from "../../wherry_api/networking/apps_domain.ts";
import { ceilingNodeOf, ceilingsPath } from "../../wherry_api/node/memory_ceiling.ts";
import { trashAppPath } from "../../wherry_api/storage/app_trash.ts";
import type { Config } from "../config/config.ts";
import type { Lifecycle } from "../lifecycle.ts";
import type { ApiServer } from "./api_server.ts";
import type { IdentityClientFactory } from "./identity_client.ts";
import { componentIdentity } from "./in_process_transport.ts";

export interface Caller {
  readonly identity: Identity;
  /** An API client with the caller's rights. It stays usable after the response, until the server stops. */
  readonly api: RestClient;
}

export interface CallerRoute {
  /** A Hono path pattern, such as "/wherry/v1/deploy/:action". The route handles all HTTP methods. */
  readonly path: string;
  handle(request: Request, caller: Caller): Promise<Response>;
}

export interface CallerRoutesEnv extends Env {
  /**
   * Parses the files that a user wants to deploy, in a child process. Absent in the simulator, which parses them
   * in-process.
   */
  readonly readDeployInput?: Reader;
}

/** Returns the routes. Each route loads its code on first use. */
export function createCallerRoutes(
  { admin: client, core }: Pick<ApiServer, "admin" | "core">,
  { trashRetentionMs: retentionMs }: Pick<Config, "trashRetentionMs">,
  env: CallerRoutesEnv,
  lifecycle: Lifecycle,
  clientAs: IdentityClientFactory,
): CallerRoute[] {
  let deployHandler: Promise<CallerRoute["handle"]> | undefined;
  const asServer = () => clientAs(componentIdentity("system:wherry", "system:masters"));
  // The exceptions: every user may know these facts, although few may read the nodes that they derive from.
  const publicFact = (path: string, find: (api: RestClient) => Promise<unknown>): CallerRoute => ({
    path,
    handle: async ({ method }) => {
      if (method !== "GET") throw methodNotAllowed();
      return jsonResponse(200, await find(asServer()));
    },
  });
  return [
    {
      path: `${deployPath}/:action`,
      handle: async (request, caller) => {
        deployHandler ??= import("./deploy_route.ts").then(({ deployRoute }) =>
          deployRoute(
            { ...env, client, clientAs, read: env.readDeployInput, signal: lifecycle.stopSignal },
            core.authorizer,
          ),
        );
        return (await deployHandler)(request, caller);
      },
    },
    {
      path: alertsPath,
      handle: async (request, { api }) =>
        (await import("../alerts/alert_route.ts")).serveAlerts(env.clock, request, api),
    },
    {
      path: overviewFindingsPath,
      handle: async ({ method }, { api }) => {
        if (method !== "GET") throw methodNotAllowed();
        const { readOverviewFindings } = await import("../console/overview_findings.ts");
        return jsonResponse(200, await readOverviewFindings(api, env.clock.now()));
      },
    },
    {
      path: appFindingsPath,
      handle: async ({ method, url }, { api }) => {
        if (method !== "GET") throw methodNotAllowed();
        const { readAppFindings } = await import("../console/app_findings.ts");
        return jsonResponse(200, await readAppFindings(api, env.clock, new URL(url).searchParams));
      },
    },
    {
      path: trashAppPath,
      handle: async (request, caller) => {
        const { serveTrashApp } = await import("../volumes/trash_app_route.ts");
        const { clock, log } = env;
        return serveTrashApp({ api: { admin: client, core }, clock, log, retentionMs }, request, caller.identity);
      },
    },
    publicFact(appsDomainPath, async (api) =>
      (await import("../../apps/model/settings/auto_host.ts")).findAppsDomain(api),
    ),
    publicFact(limitBoundsPath, async (api) =>
      (await import("../../apps/check/observe/limit_bounds.ts")).findLimitBounds(api),
    ),
    {
      path: ceilingsPath,
      handle: async ({ method, url }, { api }) => {
        if (method !== "GET") throw methodNotAllowed();
        const namespace = new URL(url).searchParams.get("namespace") || undefined;
        // Throws unless the caller may list these pods.
        await api.json({ method: "GET", path: resourcePath(podKind, namespace), query: query({ limit: 1 }) });
        const nodes = await readList(asServer(), nodeKind, undefined);
        return jsonResponse(
          200,
          nodes.map((node) => ceilingNodeOf(node, namespace)),
        );
      },
    },
  ];
}

const isNonUserGroup = (group: string) => /^system:(unauthenticated|nodes|bootstrappers)(:|$)/.test(group);

/**
 * Gives each route an API client with its caller's rights. Only users and ServiceAccounts may call these routes; nodes,
 * join tokens and anonymous requests are rejected.
 */
export function withCallerClient(
  routes: readonly CallerRoute[],
  clientAs: IdentityClientFactory,
): AuthenticatedRoute[] {
  return routes.map(({ path, handle }) => ({
    path,
    handle: (request, identity, { address, forwardedFor }) => {
      if (identity.groups.some(isNonUserGroup))
        throw new StatusError(
          403,
          "Forbidden",
          `only users and ServiceAccounts may use this route, not ${identity.name}`,
        );
      return handle(request, { identity, api: clientAs(identity, { address, forwardedFor }) });
    },
  }));
}
