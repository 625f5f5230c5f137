/** Decides when an item in the trash has expired, without trusting the wall clock alone. */
import type { Clock } from "../../../env/clock.ts";

/**
 * The minimum time to keep an item after this process first sees it. If the wall clock is ahead at startup, items look
 * older than they are, and this delay leaves time to correct the clock before they are deleted. The delay never exceeds
 * the retention period.
 */
const graceMs = 12 * 3_600_000;

export class ExpiryTracker {
  readonly #clock: Clock;
  readonly #retentionMs: number;
  readonly #firstSeen = new Map<string, { readonly monotonicMs: number; readonly remainingMs: number }>();

  constructor(clock: Clock, retentionMs: number) {
    this.#clock = clock;
    this.#retentionMs = retentionMs;
  }

  /**
   * Whether the item has expired. The first call for an item starts a timer for the rest of its retention period. The
   * timer uses the monotonic clock, so a later jump of the wall clock cannot make the item expire early.
   */
  isExpired(id: string, trashedAtMs: number): boolean {
    const retentionMs = this.#retentionMs;
    const ageMs = this.#clock.now() - trashedAtMs;
    const monotonicMs = this.#clock.monotonicMs();
    const firstSeen = this.#firstSeen.get(id) ?? { monotonicMs, remainingMs: Math.max(retentionMs - ageMs, graceMs) };
    this.#firstSeen.set(id, firstSeen);
    const elapsedMs = monotonicMs - firstSeen.monotonicMs;
    return elapsedMs >= retentionMs || (elapsedMs >= firstSeen.remainingMs && ageMs >= retentionMs);
  }

  /** Forgets every item that is not in `ids`. */
  retainOnly(ids: readonly string[]): void {
    for (const id of this.#firstSeen.keys()) if (!ids.includes(id)) this.#firstSeen.delete(id);
  }
}
