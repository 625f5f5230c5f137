import { expect, spyOn, test } from "bun:test";
import { VirtualClock } from "../../../sim/clock.ts";
import { delayJitDuringStartup } from "./jit_delay.ts";

test("JIT compilation is delayed during startup and restored afterwards", async () => {
  using setPolicySpy = spyOn(Bun.unsafe, "setJITPolicy");
  const clock = new VirtualClock();
  delayJitDuringStartup(clock);
  expect(setPolicySpy.mock.lastCall?.[0]).toBeGreaterThan(1);
  await clock.advance(5000);
  expect(setPolicySpy.mock.lastCall).toEqual([1]);
});
