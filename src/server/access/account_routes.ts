/** The routes that list, invite and revoke. They authorize the caller, and then write with the server's rights. */
import { z } from "zod";
import { authorize, isAdministrator } from "../../api/authorization.ts";
import { jsonResponse, methodNotAllowed } from "../../api/http/respond.ts";
import { readJson } from "../../api/http/wherry/json_body.ts";
import { AccountName, type Grant, summaryOf } from "../../cluster/access/account.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { refusedConnectionsPath } from "../../wherry_api/access/connections.ts";
import { OwnerLoginRequest } from "../../wherry_api/access/owner_login.ts";
import {
  accessRoles,
  accountsPath,
  endAccessPath,
  ownAccountPath,
  ownerLoginPath,
} from "../../wherry_api/access/routes.ts";
import { serverAddressesPath } from "../../wherry_api/cluster/server_addresses.ts";
import type { Caller, CallerRoute } from "../api/caller_routes.ts";
import { accountNotFound, pathSegmentsOf } from "./account_path.ts";
import { type AccessContext, listServerAddresses } from "./api_location.ts";
import { deleteBinding, findGoneGrants } from "./bindings.ts";
import { endCommands, mayRunCommands } from "./end_commands.ts";
import { endRuns, findUnknownRuns } from "./end_runs.ts";
import { loginRoutes } from "./login_routes.ts";
import { createOwnerLogin } from "./owner_login.ts";

const InviteBody = z.strictObject({
  name: AccountName,
  role: z.enum(accessRoles),
  apps: z.array(z.string().max(253)).max(100).optional(),
  namespace: z.string().optional(),
  ci: z.boolean().optional(),
  force: z.boolean().optional(),
  ttlSeconds: z.int().min(1).max(31_536_000).optional(),
  address: z
    .string()
    .regex(/^([\w.-]{1,253}|\[[\da-f:]+\])(:\d{1,5})?$/i, "use HOST or HOST:PORT")
    .optional(),
});

export function accountRoutes(context: AccessContext): CallerRoute[] {
  const { api, clock, log } = context;
  const { accounts } = api;
  const requirePermission = ({ identity }: Caller, verb: string, name?: string) =>
    authorize(api.core.authorizer, { identity, verb, group: "wherry", resource: "accounts", name });
  const loadInvitations = () => import("./invitations.ts");
  return [
    {
      path: accountsPath,
      async handle(request, caller) {
        if (request.method !== "GET" && request.method !== "POST") throw methodNotAllowed();
        requirePermission(caller, request.method === "GET" ? "list" : "create");
        if (request.method === "POST") {
          const body = await readJson(request, InviteBody);
          return jsonResponse(201, await (await loadInvitations()).invite(context, caller, body, request));
        }
        const isGone = await findGoneGrants(api.admin);
        return jsonResponse(200, { items: (await accounts.list()).map((one) => summaryOf(one, clock.now(), isGone)) });
      },
    },
    {
      path: `${accountsPath}/:name`,
      async handle(request, caller) {
        if (request.method !== "DELETE") throw methodNotAllowed();
        const [name = ""] = pathSegmentsOf(request);
        requirePermission(caller, "delete", name);
        const account = await accounts.byName(name);
        if (account === undefined) throw accountNotFound(name);
        for (const grant of account.grants) await deleteBinding(api.admin, grant);
        const endedRuns = await endRuns(api.admin, account, []);
        const unknownRuns = await findUnknownRuns(api.admin, account);
        const mayHaveCommands = account.grants.some(mayRunCommands);
        const endedCommands = mayHaveCommands ? await endCommands(context, { accountId: account.id }) : undefined;
        await accounts.delete(account);
        log.info("access was revoked", { user: account.name, by: caller.identity.name });
        return jsonResponse(200, { ...summaryOf(account, clock.now()), endedRuns, unknownRuns, endedCommands });
      },
    },
    ...loginRoutes(context),
    {
      path: ownerLoginPath,
      async handle(request, caller) {
        if (request.method !== "POST") throw methodNotAllowed();
        requirePermission(caller, "create");
        return jsonResponse(201, await createOwnerLogin(context, caller, await readJson(request, OwnerLoginRequest)));
      },
    },
    {
      path: refusedConnectionsPath,
      async handle({ method, url }, { identity }) {
        if (method !== "GET") throw methodNotAllowed();
        const { authorizer } = api.core;
        const namespace = new URL(url).searchParams.get("namespace") || undefined;
        authorize(authorizer, { identity, verb: "list", group: "", resource: "pods", namespace });
        const isAdmin = isAdministrator(authorizer, identity);
        const { readRefusedConnections } = await import("./refused_connections.ts");
        return jsonResponse(200, await readRefusedConnections(context, { namespace, isAdmin }));
      },
    },
    {
      path: endAccessPath,
      handle: async (request, caller) => (await import("./app_removal.ts")).serveEndAccess(context, request, caller),
    },
    {
      path: serverAddressesPath,
      async handle(request) {
        if (request.method !== "GET") throw methodNotAllowed();
        return jsonResponse(200, await listServerAddresses(context));
      },
    },
    {
      path: ownAccountPath,
      async handle(request, { identity }) {
        if (request.method !== "GET") throw methodNotAllowed();
        const account = await accounts.ofUser(identity);
        // Unlike a list of the bindings, the authorizer needs no quorum.
        const isGone = ({ role, namespace }: Grant) => {
          const verb = role === "view" ? "list" : "create";
          return !api.core.authorizer.decide({ identity, verb, group: "", resource: "pods", namespace }).allowed;
        };
        return jsonResponse(200, { name: identity.name, account: account && summaryOf(account, clock.now(), isGone) });
      },
    },
    {
      path: `${ownAccountPath}/link`,
      async handle(request, { identity }) {
        if (request.method !== "POST") throw methodNotAllowed();
        const account = await accounts.ofUser(identity);
        if (account === undefined || account.isJob || account.isOwner)
          throw new StatusError(403, "Forbidden", "only a person who was invited can add a device", {});
        return jsonResponse(201, await (await loadInvitations()).linkForDevice(context, account, request));
      },
    },
  ];
}
