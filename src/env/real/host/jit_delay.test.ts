import { expect, spyOn, test } from "bun:test";
import { VirtualClock } from "../../../sim/clock.ts";
import { delayJitDuringStartup } from "./jit_delay.ts";

test("JIT compilation is delayed during startup and restored afterwards", async () => {
  using policy = spyOn(Bun.unsafe, "setJITPolicy");
  const clock = new VirtualClock();
  delayJitDuringStartup(clock);
  expect(policy.mock.lastCall?.[0]).toBeGreaterThan(1);
  await clock.advance(5000);
  expect(policy.mock.lastCall).toEqual([1]);
});
