import { expect, test } from "bun:test";
import type { Clock, Timer } from "../../env/clock.ts";
import { Deadlines, formatTimeout, parseTimeout } from "./timeouts.ts";

test("grpc-timeout is parsed in all units, and round-trips", () => {
  expect(["2H", "3M", "4S", "5m", "6u", "7n", "99999999S"].map(parseTimeout)).toEqual([
    7_200_000, 180_000, 4000, 5, 0.006, 0.000007, 99_999_999_000,
  ]);
  for (const broken of ["", "5", "m", "5x", "-1m", "1.5S", "123456789m", "5mm", " 5m"])
    expect(parseTimeout(broken)).toBeUndefined();
  for (const ms of [0, 1, 4999, 86_400_000, 99_999_999]) expect(parseTimeout(formatTimeout(ms))).toBe(ms);
  expect(formatTimeout(0.2)).toBe("1m");
  expect(parseTimeout(formatTimeout(1e10))).toBe(1e10);
  expect(formatTimeout(Number.POSITIVE_INFINITY)).toBe("99999999S");
});

/** A clock that the test advances manually. */
class ManualClock implements Clock {
  #now = 0;
  readonly timers = new Set<{ at: number; callback: () => void }>();
  now = () => this.#now;
  monotonicMs = () => this.#now;
  schedule(delayMs: number, callback: () => void): Timer {
    const timer = { at: this.#now + delayMs, callback };
    this.timers.add(timer);
    return { cancel: () => void this.timers.delete(timer) };
  }
  advance(ms: number): void {
    const end = this.#now + ms;
    for (;;) {
      const due = [...this.timers].filter(({ at }) => at <= end).sort((a, b) => a.at - b.at)[0];
      if (due === undefined) break;
      this.timers.delete(due);
      this.#now = due.at;
      due.callback();
    }
    this.#now = end;
  }
}

test("expires tracked calls on time using a single timer", () => {
  const clock = new ManualClock();
  const deadlines = new Deadlines(clock);
  const expired: [number, number][] = [];
  const watchCallWithDeadline = (deadlineMs: number) => {
    const call = { deadlineMs, onDeadlineExceeded: () => void expired.push([deadlineMs, clock.now()]) };
    deadlines.watch(call);
    return call;
  };
  for (const ms of [5000, 100, 3000, 101, 102]) watchCallWithDeadline(ms);
  const unwatchedCall = watchCallWithDeadline(50);
  deadlines.unwatch(unwatchedCall);
  expect(clock.timers.size).toBe(1);
  clock.advance(10_000);
  expect(expired.map(([deadline]) => deadline)).toEqual([100, 101, 102, 3000, 5000]);
  for (const [deadline, at] of expired) {
    expect(at).toBeGreaterThanOrEqual(deadline);
    expect(at).toBeLessThanOrEqual(deadline + 5);
  }
  expect(clock.timers.size).toBe(0);
  watchCallWithDeadline(10_000);
  expect(expired).toHaveLength(5);
  clock.advance(5);
  expect(expired).toHaveLength(6);
  watchCallWithDeadline(20_000);
  deadlines.close();
  expect(clock.timers.size).toBe(0);
});
