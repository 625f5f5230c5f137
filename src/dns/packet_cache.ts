import { byteAt, headerBytes, recordType, uint16 } from "./message.ts";

interface Entry {
  readonly query: Uint8Array;
  readonly reply: Uint8Array;
  /**
   * The address records in `reply`, which are rotated for round robin. `start` and `end` are byte offsets, and `size`
   * is the length of one record.
   */
  readonly rotation: { readonly start: number; readonly size: number; readonly end: number } | undefined;
  readonly expiresAtMs: number;
}

/**
 * The size of the ID at the start of a DNS message. The cache ignores the ID, because it changes each time a query is
 * repeated.
 */
const identifierBytes = 2;
const maxQueryBytes = 300;

/**
 * Caches encoded replies by the bytes of the query. Pods repeat the same queries, and parsing and encoding are most of
 * the cost. The caller must clear the cache whenever the records change.
 */
export class PacketCache {
  readonly #limit: number;
  readonly #entries = new Map<number, Entry>();

  constructor(limit = 2048) {
    this.#limit = limit;
  }

  /** Returns the cached reply to `query`. Send it immediately, because the next call may modify the buffer. */
  get(query: Uint8Array, nowMs: number): Uint8Array | undefined {
    const entry = this.#entries.get(hashOf(query));
    if (entry === undefined || entry.expiresAtMs <= nowMs || !equalsIgnoringId(entry.query, query)) return undefined;
    const { reply, rotation } = entry;
    reply[0] = byteAt(query, 0);
    reply[1] = byteAt(query, 1);
    if (rotation !== undefined) {
      const first = reply.slice(rotation.start, rotation.start + rotation.size);
      reply.copyWithin(rotation.start, rotation.start + rotation.size, rotation.end);
      reply.set(first, rotation.end - rotation.size);
    }
    return reply;
  }

  put(query: Uint8Array, questionEnd: number, reply: Uint8Array, expiresAtMs = Number.POSITIVE_INFINITY): void {
    if (query.length > maxQueryBytes) return;
    // Clear the whole cache instead of tracking usage. Frequent queries are soon cached again.
    if (this.#entries.size >= this.#limit) this.#entries.clear();
    this.#entries.set(hashOf(query), {
      query,
      reply: reply.slice(),
      rotation: rotationOf(reply, questionEnd),
      expiresAtMs,
    });
  }

  clear(): void {
    this.#entries.clear();
  }
}

/** FNV-1a of the query without its ID. */
function hashOf(query: Uint8Array): number {
  let hash = 0x811c9dc5;
  for (let index = identifierBytes; index < query.length; index++)
    hash = Math.imul(hash ^ byteAt(query, index), 0x01000193);
  return hash;
}

function equalsIgnoringId(one: Uint8Array, other: Uint8Array): boolean {
  if (one.length !== other.length) return false;
  for (let index = identifierBytes; index < one.length; index++) if (one[index] !== other[index]) return false;
  return true;
}

/**
 * Locates the address records to rotate. Returns undefined unless the answer section consists of two or more address
 * records for the queried name.
 */
function rotationOf(reply: Uint8Array, start: number): Entry["rotation"] {
  const count = uint16(reply, 6);
  const type = uint16(reply, start + 2);
  const size = type === recordType.A ? 16 : 28;
  const end = start + count * size;
  if (count < 2 || (type !== recordType.A && type !== recordType.AAAA) || end > reply.length) return undefined;
  // Each record must have the same type, and its name must be a compression pointer (0xc000) to the queried name.
  for (let position = start; position < end; position += size)
    if (uint16(reply, position) !== (0xc000 | headerBytes) || uint16(reply, position + 2) !== type) return undefined;
  return { start, size, end };
}
