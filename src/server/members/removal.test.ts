import { expect, test } from "bun:test";
import { VirtualClock } from "../../sim/clock.ts";
import { untilRemoved } from "./removal.ts";

const connections = () => [{ id: 2n, connected: true }] as never;

test("a removal is confirmed only if the other members keep rejecting this member", async () => {
  const clock = new VirtualClock();
  let isRejected = true;
  let isConfirmed = false;
  const member = { connections, appearsRemoved: () => isRejected, hasAppliedRemoval: () => false };
  const removal = untilRemoved(member, { clock }, new AbortController().signal).then((result) => {
    isConfirmed = result;
  });
  // Other members can briefly reject a member that was not removed, for example when all members start together. So two
  // rejections of 7 s, with a gap between them, must not confirm the removal.
  await clock.advance(7000);
  isRejected = false;
  await clock.advance(2000);
  isRejected = true;
  await clock.advance(7000);
  expect(isConfirmed).toBe(false);
  await clock.advance(5000);
  await removal;
  expect(isConfirmed).toBe(true);
});

test("a removal is confirmed after only two seconds if the member has applied it from the Raft log", async () => {
  const clock = new VirtualClock();
  let isConfirmed = false;
  const member = { connections, appearsRemoved: () => true, hasAppliedRemoval: () => true };
  const removal = untilRemoved(member, { clock }, new AbortController().signal).then((result) => {
    isConfirmed = result;
  });
  await clock.advance(1500);
  expect(isConfirmed).toBe(false);
  await clock.advance(1000);
  await removal;
  expect(isConfirmed).toBe(true);
});

test("a delayed check does not shorten the interval before the next check", async () => {
  const clock = new VirtualClock();
  let lateMs = 900;
  const delayingClock = {
    now: () => clock.now(),
    monotonicMs: () => clock.monotonicMs(),
    schedule(delayMs: number, callback: () => void) {
      const timer = clock.schedule(delayMs + lateMs, callback);
      lateMs = 0;
      return timer;
    },
  };
  // The first check runs late, at 1.9 s, when the member appears removed. The second check must wait a full second, by
  // which time the member no longer appears removed.
  const appearsRemovedUntilMs = clock.monotonicMs() + 2500;
  const appearsRemoved = () => clock.monotonicMs() < appearsRemovedUntilMs;
  const shutdown = new AbortController();
  const removal = untilRemoved(
    { connections, appearsRemoved, hasAppliedRemoval: appearsRemoved },
    { clock: delayingClock },
    shutdown.signal,
  );
  await clock.advance(5000);
  shutdown.abort();
  expect(await removal).toBe(false);
});
