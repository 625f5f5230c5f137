import type { Clock, Timer } from "../../env/clock.ts";
import { backoffDelayMs } from "../../lib/backoff.ts";

interface Entry {
  readonly key: string;
  readonly uid: string;
  priority: number;
  attempts: number;
  /** The earliest time of the next attempt. */
  notBeforeMs: number;
  /** The plugins that rejected the pod in its last attempt. */
  refusedBy: ReadonlySet<string>;
}

interface Timed {
  readonly entry: Entry;
  readonly timer: Timer;
}

const firstPauseMs = 1000;
const longestPauseMs = 10_000;
/** An unschedulable pod is retried after this long even if nothing has changed. */
const longestRestMs = 300_000;

/**
 * The queue of pending pods.
 * - `next` returns the pod with the highest priority. Pods of equal priority are returned in FIFO order.
 * - An unschedulable pod is parked until `wake` reports a relevant change. It then waits out its back-off, which starts
 * at 1 s and doubles with each attempt up to 10 s. `atOnce` skips the back-off.
 */
export class SchedulingQueue {
  readonly #clock: Clock;
  /** By priority, each in FIFO order. */
  readonly #active = new Map<number, Map<string, Entry>>();
  readonly #resting = new Map<string, Timed>();
  readonly #pausing = new Map<string, Timed>();
  #taken: Entry | undefined;
  #waiting: ((key: string | undefined) => void) | undefined;
  #closed = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  add(key: string, uid: string, priority: number): void {
    if (this.#closed) return;
    const known = this.#find(key);
    if (known?.uid === uid && known.priority === priority) return;
    this.remove(key);
    const attempts = known?.uid === uid ? known.attempts : 0;
    this.#activate({ key, uid, priority, attempts, notBeforeMs: 0, refusedBy: new Set() });
  }

  remove(key: string): void {
    for (const entries of this.#active.values()) entries.delete(key);
    for (const map of [this.#resting, this.#pausing]) {
      map.get(key)?.timer.cancel();
      map.delete(key);
    }
    if (this.#taken?.key === key) this.#taken = undefined;
  }

  /** Resolves to undefined when the queue is closed. */
  next(): Promise<string | undefined> {
    this.#taken = undefined;
    if (this.#closed) return Promise.resolve(undefined);
    const first = this.#take();
    if (first !== undefined) return Promise.resolve(first);
    return new Promise((resolve) => {
      this.#waiting = resolve;
    });
  }

  /** Parks the pod that `next` last returned. Call this synchronously, so that no cluster change is missed. */
  refused(key: string, refusedBy: ReadonlySet<string>): void {
    const entry = this.#taken;
    if (entry?.key !== key || this.#closed) return;
    this.#taken = undefined;
    entry.attempts++;
    entry.refusedBy = refusedBy;
    entry.notBeforeMs = this.#clock.monotonicMs() + backoffDelayMs(entry.attempts - 1, firstPauseMs, longestPauseMs);
    const timer = this.#clock.schedule(longestRestMs, () => this.#wake(entry, false));
    this.#resting.set(key, { entry, timer });
  }

  /** Requeues a pod because the pod itself changed, and may fit now. */
  changed(key: string): void {
    const resting = this.#resting.get(key);
    if (resting !== undefined) this.#wake(resting.entry, false);
  }

  /** Requeues the unschedulable pods that a change may have made schedulable. */
  wake(concerns: (key: string, refusedBy: ReadonlySet<string>) => boolean, atOnce = false): void {
    const waiting = [...this.#resting.values(), ...(atOnce ? this.#pausing.values() : [])];
    for (const { entry } of waiting) if (concerns(entry.key, entry.refusedBy)) this.#wake(entry, atOnce);
  }

  close(): void {
    this.#closed = true;
    for (const { timer } of [...this.#resting.values(), ...this.#pausing.values()]) timer.cancel();
    this.#active.clear();
    this.#resting.clear();
    this.#pausing.clear();
    this.#waiting?.(undefined);
    this.#waiting = undefined;
  }

  #find(key: string): Entry | undefined {
    for (const entries of this.#active.values()) {
      const entry = entries.get(key);
      if (entry !== undefined) return entry;
    }
    const taken = this.#taken?.key === key ? this.#taken : undefined;
    return taken ?? this.#resting.get(key)?.entry ?? this.#pausing.get(key)?.entry;
  }

  #wake(entry: Entry, atOnce: boolean): void {
    const { key } = entry;
    this.remove(key);
    const pauseMs = entry.notBeforeMs - this.#clock.monotonicMs();
    if (atOnce || pauseMs <= 0) {
      this.#activate(entry);
      return;
    }
    const timer = this.#clock.schedule(pauseMs, () => {
      this.#pausing.delete(key);
      this.#activate(entry);
    });
    this.#pausing.set(key, { entry, timer });
  }

  #activate(entry: Entry): void {
    const entries = this.#active.get(entry.priority) ?? new Map<string, Entry>();
    entries.set(entry.key, entry);
    this.#active.set(entry.priority, entries);
    const waiting = this.#waiting;
    if (waiting === undefined) return;
    this.#waiting = undefined;
    waiting(this.#take());
  }

  #take(): string | undefined {
    for (const [priority, entries] of this.#active) if (entries.size === 0) this.#active.delete(priority);
    if (this.#active.size === 0) return undefined;
    const entries = this.#active.get(Math.max(...this.#active.keys()));
    const [first] = entries?.values() ?? [];
    if (first === undefined) return undefined;
    entries?.delete(first.key);
    this.#taken = first;
    return first.key;
  }
}
