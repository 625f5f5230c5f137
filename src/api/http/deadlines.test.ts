import { expect, test } from "bun:test";
import { VirtualClock } from "../../sim/clock.ts";
import { Deadlines } from "./deadlines.ts";

test("an expired deadline fires once, and the clock is not read after the only deadline was cancelled", async () => {
  const clock = new VirtualClock();
  let clockReads = 0;
  const countingClock = {
    now: () => clock.now(),
    schedule: clock.schedule.bind(clock),
    monotonicMs: () => {
      clockReads++;
      return clock.monotonicMs();
    },
  };
  const deadlines = new Deadlines(countingClock);
  deadlines.add(1000, () => expect.unreachable()).cancel();
  await clock.advance(5000);
  expect(clockReads).toBe(0);

  let fired = 0;
  deadlines.add(6000, () => fired++);
  await clock.advance(900);
  expect(fired).toBe(0);
  await clock.advance(10_000);
  expect(fired).toBe(1);
});
