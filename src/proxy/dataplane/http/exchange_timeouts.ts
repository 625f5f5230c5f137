/** Selects the timeout that applies to an exchange at each moment. Pure. */
import type { HttpSettings } from "../../../ingress/http_settings.ts";
import type { HttpRoute } from "../../../ingress/http_state.ts";

/** The event that an exchange is waiting for. */
export type Wait =
  /** The access filters, which have their own shorter timeouts. */
  | "decision"
  /** The pause before a retry, which has its own timer. */
  | "backoff"
  | "connection"
  /** More of the request body from the client. */
  | "requestBody"
  /** The backend reading the request body. */
  | "backendRead"
  | "responseHead"
  /** Traffic in either direction: a started response, a gRPC call or a WebSocket. */
  | "stream"
  /** The client reading the response. The client's connection enforces this timeout. */
  | "clientRead";

const podConnectMs = 2000;
/** Includes the DNS lookup and internet latency. */
const externalConnectMs = 10_000;

export function timeoutOf(
  wait: Wait,
  route: HttpRoute | undefined,
  settings: HttpSettings,
  isExternal: boolean,
): number {
  switch (wait) {
    case "decision":
      return settings.backendTimeoutMs;
    case "connection":
      return route?.connectTimeoutMs ?? (isExternal ? externalConnectMs : podConnectMs);
    case "requestBody":
      return settings.bodyTimeoutMs;
    case "backendRead":
      return route?.sendTimeoutMs ?? settings.backendTimeoutMs;
    case "responseHead":
      return route?.readTimeoutMs ?? settings.backendTimeoutMs;
    case "stream":
      return route?.readTimeoutMs ?? settings.streamTimeoutMs;
    case "backoff":
    case "clientRead":
      return Number.POSITIVE_INFINITY;
  }
}
