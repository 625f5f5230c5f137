import type { Clock } from "../../clock.ts";

/** Startup, including pods, takes a fraction of a second, or longer on a slow host. */
const startMs = 3000;
/** So many times as often as usual must code run before it is compiled: hardly anything of a start does. */
const jitThresholdFactor = 20;

/**
 * What runs at a start runs a few times: compiling it takes longer than it saves, and memory. So the compiler waits, for the first
 * seconds of a process that stays. Only Bun can be told.
 */
export function delayJitDuringStartup(clock: Clock): void {
  if (typeof Bun === "undefined") return;
  Bun.unsafe.setJITPolicy(jitThresholdFactor);
  clock.schedule(startMs, () => Bun.unsafe.setJITPolicy(1));
}
