/** An event loop on epoll, with its own timers. It blocks the thread: nothing else runs there while the loop waits. */

import { ptr } from "bun:ffi";
import type { Clock, Timer } from "../../../../env/clock.ts";
import { abi } from "../../../../env/real/linux_abi.ts";
import { lastError, system } from "./system_calls.ts";

export const { EPOLLIN: readable, EPOLLPRI: urgent, EPOLLOUT: writable } = abi;
export const { EPOLLERR: failed, EPOLLHUP: hungUp, EPOLLRDHUP: peerFinished } = abi;
/** Each change is told once (EPOLLET), so a descriptor is registered once for its life. */
const everyChange = readable | urgent | writable | peerFinished | abi.EPOLLET;
const batch = 256;
/** In elements of an Int32Array. */
const eventSize = abi["sizeof(struct epoll_event)"] / 4;
const dataAt = abi["offsetof(struct epoll_event, data)"] / 4;

export interface Watcher {
  happened(events: number): void;
}

interface Pending {
  readonly atMs: number;
  readonly callback: () => void;
}

export class EventLoop implements Clock {
  readonly #fd = system.epoll_create1(abi.EPOLL_CLOEXEC);
  readonly #events = new Int32Array(batch * eventSize);
  readonly #eventsPointer = ptr(this.#events);
  readonly #interest = new Int32Array(eventSize);
  /** By descriptor. Its number may be another's within one batch: events carry the serial too. */
  readonly #watchers: (Watcher | undefined)[] = [];
  readonly #serials: number[] = [];
  #serial = 0;
  /** By delay, of which there are two or three: so each set is in the order of time. */
  readonly #timers = new Map<number, Set<Pending>>();
  #later: (() => void)[] = [];

  constructor() {
    if (this.#fd < 0) throw lastError("create an event loop");
  }

  now(): number {
    return Date.now();
  }

  monotonicMs(): number {
    return performance.now();
  }

  schedule(delayMs: number, callback: () => void): Timer {
    const same = this.#timers.get(delayMs) ?? new Set();
    this.#timers.set(delayMs, same);
    const pending = { atMs: this.monotonicMs() + delayMs, callback };
    same.add(pending);
    return { cancel: () => void same.delete(pending) };
  }

  /** In the next turn, which waits for nothing. */
  later(work: () => void): void {
    this.#later.push(work);
  }

  /** Until `release`. False: the kernel has no room for it. */
  watch(fd: number, watcher: Watcher): boolean {
    this.#serial = (this.#serial + 1) | 0;
    this.#interest[0] = everyChange;
    this.#interest[dataAt] = fd;
    this.#interest[dataAt + 1] = this.#serial;
    if (system.epoll_ctl(this.#fd, abi.EPOLL_CTL_ADD, fd, this.#interest) < 0) return false;
    this.pass(fd, watcher);
    this.#serials[fd] = this.#serial;
    return true;
  }

  /** Another one hears of it from now on. */
  pass(fd: number, watcher: Watcher): void {
    this.#watchers[fd] = watcher;
  }

  /** Closes the descriptor, of which nobody hears any more. */
  release(fd: number): void {
    this.#watchers[fd] = undefined;
    system.close(fd);
  }

  /** Waits until there is something to do, `limitMs` at most, and does it. False: no descriptor had news. */
  turn(limitMs: number): boolean {
    const waitMs = this.#later.length > 0 ? 0 : Math.min(limitMs, this.#untilTimerMs());
    // Below 0: a signal has come between.
    const count = system.epoll_wait(this.#fd, this.#eventsPointer, batch, waitMs);
    const events = this.#events;
    for (let at = 0; at < count * eventSize; at += eventSize) {
      const fd = events[at + dataAt] ?? 0;
      if (this.#serials[fd] === events[at + dataAt + 1]) this.#watchers[fd]?.happened(events[at] ?? 0);
    }
    if (this.#later.length > 0) {
      const due = this.#later;
      this.#later = [];
      for (const work of due) work();
    }
    this.#fireTimers();
    return count > 0;
  }

  #untilTimerMs(): number {
    let firstMs = Number.POSITIVE_INFINITY;
    for (const same of this.#timers.values()) firstMs = Math.min(firstMs, same.values().next().value?.atMs ?? firstMs);
    return Math.max(0, Math.ceil(firstMs - this.monotonicMs()));
  }

  #fireTimers(): void {
    const nowMs = this.monotonicMs();
    for (const same of this.#timers.values())
      for (const pending of same) {
        if (pending.atMs >= nowMs) break;
        same.delete(pending);
        pending.callback();
      }
  }

  close(): void {
    system.close(this.#fd);
  }
}
