import type { UpstreamReply } from "./upstream_reply.ts";

/** The maximum time to cache a response, whatever its TTL. */
const maxTtlSeconds = 86_400;
/**
 * The maximum total size of the cache. Limiting the entry count is not enough, because a TCP response can be 64 KiB.
 */
const maxBytes = 2 << 20;

interface Entry {
  readonly reply: UpstreamReply;
  readonly storedAtMs: number;
  readonly expiresAtMs: number;
}

/** Caches upstream replies for their TTL. When it is full, the oldest entry is evicted. */
export class ReplyCache {
  readonly #maxEntries: number;
  readonly #entries = new Map<string, Entry>();
  #bytes = 0;

  constructor(maxEntries = 4096) {
    this.#maxEntries = maxEntries;
  }

  get(key: string, nowMs: number): { readonly reply: UpstreamReply; readonly ageSeconds: number } | undefined {
    const entry = this.#entries.get(key);
    if (entry === undefined) return undefined;
    if (entry.expiresAtMs > nowMs)
      return { reply: entry.reply, ageSeconds: Math.floor((nowMs - entry.storedAtMs) / 1000) };
    this.#delete(key);
    return undefined;
  }

  put(key: string, reply: UpstreamReply, nowMs: number, maxSeconds = maxTtlSeconds): void {
    if (reply.ttlSeconds <= 0 || reply.isTruncated) return;
    this.#delete(key);
    const expiresAtMs = nowMs + 1000 * Math.min(reply.ttlSeconds, maxSeconds);
    this.#entries.set(key, { reply, storedAtMs: nowMs, expiresAtMs });
    this.#bytes += reply.bytes.length;
    for (const oldest of this.#entries.keys()) {
      if (this.#entries.size <= this.#maxEntries && this.#bytes <= maxBytes) break;
      this.#delete(oldest);
    }
  }

  #delete(key: string): void {
    this.#bytes -= this.#entries.get(key)?.reply.bytes.length ?? 0;
    this.#entries.delete(key);
  }

  clear(): void {
    this.#entries.clear();
    this.#bytes = 0;
  }
}
