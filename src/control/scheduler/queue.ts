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
  rejectedBy: ReadonlySet<string>;
}

interface WaitingEntry {
  readonly entry: Entry;
  readonly timer: Timer;
}

const initialBackoffMs = 1000;
const maxBackoffMs = 10_000;
/** An unschedulable pod is retried after this long even if nothing has changed. */
const maxUnschedulableMs = 300_000;

/**
 * The queue of pending pods.
 * - `next` returns the pod with the highest priority. Pods of equal priority are returned in FIFO order.
 * - An unschedulable pod is parked until `wake` reports a relevant change. It then waits out its back-off, which starts
 * at 1 s and doubles with each attempt up to 10 s.
 */
export class SchedulingQueue {
  readonly #clock: Clock;
  /** The pods that are ready to be scheduled, grouped by priority. Each group is in FIFO order. */
  readonly #active = new Map<number, Map<string, Entry>>();
  readonly #unschedulable = new Map<string, WaitingEntry>();
  readonly #backingOff = new Map<string, WaitingEntry>();
  #inProgress: Entry | undefined;
  #resolveNext: ((key: string | undefined) => void) | undefined;
  #closed = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  add(key: string, uid: string, priority: number): void {
    if (this.#closed) return;
    const existing = this.#find(key);
    if (existing?.uid === uid && existing.priority === priority) return;
    this.remove(key);
    const attempts = existing?.uid === uid ? existing.attempts : 0;
    this.#activate({ key, uid, priority, attempts, notBeforeMs: 0, rejectedBy: new Set() });
  }

  remove(key: string): void {
    for (const entries of this.#active.values()) entries.delete(key);
    for (const map of [this.#unschedulable, this.#backingOff]) {
      map.get(key)?.timer.cancel();
      map.delete(key);
    }
    if (this.#inProgress?.key === key) this.#inProgress = undefined;
  }

  /** Waits for the next pod and returns its key, or undefined once the queue is closed. */
  next(): Promise<string | undefined> {
    this.#inProgress = undefined;
    if (this.#closed) return Promise.resolve(undefined);
    const first = this.#take();
    if (first !== undefined) return Promise.resolve(first);
    return new Promise((resolve) => {
      this.#resolveNext = resolve;
    });
  }

  /**
   * Parks the pod that `next` last returned. Call it in the same tick as the failed attempt, so that no cluster change
   * is missed in between.
   */
  markUnschedulable(key: string, rejectedBy: ReadonlySet<string>): void {
    const entry = this.#inProgress;
    if (entry?.key !== key || this.#closed) return;
    this.#inProgress = undefined;
    entry.attempts++;
    entry.rejectedBy = rejectedBy;
    entry.notBeforeMs = this.#clock.monotonicMs() + backoffDelayMs(entry.attempts - 1, initialBackoffMs, maxBackoffMs);
    const timer = this.#clock.schedule(maxUnschedulableMs, () => this.#wake(entry, /* skipBackoff */ false));
    this.#unschedulable.set(key, { entry, timer });
  }

  /** Requeues a pod because the pod itself changed, and may fit now. */
  onPodChanged(key: string): void {
    const parked = this.#unschedulable.get(key);
    if (parked !== undefined) this.#wake(parked.entry, /* skipBackoff */ false);
  }

  /** Requeues the unschedulable pods that a change may have made schedulable. */
  wake(isAffected: (key: string, rejectedBy: ReadonlySet<string>) => boolean, skipBackoff = false): void {
    const waiting = [...this.#unschedulable.values(), ...(skipBackoff ? this.#backingOff.values() : [])];
    for (const { entry } of waiting) if (isAffected(entry.key, entry.rejectedBy)) this.#wake(entry, skipBackoff);
  }

  close(): void {
    this.#closed = true;
    for (const { timer } of [...this.#unschedulable.values(), ...this.#backingOff.values()]) timer.cancel();
    this.#active.clear();
    this.#unschedulable.clear();
    this.#backingOff.clear();
    this.#resolveNext?.(undefined);
    this.#resolveNext = undefined;
  }

  #find(key: string): Entry | undefined {
    for (const entries of this.#active.values()) {
      const entry = entries.get(key);
      if (entry !== undefined) return entry;
    }
    const inProgress = this.#inProgress?.key === key ? this.#inProgress : undefined;
    return inProgress ?? this.#unschedulable.get(key)?.entry ?? this.#backingOff.get(key)?.entry;
  }

  #wake(entry: Entry, skipBackoff: boolean): void {
    const { key } = entry;
    this.remove(key);
    const delayMs = entry.notBeforeMs - this.#clock.monotonicMs();
    if (skipBackoff || delayMs <= 0) {
      this.#activate(entry);
      return;
    }
    const timer = this.#clock.schedule(delayMs, () => {
      this.#backingOff.delete(key);
      this.#activate(entry);
    });
    this.#backingOff.set(key, { entry, timer });
  }

  #activate(entry: Entry): void {
    const entries = this.#active.get(entry.priority) ?? new Map<string, Entry>();
    entries.set(entry.key, entry);
    this.#active.set(entry.priority, entries);
    const resolve = this.#resolveNext;
    if (resolve === undefined) return;
    this.#resolveNext = undefined;
    resolve(this.#take());
  }

  #take(): string | undefined {
    for (const [priority, entries] of this.#active) if (entries.size === 0) this.#active.delete(priority);
    if (this.#active.size === 0) return undefined;
    const entries = this.#active.get(Math.max(...this.#active.keys()));
    const [first] = entries?.values() ?? [];
    if (first === undefined) return undefined;
    entries?.delete(first.key);
    this.#inProgress = first;
    return first.key;
  }
}
