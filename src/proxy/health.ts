/** kube-proxy's health endpoints, with which an external load balancer chooses the nodes that get traffic. */

import { type Clock, rfc3339, withinTime } from "../env/clock.ts";
import type { HttpHandler } from "../env/http.ts";
import type { Node } from "../kinds/core/node.ts";
import type { Observed } from "../kinds/kind.ts";
import { shutdownAnnotation } from "../kinds/storage/replicated.ts";
import { parseProxyHeader } from "../protocols/proxy/proxy_header.ts";

export interface ProxyHealth {
  /** When the proxy last acknowledged its state. Undefined until it first does. */
  readonly updatedAtMs: number | undefined;
  readonly isFailing: boolean;
  readonly node: Observed<Node> | undefined;
}

export function isEligible(node: Observed<Node> | undefined): boolean {
  if (node === undefined || node.metadata.deletionTimestamp !== undefined) return false;
  if (node.metadata.annotations?.[shutdownAnnotation] !== undefined) return false;
  return !node.spec.taints?.some(({ key }) => key === "ToBeDeletedByClusterAutoscaler");
}

/** Some load balancers send their PROXY header with checks too. Anyone may, because its address is not used. */
export function proxyHeaderLength(bytes: Buffer): number | "incomplete" {
  const header = parseProxyHeader(bytes);
  if (header === "invalid") return 0;
  return header === "incomplete" ? header : header.length;
}

/** Longer than an election, and shorter than load balancers wait for a response. */
const quorumTimeoutMs = 1500;

/**
 * `/livez` reports whether the proxy's rules are current. `/healthz` also fails on a node that is being removed or
 * shut down. `/readyz`, which kube-proxy lacks, also fails on a node that is cut off, because its rules may lead to
 * lost pods.
 */
export function createHealthHandler(
  health: () => ProxyHealth,
  confirmQuorum: () => Promise<unknown>,
  clock: Clock,
): HttpHandler {
  // Anyone may send a check, so concurrent checks share one read.
  let confirming: Promise<boolean | undefined> | undefined;
  const hasQuorum = () => {
    const confirm = () =>
      confirmQuorum().then(
        () => true,
        () => false,
      );
    confirming ??= withinTime(clock, quorumTimeoutMs, confirm()).finally(() => {
      confirming = undefined;
    });
    return confirming;
  };
  const respond = async (request: Request) => {
    const { pathname } = new URL(request.url);
    if (!/^\/(health|live|ready)z$/.test(pathname)) return new Response("404 page not found\n", { status: 404 });
    const quorum = pathname === "/readyz" ? (await hasQuorum()) === true : undefined;
    const { updatedAtMs, isFailing, node } = health();
    const healthy = updatedAtMs !== undefined && !isFailing;
    const nodeEligible = pathname === "/livez" ? undefined : isEligible(node);
    const isOk = healthy && nodeEligible !== false && quorum !== false;
    const currentTime = rfc3339(clock.now());
    const lastUpdated = updatedAtMs === undefined ? "0001-01-01T00:00:00Z" : rfc3339(updatedAtMs);
    const status = { IPv4: { lastUpdated, healthy } };
    return Response.json(
      { lastUpdated: isOk ? currentTime : lastUpdated, currentTime, nodeEligible, quorum, healthy, status },
      {
        status: isOk ? 200 : 503,
        headers: { "content-type": "application/json", "x-content-type-options": "nosniff" },
      },
    );
  };
  return { fetch: respond, upgrade: respond };
}
