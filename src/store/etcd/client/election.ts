import { type Clock, sleep, type Timer } from "../../../env/clock.ts";
import { describeError, type Log } from "../../../env/log.ts";
import { type KeyValue, type Store, StoreError, type TxnRequest } from "../../store.ts";
import { internalKeys, utf8Bytes } from "./client.ts";

export interface ElectionOptions {
  readonly store: Pick<Store, "txn" | "watch" | "leaseGrant" | "leaseKeepAlive" | "leaseRevoke">;
  readonly clock: Clock;
  readonly log: Log;
  /** Stored as the key's value, so that an operator can see which server is the leader. */
  readonly name: string;
  /** How long the other servers wait before they replace a failed leader. */
  readonly ttlSeconds: number;
}

const electionKey = utf8Bytes(internalKeys.election);
const retryMs = 1000;
/** A leader that cannot renew its lease steps down this long before the lease can expire. */
const stepDownMarginMs = 1000;

/**
 * Leader election among the servers that share an etcd. The server that created the election key is the leader until
 * the key's lease ends. The key's create revision is the term, so each leader has a higher term. This server starts
 * campaigning when the first listener is added.
 */
export class Election {
  /** The current term if this server is the leader, otherwise undefined. */
  term: number | undefined;
  /** The highest known term of any leader. */
  highestKnownTerm = 0;
  readonly #options: ElectionOptions;
  readonly #listeners = new Set<(term: number | undefined) => void>();
  readonly #shutdown = new AbortController();
  #running: Promise<void> | undefined;

  constructor(options: ElectionOptions) {
    this.#options = options;
  }

  onLeadership(listener: (term: number | undefined) => void): () => void {
    const subscription = (term: number | undefined) => listener(term);
    this.#listeners.add(subscription);
    subscription(this.term);
    if (!this.#shutdown.signal.aborted) this.#running ??= this.#run(this.#shutdown.signal);
    return () => this.#listeners.delete(subscription);
  }

  /** Stops campaigning and resigns, so that the next leader does not have to wait for the lease to expire. */
  async close(): Promise<void> {
    this.#shutdown.abort();
    await this.#running;
  }

  #setTerm(term: number | undefined): void {
    if (term === this.term) return;
    this.term = term;
    if (term !== undefined) this.highestKnownTerm = Math.max(term, this.highestKnownTerm);
    this.#options.log.info(
      term === undefined ? "this server is no longer the leader" : "this server is now the leader",
      { term },
    );
    for (const listener of [...this.#listeners]) listener(term);
  }

  async #run(signal: AbortSignal): Promise<void> {
    const { store, clock, log, ttlSeconds } = this.#options;
    while (!signal.aborted) {
      try {
        const requestedAtMs = clock.monotonicMs();
        const { id } = await store.leaseGrant(ttlSeconds);
        const lease = new HeldLease(this.#options, id, requestedAtMs, signal);
        try {
          while (!lease.lostSignal.aborted) await this.#campaign(id, lease.lostSignal);
        } finally {
          this.#setTerm(undefined);
          lease.stopRenewing();
          await store.leaseRevoke(id).catch(() => undefined);
        }
      } catch (error) {
        if (signal.aborted) return;
        log.debug("leader election failed; retrying", { error: describeError(error) });
        await sleep(clock, retryMs, signal);
      }
    }
  }

  /** Tries to create the election key, then waits until leadership changes or `lostSignal` is aborted. */
  async #campaign(lease: bigint, lostSignal: AbortSignal): Promise<void> {
    const { store, name } = this.#options;
    const response = await store.txn({
      compare: [{ key: electionKey, target: "create", result: "=", operand: 0 }],
      success: [{ type: "put", key: electionKey, value: utf8Bytes(name), lease }],
      failure: [{ type: "range", request: { key: electionKey } }],
    });
    const [result] = response.results;
    const leaderKv: Pick<KeyValue, "createRevision" | "lease"> | undefined = response.succeeded
      ? { createRevision: response.revision, lease }
      : result?.type === "range"
        ? result.kvs[0]
        : undefined;
    if (leaderKv === undefined || lostSignal.aborted) return;
    this.highestKnownTerm = Math.max(leaderKv.createRevision, this.highestKnownTerm);
    // This server is the leader if the key is attached to this server's lease. That can be true even if this
    // transaction failed, because an earlier attempt whose response was lost may have created the key.
    if (leaderKv.lease === lease) this.#setTerm(leaderKv.createRevision);
    await this.#waitForChange(response.revision + 1, lostSignal);
    this.#setTerm(undefined);
  }

  /** Resolves when the key changes at or after `startRevision`, or `lostSignal` is aborted. */
  #waitForChange(startRevision: number, lostSignal: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      const done = () => {
        watch.cancel();
        lostSignal.removeEventListener("abort", done);
        resolve();
      };
      const watch = this.#options.store.watch({ key: electionKey, startRevision }, { events: done, ended: done });
      lostSignal.addEventListener("abort", done);
      if (lostSignal.aborted) done();
    });
  }
}

/** Wraps a transaction so that it runs only if `term` is still the leader's term. */
export function guardedByTerm(request: TxnRequest, term: number): TxnRequest {
  const { compare, success, failure } = request;
  return {
    compare: [{ key: electionKey, target: "create", result: "=", operand: term }],
    success: [{ type: "txn", request: { compare, success, failure } }],
    failure: [],
  };
}

export function staleTermError(term: number): StoreError {
  return new StoreError(
    "Unavailable",
    `Rejected a transaction for term ${term}: that is not the leader's current term`,
  );
}

/** Keeps a lease alive. `lostSignal` is aborted when the lease may be about to expire, or when `signal` is aborted. */
class HeldLease {
  readonly lostSignal: AbortSignal;
  readonly #options: ElectionOptions;
  readonly #id: bigint;
  readonly #shutdown = new AbortController();
  #deadline: Timer | undefined;

  constructor(options: ElectionOptions, id: bigint, requestedAtMs: number, signal: AbortSignal) {
    this.#options = options;
    this.#id = id;
    this.lostSignal = AbortSignal.any([this.#shutdown.signal, signal]);
    this.#extendDeadline(requestedAtMs);
    void this.#renewLoop();
  }

  stopRenewing(): void {
    this.#deadline?.cancel();
    this.#shutdown.abort();
  }

  /**
   * Postpones the step-down deadline after the lease was granted or renewed. The deadline is measured from when the
   * request was sent. etcd starts the TTL later, when the request arrives, so this server always steps down before the
   * lease expires.
   */
  #extendDeadline(requestedAtMs: number): void {
    const { clock, ttlSeconds } = this.#options;
    this.#deadline?.cancel();
    const stepDownAtMs = requestedAtMs + ttlSeconds * 1000 - stepDownMarginMs;
    this.#deadline = clock.schedule(Math.max(0, stepDownAtMs - clock.monotonicMs()), () => this.stopRenewing());
  }

  async #renewLoop(): Promise<void> {
    const { store, clock, ttlSeconds, log } = this.#options;
    while (!this.lostSignal.aborted) {
      await sleep(clock, (ttlSeconds * 1000) / 3, this.lostSignal);
      if (this.lostSignal.aborted) return;
      const requestedAtMs = clock.monotonicMs();
      try {
        await store.leaseKeepAlive(this.#id);
        if (!this.lostSignal.aborted) this.#extendDeadline(requestedAtMs);
      } catch (error) {
        if (error instanceof StoreError && error.code === "LeaseNotFound") {
          this.stopRenewing();
          return;
        }
        log.debug("cannot renew the leader's lease; retrying", { error: describeError(error) });
        await sleep(clock, retryMs / 2, this.lostSignal);
      }
    }
  }
}
