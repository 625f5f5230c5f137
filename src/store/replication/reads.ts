import { InFlightMap } from "../../lib/in_flight_map.ts";
import type { ReadState } from "../../raft/types.ts";
import { StoreError } from "../store.ts";

interface ReadBatch {
  /** The ID of the ReadIndex request. Raft returns it with the result. */
  readonly context: number;
  readonly deadlineMs: number;
  readonly promise: Promise<void>;
  readonly resolve: () => void;
  readonly reject: (error: StoreError) => void;
  /** The Raft tick at which the request was sent, or undefined if it has not been sent. */
  sentAtTick: number | undefined;
}

/** Batches concurrent reads into one ReadIndex request (Raft thesis §6.4), and retries lost requests. */
export class Reads {
  readonly #requestIndex: (context: number) => boolean;
  /** The batch that new reads join. */
  #openBatch: ReadBatch | undefined;
  readonly #pending = new InFlightMap<ReadBatch>();
  /** Batches that have received their read index, and are waiting for this member to apply the log up to it. */
  #confirmed: { readonly index: number; readonly read: ReadBatch }[] = [];
  #nextContext = 1;

  /** `requestIndex` sends a ReadIndex request to Raft. It returns false if there is no leader. */
  constructor(requestIndex: (context: number) => boolean) {
    this.#requestIndex = requestIndex;
  }

  /** Resolves once this member has applied every write that was acknowledged before this call. */
  barrier(deadlineMs: number): Promise<void> {
    if (this.#openBatch === undefined) {
      const { promise, resolve, reject } = Promise.withResolvers<void>();
      this.#openBatch = { context: this.#nextContext++, deadlineMs, promise, resolve, reject, sentAtTick: undefined };
    }
    return this.#openBatch.promise;
  }

  /** Sends the current batch to Raft. */
  flush(tick: number): void {
    const read = this.#openBatch;
    if (read === undefined) return;
    this.#openBatch = undefined;
    this.#pending.add(read.context, read);
    if (this.#requestIndex(read.context)) read.sentAtTick = tick;
  }

  /** Sends the requests that were waiting for a leader. */
  onLeaderFound(tick: number): void {
    for (const read of this.#pending.list())
      if (read.sentAtTick === undefined && this.#requestIndex(read.context)) read.sentAtTick = tick;
  }

  /** Retries requests that have had no response for `retryTicks` ticks, and fails those past their deadline. */
  tick(tick: number, retryTicks: number, nowMs: number): void {
    for (const read of this.#pending.list()) {
      if (read.deadlineMs <= nowMs) {
        this.#pending.delete(read.context);
        read.reject(new StoreError("Unavailable", "There is no leader, or the leader is unreachable: try again"));
      } else if (read.sentAtTick === undefined || tick - read.sentAtTick >= retryTicks) {
        if (this.#requestIndex(read.context)) read.sentAtTick = tick;
      }
    }
    const isExpired = ({ read }: { readonly read: ReadBatch }) => read.deadlineMs <= nowMs;
    for (const { read } of this.#confirmed.filter(isExpired))
      read.reject(
        new StoreError("Unavailable", "This member lags behind the others: try again, or use another server"),
      );
    this.#confirmed = this.#confirmed.filter((confirmed) => !isExpired(confirmed));
  }

  get hasWaitingReads(): boolean {
    return this.#pending.size + this.#confirmed.length > 0;
  }

  onReadStates(states: readonly ReadState[], appliedIndex: number): void {
    for (const { context, index } of states) {
      const read = this.#pending.get(context);
      if (read === undefined) continue;
      this.#pending.delete(context);
      this.#confirmed.push({ index, read });
    }
    if (this.#confirmed.length === 0) return;
    for (const { index, read } of this.#confirmed) if (index <= appliedIndex) read.resolve();
    this.#confirmed = this.#confirmed.filter(({ index }) => index > appliedIndex);
  }

  rejectAll(reason: StoreError): void {
    for (const read of this.#pending.list()) read.reject(reason);
    this.#pending.clear();
    for (const { read } of this.#confirmed) read.reject(reason);
    this.#confirmed = [];
    this.#openBatch?.reject(reason);
    this.#openBatch = undefined;
  }
}
