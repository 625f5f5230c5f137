/**
 * Simulates freezing (pausing) containers for a backup. The containers are only marked as paused, so a test workload
 * must check `isPaused` before it writes.
 */

import type { Freezer } from "../../data/volumes/backup/freezer.ts";
import { type Clock, sleep } from "../../env/clock.ts";

export class SimFreezer implements Freezer {
  /** An injected fault: if set, pausing containers fails with this message. */
  pauseError: string | undefined;
  readonly #clock: Clock;
  readonly #paused = new Map<string, PromiseWithResolvers<void>>();
  readonly #thawedAtMs = new Map<string, number>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  isPaused(containerId: string): boolean {
    return this.#paused.has(containerId);
  }

  untilUnpaused(containerId: string): Promise<void> | undefined {
    return this.#paused.get(containerId)?.promise;
  }

  wasPausedSince(containerId: string, monotonicMs: number): boolean {
    return this.isPaused(containerId) || (this.#thawedAtMs.get(containerId) ?? -1) >= monotonicMs;
  }

  async startExec<T>(containerId: string, start: () => Promise<T>): Promise<T> {
    while (this.isPaused(containerId)) await this.untilUnpaused(containerId);
    return start();
  }

  async whileFrozen<T>(containerIds: readonly string[], _limitMs: number, work: () => Promise<T>): Promise<T> {
    if (this.pauseError !== undefined) throw new Error(this.pauseError);
    while (containerIds.some((id) => this.isPaused(id)))
      await Promise.all(containerIds.map((id) => this.untilUnpaused(id)));
    for (const id of containerIds) this.#paused.set(id, Promise.withResolvers());
    try {
      await sleep(this.#clock, 5);
      return await work();
    } finally {
      this.#thaw(containerIds);
    }
  }

  async recover(): Promise<void> {
    this.#thaw([...this.#paused.keys()]);
  }

  #thaw(containerIds: readonly string[]): void {
    for (const id of containerIds) {
      this.#paused.get(id)?.resolve();
      this.#paused.delete(id);
      this.#thawedAtMs.set(id, this.#clock.monotonicMs());
    }
  }
}
