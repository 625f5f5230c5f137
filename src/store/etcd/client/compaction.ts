import type { Clock, Timer } from "../../../env/clock.ts";
import { describeError, type Log } from "../../../env/log.ts";
import { type Store, StoreError } from "../../store.ts";
import { keyOf } from "./client.ts";

export interface EtcdCompactionOptions {
  readonly store: Pick<Store, "txn" | "compact">;
  readonly clock: Clock;
  readonly log: Log;
  readonly everyMs: number;
  readonly leads: () => boolean;
}

/**
 * The key that Kubernetes' API servers agree by: its version counts the rounds, its value is the revision that was compacted to. By
 * another name two of them, and we, would each cut the other's five minutes.
 */
const key = keyOf("compact_rev_key");

/**
 * etcd does not forget by itself. Each round, where this server leads, history goes that was the newest a round ago: so what is
 * younger than `everyMs` stays. A round in which nothing was written changes nothing in etcd.
 */
export class EtcdCompaction {
  readonly #options: EtcdCompactionOptions;
  #timer: Timer | undefined;
  /** Rounds that were counted in etcd, and etcd's revision then. Undefined: not looked at in this lead. */
  #last: { readonly rounds: number; readonly revision: number } | undefined;

  constructor(options: EtcdCompactionOptions) {
    this.#options = options;
    this.#plan();
  }

  close(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  #plan(): void {
    this.#timer = this.#options.clock.schedule(this.#options.everyMs, () => {
      this.round().then(
        () => {
          if (this.#timer !== undefined) this.#plan();
        },
        (error: unknown) => {
          this.#options.log.debug("compaction was postponed", { error: describeError(error) });
          if (this.#timer !== undefined) this.#plan();
        },
      );
    });
  }

  /** One round. For tests; else the timer calls it. */
  async round(): Promise<void> {
    const { store, leads, log } = this.#options;
    if (!leads()) {
      this.#last = undefined;
      return;
    }
    const last = this.#last;
    const present = await this.#look();
    // In the first round of a lead the time is only noted, and so it is when another server was faster.
    if (last === undefined || present.rounds !== last.rounds) {
      this.#last = present;
      return;
    }
    if (present.revision === last.revision) return;
    const counted = await store.txn({
      compare: [{ key, target: "version", result: "=", operand: last.rounds }],
      success: [{ type: "put", key, value: keyOf(String(last.revision)) }],
      failure: [],
    });
    this.#last = undefined;
    if (!counted.succeeded) return;
    this.#last = { rounds: last.rounds + 1, revision: counted.revision };
    try {
      await store.compact(last.revision);
      log.debug("etcd was compacted", { revision: last.revision });
    } catch (error) {
      if (!(error instanceof StoreError && error.code === "Compacted")) throw error;
    }
  }

  async #look(): Promise<{ readonly rounds: number; readonly revision: number }> {
    const answer = await this.#options.store.txn({
      compare: [],
      success: [{ type: "range", request: { key } }],
      failure: [],
    });
    const [result] = answer.results;
    return { rounds: (result?.type === "range" && result.kvs[0]?.version) || 0, revision: answer.revision };
  }
}
