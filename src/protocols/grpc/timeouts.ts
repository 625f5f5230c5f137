/** Parses and formats the grpc-timeout header, and tracks the deadlines of calls. */

import type { Clock, Timer } from "../../env/clock.ts";

/** The length of each grpc-timeout unit in milliseconds (PROTOCOL-HTTP2.md, "Timeout"). */
const msPerUnit: Readonly<Record<string, number>> = { H: 3_600_000, M: 60_000, S: 1000, m: 1, u: 0.001, n: 0.000001 };

/** Parses a grpc-timeout value into milliseconds. Returns undefined if the value is invalid. */
export function parseTimeout(text: string): number | undefined {
  if (!/^\d{1,8}[HMSmun]$/.test(text)) return undefined;
  return Number(text.slice(0, -1)) * (msPerUnit[text.slice(-1)] ?? 0);
}

/** Formats a grpc-timeout value. The header allows at most eight digits, so long timeouts lose precision. */
export function formatTimeout(timeoutMs: number): string {
  const ms = Math.max(0, Math.ceil(timeoutMs));
  if (ms < 1e8) return `${ms}m`;
  return ms < 1e11 ? `${Math.ceil(ms / 1000)}S` : "99999999S";
}

/** A call with a deadline. */
export interface CallWithDeadline {
  /** The deadline, as a time on the monotonic clock. */
  readonly deadlineMs: number;
  /** Called when the deadline has passed. The call is then no longer tracked. */
  onDeadlineExceeded(): void;
}

/** How late a deadline may fire. The slack lets nearby deadlines share one timer. */
const granularityMs = 5;

/**
 * Tracks many deadlines with one timer. Keeping the deadlines sorted would not pay off, because most calls finish long
 * before their deadline.
 */
export class Deadlines {
  readonly #clock: Clock;
  readonly #watched = new Set<CallWithDeadline>();
  #timer: Timer | undefined;
  #firesAt = Number.POSITIVE_INFINITY;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  watch(call: CallWithDeadline): void {
    this.#watched.add(call);
    if (call.deadlineMs < this.#firesAt - granularityMs || this.#timer === undefined) this.#arm(call.deadlineMs);
  }

  unwatch(call: CallWithDeadline): void {
    this.#watched.delete(call);
  }

  /** Drops all deadlines. */
  close(): void {
    this.#watched.clear();
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  #arm(deadlineMs: number): void {
    this.#timer?.cancel();
    this.#firesAt = deadlineMs;
    const delayMs = Math.max(granularityMs, deadlineMs - this.#clock.monotonicMs());
    this.#timer = this.#clock.schedule(delayMs, () => this.#fire());
  }

  #fire(): void {
    this.#timer = undefined;
    this.#firesAt = Number.POSITIVE_INFINITY;
    const now = this.#clock.monotonicMs();
    const expiredCalls: CallWithDeadline[] = [];
    let nextDeadlineMs = Number.POSITIVE_INFINITY;
    for (const call of this.#watched) {
      if (call.deadlineMs <= now) expiredCalls.push(call);
      else if (call.deadlineMs < nextDeadlineMs) nextDeadlineMs = call.deadlineMs;
    }
    for (const call of expiredCalls) this.#watched.delete(call);
    if (this.#watched.size > 0) this.#arm(nextDeadlineMs);
    for (const call of expiredCalls) call.onDeadlineExceeded();
  }
}
