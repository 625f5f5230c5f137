import type { Clock, Timer } from "../env/clock.ts";
import type { Random } from "../env/random.ts";
import { type Query, responseCode, uint16 } from "./message.ts";
import {
  hasTruncatedBit,
  mayLackEdns,
  readUpstreamReply,
  type UpstreamReply,
  upstreamQuery,
} from "./upstream_reply.ts";

/** "192.0.2.53:53" */
export type ServerAddress = string;

/**
 * Sends a query to another server and resolves with what answers it. Rejects when that one refuses to listen, and when `signal` is aborted; whether it
 * is silent is the caller's affair.
 */
export type Exchange = (
  server: ServerAddress,
  query: Uint8Array,
  over: "udp" | "tcp",
  signal: AbortSignal,
) => Promise<Uint8Array>;

export interface ForwarderOptions {
  readonly exchange: Exchange;
  readonly clock: Clock;
  readonly random: Random;
}

/**
 * A server that said nothing for so long is asked again, or the next one with it: a datagram may be lost. Then twice as long. Resolvers in pods wait five
 * seconds for a lost one.
 */
const retryDelayMs = 400;
/** What a satellite takes, twice. Clients ask again after 5 s: before that they know. */
const giveUpMs = 3000;
/** While the machine is cut off, clients are told so soon. An answer that comes later still ends that. */
const cutOffMs = 300;
/** Each holds a few sockets. Beyond that clients hear at once that there is no answer: those of a flood, mostly. */
const mostQuestions = 256;
/** For so long a silent server is asked only where others do not answer. */
const silentMs = 10_000;

/**
 * Asks other servers: the first that is not known to be silent, and the next ones as it keeps silent or cannot answer. The same question from several clients is asked
 * once.
 */
export class Forwarder {
  readonly #options: ForwarderOptions;
  readonly #inFlight = new Map<string, Promise<UpstreamReply | undefined>>();
  readonly #silentUntilMs = new Map<ServerAddress, number>();
  #lastReplyMs = Number.NEGATIVE_INFINITY;
  /** No server has said anything since a question was given up. */
  #isCutOff = false;

  constructor(options: ForwarderOptions) {
    this.#options = options;
  }

  /** Undefined: none of them could tell. `key` is the same for the same question. */
  ask(key: string, query: Query, servers: readonly ServerAddress[]): Promise<UpstreamReply | undefined> {
    const same = this.#inFlight.get(key);
    if (same !== undefined) return same;
    if (this.#inFlight.size >= mostQuestions) return Promise.resolve(undefined);
    const asking = this.#race(query, servers).finally(() => this.#inFlight.delete(key));
    this.#inFlight.set(key, asking);
    return asking;
  }

  #isSilent(server: ServerAddress): boolean {
    return (this.#silentUntilMs.get(server) ?? Number.NEGATIVE_INFINITY) > this.#options.clock.monotonicMs();
  }

  #race(query: Query, servers: readonly ServerAddress[]): Promise<UpstreamReply | undefined> {
    const { clock, random } = this.#options;
    const answering = servers.filter((server) => !this.#isSilent(server));
    const startedMs = clock.monotonicMs();
    const order = [...answering, ...servers.filter((server) => this.#isSilent(server))];
    const [high = 0, low = 0] = random.bytes(2);
    const id = (high << 8) | low;
    const done = new AbortController();
    const { promise, resolve } = Promise.withResolvers<UpstreamReply | undefined>();
    const answered = new Set<ServerAddress>();
    let refusal: UpstreamReply | undefined;
    let asked = 0;
    let waiting = 0;
    let again: Timer | undefined;
    const finish = (reply: UpstreamReply | undefined) => {
      again?.cancel();
      limit.cancel();
      soon?.cancel();
      done.abort();
      resolve(reply);
    };
    const askNext = () => {
      const server = order[asked++ % order.length];
      if (server === undefined) return finish(undefined);
      waiting++;
      this.#askOne(server, query, id, done.signal).then((reply) => {
        waiting--;
        if (done.signal.aborted) return;
        if (reply !== undefined) {
          this.#isCutOff = false;
          this.#lastReplyMs = clock.monotonicMs();
          answered.add(server);
          this.#silentUntilMs.delete(server);
          if (reply.code === responseCode.NOERROR || reply.code === responseCode.NXDOMAIN) return finish(reply);
          refusal = reply;
        }
        // Another one may know; when each was asked, that is the answer.
        if (asked < order.length) askNext();
        else if (waiting === 0) finish(refusal);
      });
    };
    const askAgain = (pauseMs: number) => {
      again = clock.schedule(pauseMs, () => {
        for (const server of order.slice(0, asked))
          if (!answered.has(server)) this.#silentUntilMs.set(server, clock.monotonicMs() + silentMs);
        askNext();
        askAgain(2 * pauseMs);
      });
    };
    const limit = clock.schedule(giveUpMs, () => {
      if (this.#lastReplyMs < startedMs) this.#isCutOff = true;
      finish(refusal);
    });
    const soon = this.#isCutOff ? clock.schedule(cutOffMs, () => resolve(refusal)) : undefined;
    for (let count = this.#isCutOff ? order.length : 1; count > 0; count--) askNext();
    if (!done.signal.aborted) askAgain(retryDelayMs);
    return promise;
  }

  async #askOne(
    server: ServerAddress,
    query: Query,
    id: number,
    signal: AbortSignal,
  ): Promise<UpstreamReply | undefined> {
    const { exchange } = this.#options;
    try {
      let message = upstreamQuery(query, id);
      let datagram = await exchange(server, message, "udp", signal);
      if (mayLackEdns(datagram)) {
        message = upstreamQuery(query, id, false);
        datagram = await exchange(server, message, "udp", signal);
      }
      if (!hasTruncatedBit(datagram)) return readUpstreamReply(datagram);
      const complete = await exchange(server, message, "tcp", signal).catch(() => datagram);
      return readUpstreamReply(complete) ?? readUpstreamReply(datagram);
    } catch {
      // Refused, or not asked any more.
      return undefined;
    }
  }
}

/** What two clients have in common who want the same: name, type, and whether signatures are wanted or distrusted. */
export function questionKey({ bytes, name, questionEnd, dnssecOk }: Query): string {
  return `${uint16(bytes, questionEnd - 4)} ${dnssecOk ? 1 : 0}${(bytes[3] ?? 0) & 0x10} ${name}`;
}
