import { at, headerBytes, recordType, uint16 } from "./message.ts";

interface Answer {
  readonly query: Uint8Array;
  readonly reply: Uint8Array;
  /** The address records that are rotated round robin: their start offset, the length of each, and their end offset. */
  readonly turn: { readonly start: number; readonly size: number; readonly end: number } | undefined;
  readonly untilMs: number;
}

/** Repeated queries, and their replies, differ only in the message ID in the first two bytes. */
const identifierBytes = 2;
const longestQuery = 300;

/**
 * Caches encoded replies by the bytes of the query. Pods repeat the same queries, and parsing and encoding are most of
 * the cost. The owner must clear the cache whenever the records change.
 */
export class PacketCache {
  readonly #limit: number;
  readonly #answers = new Map<number, Answer>();

  constructor(limit = 2048) {
    this.#limit = limit;
  }

  /** Send the result immediately, because the next call may modify it. */
  get(query: Uint8Array, nowMs: number): Uint8Array | undefined {
    const answer = this.#answers.get(hashOf(query));
    if (answer === undefined || answer.untilMs <= nowMs || !isSame(answer.query, query)) return undefined;
    const { reply, turn } = answer;
    reply[0] = at(query, 0);
    reply[1] = at(query, 1);
    if (turn !== undefined) {
      const first = reply.slice(turn.start, turn.start + turn.size);
      reply.copyWithin(turn.start, turn.start + turn.size, turn.end);
      reply.set(first, turn.end - turn.size);
    }
    return reply;
  }

  put(query: Uint8Array, questionEnd: number, reply: Uint8Array, untilMs = Number.POSITIVE_INFINITY): void {
    if (query.length > longestQuery) return;
    // Clearing everything is enough, because frequent queries are soon cached again.
    if (this.#answers.size >= this.#limit) this.#answers.clear();
    this.#answers.set(hashOf(query), { query, reply: reply.slice(), turn: turnOf(reply, questionEnd), untilMs });
  }

  clear(): void {
    this.#answers.clear();
  }
}

/** FNV-1a of the query without its ID. */
function hashOf(query: Uint8Array): number {
  let hash = 0x811c9dc5;
  for (let index = identifierBytes; index < query.length; index++)
    hash = Math.imul(hash ^ at(query, index), 0x01000193);
  return hash;
}

function isSame(one: Uint8Array, other: Uint8Array): boolean {
  if (one.length !== other.length) return false;
  for (let index = identifierBytes; index < one.length; index++) if (one[index] !== other[index]) return false;
  return true;
}

/** Returns undefined unless the answer consists of two or more address records for the queried name. */
function turnOf(reply: Uint8Array, start: number): Answer["turn"] {
  const count = uint16(reply, 6);
  const type = uint16(reply, start + 2);
  const size = type === recordType.A ? 16 : 28;
  const end = start + count * size;
  if (count < 2 || (type !== recordType.A && type !== recordType.AAAA) || end > reply.length) return undefined;
  for (let place = start; place < end; place += size)
    if (uint16(reply, place) !== (0xc000 | headerBytes) || uint16(reply, place + 2) !== type) return undefined;
  return { start, size, end };
}
