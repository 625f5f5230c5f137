/** A server's HTTP routes for image builds. Their code is loaded when the first build is requested. */
import { hkdfSync } from "node:crypto";
import type { SourceContext } from "../../apps/sources/definition/context.ts";
import type { AgentHub } from "../agent_hub/agent_hub.ts";
import type { ApiServer } from "../api/api_server.ts";
import type { CallerRoute } from "../api/caller_routes.ts";
import type { Config } from "../config/config.ts";
import type { Lifecycle } from "../lifecycle.ts";
import type { Datastore } from "../members/membership.ts";
import type { Rpc } from "../rpc/open_rpc.ts";
import type { ServerEnv } from "../server_env.ts";

export interface Builds {
  readonly routes: readonly CallerRoute[];
  readonly expectBuild: NonNullable<SourceContext["expectBuild"]>;
}

export function openBuilds(
  api: ApiServer,
  { servers }: Datastore,
  { nodeRpc }: Rpc,
  { imageGrants }: AgentHub,
  config: Config,
  { clock, random, log, collectTransferGarbage }: ServerEnv,
  { stopSignal }: Lifecycle,
): Builds {
  const options = {
    client: api.admin,
    authorizer: api.core.authorizer,
    nodeRpc,
    imageGrants,
    clock,
    random,
    collectTransferGarbage,
    log: log.with({ area: "builds" }),
    stopSignal,
    nodeName: config.nodeName,
    signingKey: new Uint8Array(hkdfSync("sha256", api.ca.privateKeyPem.trim(), "", "wherry build inputs", 32)),
    networks: [config.clusterCidr, config.serviceCidr],
    clusterDns: config.clusterDns,
    serverNames: () => [config.nodeName, ...servers.otherNames()],
    apiAddresses: () => [
      ...[config.nodeIp, ...servers.otherUrls().map((url) => new URL(url).hostname)],
      ...(config.apiAddress === undefined ? [] : [config.apiAddress]),
    ],
  };
  const load = () => import("./build_routes.ts");
  const routes: CallerRoute[] = [
    {
      path: "/wherry/v1/builds/:namespace",
      handle: async (request, { identity }) => (await load()).serveBuild(options, request, identity),
    },
    {
      path: "/wherry/v1/builds/:namespace/context",
      handle: async (request, { identity }) => (await load()).serveContextUpload(options, request, identity),
    },
    {
      path: "/wherry/v1/builds/:namespace/lookup",
      handle: async (request, { identity }) => (await load()).serveLookup(options, request, identity),
    },
    {
      path: "/wherry/v1/builds/:namespace/files",
      handle: async (request, { identity }) => (await load()).serveCopiedFiles(options, request, identity),
    },
  ];
  return {
    routes,
    expectBuild: async (namespace, name, signal) =>
      (await import("../../apps/builds/cluster/coordinator.ts")).expectBuild(options, namespace, name, signal),
  };
}
