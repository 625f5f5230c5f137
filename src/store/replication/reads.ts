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
export class ReadIndexBatcher {
  readonly #requestIndex: (context: number) => boolean;
  /** The batch that new reads join. */
  #openBatch: ReadBatch | undefined;
  readonly #pending = new InFlightMap<ReadBatch>();
  /** Batches that have received their read index, and are waiting for this member to apply the log up to it. */
  #confirmed: { readonly index: number; readonly batch: ReadBatch }[] = [];
  #nextContext = 1;

  /** `requestIndex` sends a ReadIndex request to Raft. It returns false if there is no leader. */
  constructor(requestIndex: (context: number) => boolean) {
    this.#requestIndex = requestIndex;
  }

  /** Resolves once this member has applied every write that was acknowledged before this call. */
  waitUntilUpToDate(deadlineMs: number): Promise<void> {
    if (this.#openBatch === undefined) {
      const { promise, resolve, reject } = Promise.withResolvers<void>();
      this.#openBatch = { context: this.#nextContext++, deadlineMs, promise, resolve, reject, sentAtTick: undefined };
    }
    return this.#openBatch.promise;
  }

  /** Sends the current batch to Raft. */
  flush(tick: number): void {
    const batch = this.#openBatch;
    if (batch === undefined) return;
    this.#openBatch = undefined;
    this.#pending.add(batch.context, batch);
    if (this.#requestIndex(batch.context)) batch.sentAtTick = tick;
  }

  /** Sends the requests that were waiting for a leader. */
  onLeaderFound(tick: number): void {
    for (const batch of this.#pending.list())
      if (batch.sentAtTick === undefined && this.#requestIndex(batch.context)) batch.sentAtTick = tick;
  }

  /** Retries requests that have had no response for `retryTicks` ticks, and fails those past their deadline. */
  tick(tick: number, retryTicks: number, nowMs: number): void {
    for (const batch of this.#pending.list()) {
      if (batch.deadlineMs <= nowMs) {
        this.#pending.delete(batch.context);
        batch.reject(new StoreError("Unavailable", "There is no leader, or the leader is unreachable: try again"));
      } else if (batch.sentAtTick === undefined || tick - batch.sentAtTick >= retryTicks) {
        if (this.#requestIndex(batch.context)) batch.sentAtTick = tick;
      }
    }
    const isExpired = ({ batch }: { readonly batch: ReadBatch }) => batch.deadlineMs <= nowMs;
    for (const { batch } of this.#confirmed.filter(isExpired))
      batch.reject(
        new StoreError("Unavailable", "This member lags behind the others: try again, or use another server"),
      );
    this.#confirmed = this.#confirmed.filter((confirmed) => !isExpired(confirmed));
  }

  get hasWaitingReads(): boolean {
    return this.#pending.size + this.#confirmed.length > 0;
  }

  onReadStates(states: readonly ReadState[], appliedIndex: number): void {
    for (const { context, index } of states) {
      const batch = this.#pending.get(context);
      if (batch === undefined) continue;
      this.#pending.delete(context);
      this.#confirmed.push({ index, batch });
    }
    if (this.#confirmed.length === 0) return;
    for (const { index, batch } of this.#confirmed) if (index <= appliedIndex) batch.resolve();
    this.#confirmed = this.#confirmed.filter(({ index }) => index > appliedIndex);
  }

  rejectAll(reason: StoreError): void {
    for (const batch of this.#pending.list()) batch.reject(reason);
    this.#pending.clear();
    for (const { batch } of this.#confirmed) batch.reject(reason);
    this.#confirmed = [];
    this.#openBatch?.reject(reason);
    this.#openBatch = undefined;
  }
}
