/** The relay's routes, which only cluster administrators may call. */
import { type Authorizer, authorize } from "../../api/authorization.ts";
import { jsonResponse, methodNotAllowed } from "../../api/http/respond.ts";
import { readJson } from "../../api/http/wherry/json_body.ts";
import { RelayEnrolment, relayKeyPath, relayPath } from "../../wherry_api/networking/relay.ts";
import { PublishedChange, relayClaimPath, relayPublishedPath } from "../../wherry_api/networking/relay_change.ts";
import type { CallerRoute } from "../api/caller_routes.ts";
import { ensureClusterKey } from "./cluster_key.ts";
import { withConfirmation } from "./confirmation.ts";
import { enrolRelay, type RelayContext, removeRelay } from "./enrolment.ts";
import { changePublished } from "./publish.ts";
import { claimRelay, findRelay } from "./record.ts";

type Methods = Readonly<Record<string, (request: Request) => Promise<unknown>>>;

export function relayRoutes(context: RelayContext, authorizer: Authorizer): CallerRoute[] {
  const { client, random } = context;
  const route = (path: string, methods: Methods): CallerRoute => ({
    path,
    async handle(request, { identity }) {
      const method = methods[request.method];
      if (method === undefined) throw methodNotAllowed();
      // A user with this right could also replace the cluster's key.
      authorize(authorizer, { identity, verb: "update", group: "", resource: "secrets", namespace: "kube-system" });
      return jsonResponse(200, await method(request));
    },
  });
  return [
    route(relayPath, {
      GET: () => findRelay(client),
      PUT: async (request) => enrolRelay(context, await readJson(request, RelayEnrolment)),
      DELETE: () => removeRelay(context),
    }),
    route(relayKeyPath, { POST: async () => ({ clusterKey: await ensureClusterKey(client, random) }) }),
    route(relayPublishedPath, {
      POST: async (request) => {
        const change = await readJson(request, PublishedChange);
        const info = await changePublished(context, change);
        const isWithdrawal = change.withdraw !== undefined || change.isApiPublished === false;
        return isWithdrawal ? withConfirmation(context, info) : info;
      },
    }),
    route(relayClaimPath, { POST: () => claimRelay(client, random) }),
  ];
}
