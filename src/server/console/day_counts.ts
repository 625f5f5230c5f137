/**
 * Records by how much each counter increased in each minute of the last day. Minutes without an increase take no
 * memory.
 */

import { deleteNamespace, evictFairly } from "../../lib/namespaced_map.ts";
import type { CountSeries } from "../../wherry_api/metrics/forecast.ts";

export const minutesPerDay = 1440;
/**
 * The maximum number of counters. Above this limit, counters are evicted from the namespace that has the most. The
 * counter that has been idle longest goes first.
 */
const maxCounters = 1000;

export class DayCounts {
  /** The increases by counter key, then by minute. The most recently increased counter comes last. */
  readonly #increases = new Map<string, Map<number, number>>();
  #totals: ReadonlyMap<string, number> | undefined;

  /**
   * Records the current value of each counter. `minute` is the current time in whole minutes. The first call only sets
   * the baseline. A value that has decreased is treated as a counter reset.
   */
  record(minute: number, totals: ReadonlyMap<string, number>): void {
    const before = this.#totals ?? totals;
    this.#totals = totals;
    for (const [key, total] of totals) {
      const delta = total - (before.get(key) ?? 0);
      const increase = delta < 0 ? total : delta;
      if (increase === 0) continue;
      const minutes = this.#increases.get(key) ?? new Map<number, number>();
      minutes.set(minute, (minutes.get(minute) ?? 0) + increase);
      this.#increases.delete(key);
      this.#increases.set(key, minutes);
    }
    for (const [key, minutes] of this.#increases) {
      for (const recordedMinute of minutes.keys()) {
        if (recordedMinute > minute - minutesPerDay) break;
        minutes.delete(recordedMinute);
      }
      if (minutes.size === 0) this.#increases.delete(key);
    }
    evictFairly(this.#increases, maxCounters);
  }

  forget(namespace: string): void {
    deleteNamespace(this.#increases, namespace);
  }

  sum(key: string): number {
    return [...(this.#increases.get(key)?.values() ?? [])].reduce((sum, count) => sum + count, 0);
  }

  /**
   * Returns a time series for each counter whose key starts with `prefix`. Each series is named after its key without
   * the prefix. It has `stepCount` buckets of `stepMinutes` each, and the last bucket ends at `minute`.
   */
  timeSeries(prefix: string, minute: number, stepMinutes: number, stepCount: number): CountSeries[] {
    return [...this.#increases].flatMap(([key, minutes]) => {
      if (!key.startsWith(prefix)) return [];
      const counts = new Array<number>(stepCount).fill(0);
      for (const [recordedMinute, count] of minutes) {
        const step = stepCount - 1 - Math.floor((minute - recordedMinute) / stepMinutes);
        if (step >= 0) counts[step] = (counts[step] ?? 0) + count;
      }
      return [{ name: key.slice(prefix.length), counts }];
    });
  }
}
