import { Buffer } from "node:buffer";
import type { Clock } from "../../../../env/clock.ts";
import type { AuthCacheSettings } from "../../../../ingress/http_access.ts";
import type { SubrequestResponse } from "./subrequest.ts";
import { headerValues } from "./verdict.ts";

interface Entry {
  readonly response: SubrequestResponse;
  readonly expiresMs: number;
  readonly bytes: number;
}

const entryOverheadBytes = 300;

/** Caches the responses of authentication services. When the cache is full, the oldest entries are evicted. */
export class AuthCache {
  readonly #clock: Clock;
  readonly #maxBytes: number;
  readonly #entries = new Map<string, Entry>();
  #bytes = 0;

  constructor(clock: Clock, maxBytes = 4 << 20) {
    this.#clock = clock;
    this.#maxBytes = maxBytes;
  }

  get(key: string): SubrequestResponse | undefined {
    const entry = this.#entries.get(key);
    return entry !== undefined && entry.expiresMs > this.#clock.monotonicMs() ? entry.response : undefined;
  }

  set(key: string, response: SubrequestResponse, settings: AuthCacheSettings): void {
    this.#delete(key);
    const lifetimeMs = lifetimeOf(response, settings, this.#clock.now());
    if (!(lifetimeMs > 0)) return;
    // Copy the header strings. They are substrings of the raw response, and would otherwise keep all of it in memory.
    const headers = response.headers.map((text) => Buffer.from(text, "latin1").toString("latin1"));
    const bytes = headers.reduce((sum, text) => sum + text.length + 32, entryOverheadBytes);
    const expiresMs = this.#clock.monotonicMs() + lifetimeMs;
    this.#entries.set(key, { response: { status: response.status, headers }, expiresMs, bytes });
    this.#bytes += bytes;
    for (const oldest of this.#entries.keys()) {
      if (this.#bytes <= this.#maxBytes) break;
      this.#delete(oldest);
    }
  }

  #delete(key: string): void {
    this.#bytes -= this.#entries.get(key)?.bytes ?? 0;
    this.#entries.delete(key);
  }
}

/** Returns how long to cache a response: the configured duration, or less if the response's headers require it. */
function lifetimeOf({ status, headers }: SubrequestResponse, { durations }: AuthCacheSettings, nowMs: number): number {
  const header = (name: string) => headerValues(headers, name).join(",").toLowerCase();
  const cacheControl = header("cache-control");
  const varies = header("vary").replace(/accept-encoding|[ ,]/g, "") !== "";
  if (header("set-cookie") !== "" || varies || /no-store|no-cache|private/.test(cacheControl)) return 0;
  const configuredMs = durations.find(({ statuses }) => statuses?.includes(status) ?? true)?.ms ?? 0;
  const [, seconds] = /s-maxage=(\d+)/.exec(cacheControl) ?? /max-age=(\d+)/.exec(cacheControl) ?? [];
  if (seconds !== undefined) return Math.min(configuredMs, Number(seconds) * 1000);
  const [expires] = headerValues(headers, "expires");
  return expires === undefined ? configuredMs : Math.min(configuredMs, Date.parse(expires) - nowMs);
}
