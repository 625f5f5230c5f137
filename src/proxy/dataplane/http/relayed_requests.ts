/** What a visitor may request through the relay (`src/relay/DESIGN.md`). */
import { challengePath, isChallengePath } from "../../../ingress/managed_tls.ts";
import { errorPage, type LocalResponse } from "./error_pages.ts";
import type { ClientRequest, RelayedVisitor } from "./interfaces.ts";
import type { LiveRoute } from "./routing/live_route.ts";
import type { RouteTable } from "./routing/route_table.ts";

/** Returns the response to a request that must not be routed. */
export function relayedResponse(
  visitor: RelayedVisitor,
  request: ClientRequest,
  table: RouteTable<LiveRoute>,
): LocalResponse | undefined {
  const { host, target } = request;
  if (!visitor.tryUseDomain(host)) return errorPage(421);
  if (!visitor.isSecure && !isChallenge(request, table))
    return { status: 308, headers: ["location", `https://${host}${target.startsWith("/") ? target : "/"}`], body: "" };
  const match = table.find(request);
  return typeof match === "string" || visitor.tryUseRoute(host, match.route.key) ? undefined : errorPage(404);
}

/** Only a route that names the challenges' path counts, because an app's route for "/" would match too. */
function isChallenge(request: ClientRequest, table: RouteTable<LiveRoute>): boolean {
  const { method, target, upgrade, length } = request;
  const hasToken = target.startsWith(challengePath) && /^[\w-]+$/.test(target.slice(challengePath.length));
  if (!hasToken || method !== "GET" || upgrade !== undefined || length !== 0) return false;
  const match = table.find(request);
  return typeof match !== "string" && match.route.path.type !== "regex" && isChallengePath(match.route.path.value);
}
