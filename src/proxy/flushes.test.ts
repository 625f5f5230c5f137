import { beforeEach, expect, test } from "bun:test";
import { VirtualClock } from "../sim/clock.ts";
import { Flushes } from "./flushes.ts";

let clock: VirtualClock;
let flushes: Flushes;
let calls: (PromiseWithResolvers<{ dataAgeMs?: number }> & { waitedMs: number })[];
let verdicts: string[];
beforeEach(() => {
  clock = new VirtualClock();
  [calls, verdicts] = [[], []];
  const flush = ({ waitedMs }: { waitedMs: number }) => {
    const call = { ...Promise.withResolvers<{ dataAgeMs?: number }>(), waitedMs };
    calls.push(call);
    return call.promise;
  };
  flushes = new Flushes("shop/shop", flush, clock);
});

const wait = (name: string, forwardedAtMs = clock.monotonicMs()) =>
  flushes.wait(forwardedAtMs, (problem) => verdicts.push(problem === undefined ? name : `${name}: ${problem}`));
function answer(index: number, dataAgeMs = 3_600_000) {
  calls[index]?.resolve({ dataAgeMs });
  return clock.advance(0);
}

test("a flush releases only the responses that waited before it was asked for, and they share it", async () => {
  for (const name of ["a", "b", "c"]) wait(name);
  await answer(0);
  expect([verdicts, calls.length]).toEqual([["a"], 1]);
  await clock.advance(25);
  await answer(1);
  expect(verdicts).toEqual(["a", "b", "c"]);
  await clock.advance(60_000);
  expect(calls).toHaveLength(2);
});

test("a response fails if the data is younger than its request", async () => {
  await clock.advance(10_000);
  wait("early", 4000);
  wait("late", 6000);
  await clock.advance(25);
  await answer(1, 5000);
  expect(verdicts).toEqual([expect.stringMatching(/^early: a volume has failed over/), "late"]);
});

test("a failed flush is repeated with the time waited so far, until the response fails after 30 s", async () => {
  wait("a");
  calls[0]?.reject(new Error("no quorum"));
  await clock.advance(200);
  expect(calls.map(({ waitedMs }) => waitedMs)).toEqual([0, 200]);
  await clock.advance(29_799);
  expect(verdicts).toEqual([]);
  await clock.advance(1);
  expect(verdicts).toEqual(["a: no quorum"]);
});

test("flushes that hang slow the next ones down, but only until a later one succeeds", async () => {
  for (let count = 0; count < 40; count++) {
    wait("a");
    await clock.advance(25);
  }
  expect(calls).toHaveLength(8);
  expect(calls.at(-1)?.waitedMs).toBe(700);
  await clock.advance(700);
  await answer(8);
  expect(verdicts).toHaveLength(40);
  calls[0]?.reject(new Error("the former holder does not respond"));
  await clock.advance(0);
  wait("b");
  await clock.advance(25);
  expect(calls).toHaveLength(10);
});

test("nothing is asked or reported for a response whose client has left", async () => {
  wait("a").cancel();
  await clock.advance(60_000);
  await answer(0);
  expect([verdicts, calls.length]).toEqual([[], 1]);
});
