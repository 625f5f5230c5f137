import type { HttpBackend, HttpRoute } from "../../../ingress/http_state.ts";
import { durationBucketOf, type RequestCounts } from "../../request_counts.ts";
import type { Outcome } from "./path_history.ts";

/** Limits the memory while the control plane takes nothing. It holds three hours of 50 busy Services. */
const maxEntries = 10_000;

/** Counts requests by Service and minute, until the control plane takes the counts. */
export class RequestCounter {
  readonly #entries = new Map<string, RequestCounts>();
  /** The entries of `#minute`, so that a request builds no key. */
  readonly #current = new Map<HttpRoute | HttpBackend, RequestCounts>();
  #minute = 0;

  /** Returns the entry that the request was added to. `backend` is undefined if the proxy responded itself. */
  add(
    route: HttpRoute,
    backend: HttpBackend | undefined,
    { status, isScan }: Outcome,
    durationMs: number,
    nowMs: number,
  ): RequestCounts | undefined {
    const minute = Math.floor(nowMs / 60_000);
    if (minute !== this.#minute) {
      this.#minute = minute;
      this.#current.clear();
    }
    const counts = this.#current.get(backend ?? route) ?? this.#entryOf(route, backend, nowMs);
    if (counts === undefined) return undefined;
    counts.requests++;
    if (status >= 500) counts.serverErrors++;
    else if (status >= 400) counts.clientErrors++;
    if (isScan) counts.scanErrors = (counts.scanErrors ?? 0) + 1;
    // The duration of a WebSocket is not a latency.
    if (status !== 101) {
      const bucket = durationBucketOf(durationMs);
      counts.durations[bucket] = (counts.durations[bucket] ?? 0) + 1;
    }
    return counts;
  }

  take(): RequestCounts[] {
    const entries = [...this.#entries.values()];
    this.#entries.clear();
    this.#current.clear();
    return entries;
  }

  /** Returns undefined for a route that belongs to no namespace, such as an ACME challenge. */
  #entryOf(route: HttpRoute, backend: HttpBackend | undefined, atMs: number): RequestCounts | undefined {
    const [, namespace, routeName] = route.key.split("/");
    if (namespace === undefined || routeName === undefined) return undefined;
    const [, name = ""] = (backend ?? route.backends[0])?.key.split(/[/:]/) ?? [];
    const { app = "" } = route;
    const key = `${this.#minute} ${namespace} ${app} ${name}`;
    const empty = { requests: 0, clientErrors: 0, serverErrors: 0, durations: {} };
    const counts = this.#entries.get(key) ?? { namespace, app, name, atMs, ...empty };
    this.#entries.set(key, counts);
    this.#current.set(backend ?? route, counts);
    if (this.#entries.size > maxEntries) this.#entries.delete(this.#entries.keys().next().value ?? "");
    return counts;
  }
}
