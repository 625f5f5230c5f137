import type { MemberId } from "./types.ts";

/** A read that is waiting for a quorum to confirm leadership (Raft thesis, §6.4). */
export interface PendingRead {
  readonly from: MemberId;
  /** The requester's ID for the read. */
  readonly context: number;
  readonly index: number;
  /** The read is confirmed once a quorum has responded to this heartbeat round or a later one. */
  readonly round: number;
}

/** The maximum number of heartbeat rounds in one tick. */
const roundsPerTick = 2 ** 20;

/** The tick in which a round was sent. */
export function tickOfRound(round: number): number {
  return Math.floor(round / roundsPerTick);
}

/** Returns the next heartbeat round number. The numbers increase, and encode the tick in which the round was sent. */
export function roundAfter(last: number, nowTick: number): number {
  return Math.max(last + 1, nowTick * roundsPerTick);
}

/**
 * The reads that a member has forwarded to the leader (§6.4). They are resent after a leader change or a timeout.
 *
 * Each read has two IDs. The local caller knows it by its `context`, and the leader knows it by its `requestNumber`.
 * Request numbers start at a random value, so a response from before a restart cannot match a current read.
 */
export class ForwardedReads {
  #reads: { readonly context: number; readonly requestNumber: number; sentAt: number | undefined }[] = [];
  #nextNumber: number;

  constructor(random: () => number) {
    this.#nextNumber = Math.floor(random() * 2 ** 32) * 2 ** 20 + 1;
  }

  /** Queues a read, or requeues it if it was already sent (§6.4). */
  add(context: number): void {
    const existing = this.#reads.find((read) => read.context === context);
    if (existing !== undefined) existing.sentAt = undefined;
    else this.#reads.push({ context, requestNumber: this.#nextNumber++, sentAt: undefined });
  }

  /** Returns the request numbers to send to the leader now, and marks them as sent (§6.4). */
  takeUnsent(nowTick: number): number[] {
    const due = this.#reads.filter(({ sentAt }) => sentAt === undefined);
    for (const read of due) read.sentAt = nowTick;
    return due.map(({ requestNumber }) => requestNumber);
  }

  get hasUnsent(): boolean {
    return this.#reads.some(({ sentAt }) => sentAt === undefined);
  }

  /** Requeues the reads sent at least `retryTicks` ticks ago, because messages may be lost (§6.4). */
  requeueStale(nowTick: number, retryTicks: number): void {
    for (const read of this.#reads)
      if (read.sentAt !== undefined && nowTick - read.sentAt >= retryTicks) read.sentAt = undefined;
  }

  /** Removes the read with this request number and returns its context (§6.4), or undefined for a stale response. */
  complete(requestNumber: number): number | undefined {
    const at = this.#reads.findIndex((read) => read.requestNumber === requestNumber);
    return at < 0 ? undefined : this.#reads.splice(at, 1)[0]?.context;
  }

  /**
   * Removes all reads and returns their contexts. Call it when this member becomes the leader and can serve them
   * itself.
   */
  takeAll(): number[] {
    return this.#reads.splice(0).map(({ context }) => context);
  }
}
