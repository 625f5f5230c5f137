import type { Clock, Timer } from "../../../env/clock.ts";
import { describeError, type Log } from "../../../env/log.ts";
import { type Store, StoreError } from "../../store.ts";
import { utf8Bytes } from "./client.ts";

export interface EtcdCompactionOptions {
  readonly store: Pick<Store, "txn" | "compact">;
  readonly clock: Clock;
  readonly log: Log;
  readonly intervalMs: number;
  /** Whether this server is the leader. */
  readonly isLeader: () => boolean;
}

/**
 * The key that Kubernetes API servers use to coordinate compaction. Each compaction round writes the compacted revision
 * to this key, so the key's `version` (its write count) is the number of rounds so far. Wherry uses the same key in
 * case it shares an etcd with a kube-apiserver. Neither then compacts history that the other still needs.
 */
const compactionKey = utf8Bytes("compact_rev_key");

/**
 * Compacts etcd periodically while this server is the leader, because etcd does not compact by default. Each round
 * compacts to the revision seen in the previous round, so at least one interval of history remains. A round writes
 * nothing if the revision has not changed.
 */
export class EtcdCompaction {
  readonly #options: EtcdCompactionOptions;
  #timer: Timer | undefined;
  /**
   * The number of rounds and etcd's revision, as seen in the previous round. Undefined until this server has read them
   * as the leader.
   */
  #lastRound: { readonly rounds: number; readonly revision: number } | undefined;

  constructor(options: EtcdCompactionOptions) {
    this.#options = options;
    this.#schedule();
  }

  close(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  #schedule(): void {
    this.#timer = this.#options.clock.schedule(this.#options.intervalMs, () => {
      this.runRound().then(
        () => {
          if (this.#timer !== undefined) this.#schedule();
        },
        (error: unknown) => {
          this.#options.log.debug("compaction was postponed", { error: describeError(error) });
          if (this.#timer !== undefined) this.#schedule();
        },
      );
    });
  }

  /** Runs one round. Normally called by the timer; public for tests. */
  async runRound(): Promise<void> {
    const { store, isLeader, log } = this.#options;
    if (!isLeader()) {
      this.#lastRound = undefined;
      return;
    }
    const last = this.#lastRound;
    const current = await this.#readState();
    // If this is the leader's first round, or another server has compacted meanwhile, record the state without
    // compacting.
    if (last === undefined || current.rounds !== last.rounds) {
      this.#lastRound = current;
      return;
    }
    if (current.revision === last.revision) return;
    const roundUpdate = await store.txn({
      compare: [{ key: compactionKey, target: "version", result: "=", operand: last.rounds }],
      success: [{ type: "put", key: compactionKey, value: utf8Bytes(String(last.revision)) }],
      failure: [],
    });
    this.#lastRound = undefined;
    if (!roundUpdate.succeeded) return;
    this.#lastRound = { rounds: last.rounds + 1, revision: roundUpdate.revision };
    try {
      await store.compact(last.revision);
      log.debug("etcd was compacted", { revision: last.revision });
    } catch (error) {
      if (!(error instanceof StoreError && error.code === "Compacted")) throw error;
    }
  }

  async #readState(): Promise<{ readonly rounds: number; readonly revision: number }> {
    const response = await this.#options.store.txn({
      compare: [],
      success: [{ type: "range", request: { key: compactionKey } }],
      failure: [],
    });
    const [result] = response.results;
    return { rounds: (result?.type === "range" && result.kvs[0]?.version) || 0, revision: response.revision };
  }
}
