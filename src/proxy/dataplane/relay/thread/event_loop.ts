/** An event loop on epoll, with its own timers. It blocks the thread: nothing else runs there while the loop waits. */

import { ptr } from "bun:ffi";
import type { Clock, Timer } from "../../../../env/clock.ts";
import { abi } from "../../../../env/real/linux_abi.ts";
import { lastError, libc } from "./system_calls.ts";

export const { EPOLLIN, EPOLLPRI, EPOLLOUT } = abi;
export const { EPOLLERR, EPOLLHUP, EPOLLRDHUP } = abi;
/** Events are edge-triggered (EPOLLET), so each descriptor is registered only once. */
const allEvents = EPOLLIN | EPOLLPRI | EPOLLOUT | EPOLLRDHUP | abi.EPOLLET;
const batchSize = 256;
/** The size of `struct epoll_event`, in 32-bit words. */
const eventSize = abi["sizeof(struct epoll_event)"] / 4;
const dataOffset = abi["offsetof(struct epoll_event, data)"] / 4;

export interface Watcher {
  handleEvents(eventMask: number): void;
}

interface PendingTimer {
  readonly atMs: number;
  readonly callback: () => void;
}

export class EventLoop implements Clock {
  readonly #fd = libc.epoll_create1(abi.EPOLL_CLOEXEC);
  readonly #events = new Int32Array(batchSize * eventSize);
  readonly #eventsPointer = ptr(this.#events);
  readonly #epollCtlEvent = new Int32Array(eventSize);
  /** The watchers, indexed by file descriptor. */
  readonly #watchers: (Watcher | undefined)[] = [];
  /**
   * The serial number of each descriptor's current registration. A descriptor can be closed and reused while a batch of
   * events is being handled. Each event therefore includes a serial number, and is ignored if that number is outdated.
   */
  readonly #serials: number[] = [];
  #lastSerial = 0;
  /**
   * The timers, grouped by delay. Within a group, the timer that was added first is also due first, so no sorting is
   * needed. In practice there are only two or three groups.
   */
  readonly #timers = new Map<number, Set<PendingTimer>>();
  #deferredWork: (() => void)[] = [];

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
    const timers = this.#timers.get(delayMs) ?? new Set();
    this.#timers.set(delayMs, timers);
    const pending = { atMs: this.monotonicMs() + delayMs, callback };
    timers.add(pending);
    return { cancel: () => void timers.delete(pending) };
  }

  /** Runs `work` in the next loop iteration. That iteration does not wait for events. */
  defer(work: () => void): void {
    this.#deferredWork.push(work);
  }

  /** Watches the descriptor until `closeDescriptor`. Returns false if the kernel cannot register it. */
  watch(fd: number, watcher: Watcher): boolean {
    this.#lastSerial = (this.#lastSerial + 1) | 0;
    this.#epollCtlEvent[0] = allEvents;
    this.#epollCtlEvent[dataOffset] = fd;
    this.#epollCtlEvent[dataOffset + 1] = this.#lastSerial;
    if (libc.epoll_ctl(this.#fd, abi.EPOLL_CTL_ADD, fd, this.#epollCtlEvent) < 0) return false;
    this.setWatcher(fd, watcher);
    this.#serials[fd] = this.#lastSerial;
    return true;
  }

  /** Replaces the descriptor's watcher. */
  setWatcher(fd: number, watcher: Watcher): void {
    this.#watchers[fd] = watcher;
  }

  /** Closes the descriptor. Its watcher gets no more events. */
  closeDescriptor(fd: number): void {
    this.#watchers[fd] = undefined;
    libc.close(fd);
  }

  /** Runs one iteration, waiting at most `timeoutMs` for work. Returns whether any descriptor had an event. */
  runOnce(timeoutMs: number): boolean {
    const waitMs = this.#deferredWork.length > 0 ? 0 : Math.min(timeoutMs, this.#msUntilNextTimer());
    // The count is negative if a signal interrupted the wait.
    const count = libc.epoll_wait(this.#fd, this.#eventsPointer, batchSize, waitMs);
    const events = this.#events;
    for (let at = 0; at < count * eventSize; at += eventSize) {
      const fd = events[at + dataOffset] ?? 0;
      if (this.#serials[fd] === events[at + dataOffset + 1]) this.#watchers[fd]?.handleEvents(events[at] ?? 0);
    }
    if (this.#deferredWork.length > 0) {
      const dueWork = this.#deferredWork;
      this.#deferredWork = [];
      for (const work of dueWork) work();
    }
    this.#fireTimers();
    return count > 0;
  }

  #msUntilNextTimer(): number {
    let earliestDeadlineMs = Number.POSITIVE_INFINITY;
    for (const timers of this.#timers.values())
      earliestDeadlineMs = Math.min(earliestDeadlineMs, timers.values().next().value?.atMs ?? earliestDeadlineMs);
    return Math.max(0, Math.ceil(earliestDeadlineMs - this.monotonicMs()));
  }

  #fireTimers(): void {
    const nowMs = this.monotonicMs();
    for (const timers of this.#timers.values())
      for (const pending of timers) {
        if (pending.atMs >= nowMs) break;
        timers.delete(pending);
        pending.callback();
      }
  }

  close(): void {
    libc.close(this.#fd);
  }
}
