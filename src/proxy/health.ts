/** kube-proxy's health endpoints, with which an external load balancer chooses the nodes that get traffic. */

import { type Clock, rfc3339 } from "../env/clock.ts";
import type { HttpHandler } from "../env/http.ts";
import type { Node } from "../kinds/core/node.ts";
import type { Observed } from "../kinds/kind.ts";

export interface ProxyHealth {
  /** When the proxy last acknowledged its state. Undefined until it first does. */
  readonly updatedAtMs: number | undefined;
  readonly isFailing: boolean;
  readonly node: Observed<Node> | undefined;
}

function isEligible(node: Observed<Node> | undefined): boolean {
  if (node === undefined || node.metadata.deletionTimestamp !== undefined) return false;
  return !node.spec.taints?.some(({ key }) => key === "ToBeDeletedByClusterAutoscaler");
}

/** `/livez` reports whether the proxy's rules are current. `/healthz` also fails on a node that is being removed. */
export function createHealthHandler(health: () => ProxyHealth, clock: Pick<Clock, "now">): HttpHandler {
  const respond = async (request: Request) => {
    const { pathname } = new URL(request.url);
    if (pathname !== "/healthz" && pathname !== "/livez") return new Response("404 page not found\n", { status: 404 });
    const { updatedAtMs, isFailing, node } = health();
    const healthy = updatedAtMs !== undefined && !isFailing;
    const nodeEligible = pathname === "/healthz" ? isEligible(node) : undefined;
    const isOk = healthy && nodeEligible !== false;
    const currentTime = rfc3339(clock.now());
    const lastUpdated = updatedAtMs === undefined ? "0001-01-01T00:00:00Z" : rfc3339(updatedAtMs);
    const status = { IPv4: { lastUpdated, healthy } };
    return Response.json(
      { lastUpdated: isOk ? currentTime : lastUpdated, currentTime, nodeEligible, healthy, status },
      {
        status: isOk ? 200 : 503,
        headers: { "content-type": "application/json", "x-content-type-options": "nosniff" },
      },
    );
  };
  return { fetch: respond, upgrade: respond };
}
