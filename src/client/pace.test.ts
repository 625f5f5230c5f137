import { expect, test } from "bun:test";
import { VirtualClock } from "../sim/clock.ts";
import { Pace } from "./pace.ts";

/** Returns the times at which work of `workMs` starts, if a change arrives every 10 ms for a second. */
async function startsOf(workMs: number, signal = new AbortController().signal): Promise<number[]> {
  const clock = new VirtualClock();
  let busyMs = 0;
  const pace = new Pace({ ...clock.skewed(0), monotonicMs: () => clock.monotonicMs() + busyMs }, signal);
  const starts: number[] = [];
  const work = () => {
    starts.push(clock.monotonicMs());
    busyMs += workMs;
  };
  for (let change = 0; change < 100; change++) {
    pace.defer(() => pace.run(work));
    await clock.advance(10);
  }
  await clock.advance(10_000);
  return starts;
}

test("quick work follows every change", async () => {
  expect(await startsOf(4)).toHaveLength(100);
});

test("slow work starts at once, then pauses, and always runs after the last change", async () => {
  expect(await startsOf(45)).toEqual([0, 405, 810, 1215]);
  expect(await startsOf(5000)).toEqual([0, 2000]);
});
