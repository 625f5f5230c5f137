import type { Lapse } from "./check_schemas.ts";

/** How long a check that is not repeated is remembered. */
const memoryMs = 1_200_000;

/** Remembers when checks last passed, so that a failure after a pass is not taken for a slow start. */
export class CheckHistory {
  /** The least recently checked comes first. */
  readonly #entries = new Map<string, { passedAtMs: number; failedAtMs?: number; checkedAtMs: number }>();

  /** Adds the result of the check `key`. Returns the lapse if it has failed, and had passed before. */
  record(key: string, hasPassed: boolean, nowMs: number): Lapse | undefined {
    for (const [oldKey, { checkedAtMs }] of this.#entries) {
      if (nowMs - checkedAtMs <= memoryMs) break;
      this.#entries.delete(oldKey);
    }
    const last = this.#entries.get(key);
    this.#entries.delete(key);
    if (hasPassed) this.#entries.set(key, { passedAtMs: nowMs, checkedAtMs: nowMs });
    if (hasPassed || last === undefined) return undefined;
    const lapse = { passedAtMs: last.passedAtMs, failedAtMs: last.failedAtMs ?? nowMs };
    this.#entries.set(key, { ...lapse, checkedAtMs: nowMs });
    return lapse;
  }
}
