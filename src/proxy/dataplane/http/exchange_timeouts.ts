/** Selects the timeout for an exchange (a proxied request), based on what the exchange is waiting for. */
import type { HttpSettings } from "../../../ingress/http_settings.ts";
import type { HttpRoute } from "../../../ingress/http_state.ts";

/** The event that an exchange is waiting for. */
export type WaitState =
  /**
   * Waiting for the access filters (such as authentication) to allow or deny the request. These filters have their own,
   * shorter timeouts.
   */
  | "decision"
  /** Waiting for the retry delay, which has its own timer. */
  | "backoff"
  /** Waiting at the output gate, which has its own timer. */
  | "flush"
  | "connection"
  /** Waiting for the client to send more of the request body. */
  | "requestBody"
  /** Waiting for the backend to read the request body. */
  | "backendRead"
  | "responseHead"
  /** Waiting for more data in either direction. Applies to a response that has begun, a gRPC call or a WebSocket. */
  | "stream"
  /**
   * Waiting for the client to read the response. The client connection's handler enforces this timeout, so the exchange
   * sets none.
   */
  | "clientRead";

const podConnectTimeoutMs = 2000;
/** Allows for the DNS lookup and latency of a backend outside the cluster, and for a full backlog after a hold. */
const slowConnectTimeoutMs = 10_000;

export function timeoutOf(
  waitState: WaitState,
  route: HttpRoute | undefined,
  settings: HttpSettings,
  mayConnectSlowly: boolean,
): number {
  switch (waitState) {
    case "decision":
      return settings.backendTimeoutMs;
    case "connection":
      return route?.connectTimeoutMs ?? (mayConnectSlowly ? slowConnectTimeoutMs : podConnectTimeoutMs);
    case "requestBody":
      return settings.bodyTimeoutMs;
    case "backendRead":
      return route?.sendTimeoutMs ?? settings.backendTimeoutMs;
    case "responseHead":
      return route?.readTimeoutMs ?? settings.backendTimeoutMs;
    case "stream":
      return route?.readTimeoutMs ?? settings.streamTimeoutMs;
    case "backoff":
    case "flush":
    case "clientRead":
      return Number.POSITIVE_INFINITY;
  }
}
