import { expect, test } from "bun:test";
import { VirtualClock } from "../../sim/clock.ts";
import { untilRemoved } from "./removal.ts";

const connections = () => [{ id: 2n, connected: true }] as never;

test("a member is taken for removed only when that lasts", async () => {
  const clock = new VirtualClock();
  let isRefused = true;
  let isOver = false;
  const member = { connections, wasRemoved: () => isRefused, hasAppliedRemoval: () => false };
  const removed = untilRemoved(member, { clock }, new AbortController().signal).then((is) => {
    isOver = is;
  });
  // A member can briefly appear removed, such as when all members start together.
  await clock.advance(7000);
  isRefused = false;
  await clock.advance(2000);
  isRefused = true;
  await clock.advance(7000);
  expect(isOver).toBe(false);
  await clock.advance(5000);
  await removed;
  expect(isOver).toBe(true);
});

test("a member that has read of its removal waits only for the answer to whoever asked it for that", async () => {
  const clock = new VirtualClock();
  let isOver = false;
  const member = { connections, wasRemoved: () => true, hasAppliedRemoval: () => true };
  const removed = untilRemoved(member, { clock }, new AbortController().signal).then((is) => {
    isOver = is;
  });
  await clock.advance(1500);
  expect(isOver).toBe(false);
  await clock.advance(1000);
  await removed;
  expect(isOver).toBe(true);
});

test("a look that comes late does not make two of one moment", async () => {
  const clock = new VirtualClock();
  let lateMs = 900;
  const busy = {
    now: () => clock.now(),
    monotonicMs: () => clock.monotonicMs(),
    schedule(delayMs: number, callback: () => void) {
      const timer = clock.schedule(delayMs + lateMs, callback);
      lateMs = 0;
      return timer;
    },
  };
  const untilMs = clock.monotonicMs() + 2500;
  const lacksItself = () => clock.monotonicMs() < untilMs;
  const ending = new AbortController();
  const removed = untilRemoved(
    { connections, wasRemoved: lacksItself, hasAppliedRemoval: lacksItself },
    { clock: busy },
    ending.signal,
  );
  await clock.advance(5000);
  ending.abort();
  expect(await removed).toBe(false);
});
