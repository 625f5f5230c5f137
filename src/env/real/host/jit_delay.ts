import type { Clock } from "../../clock.ts";

/**
 * How long JIT compilation is delayed. Starting the process and its pods normally takes a fraction of a second, so this
 * leaves a margin for slow hosts.
 */
const jitDelayMs = 3000;
/**
 * The JIT compiles a function after it has run a certain number of times. During startup and at rest, that number is
 * multiplied by this factor, so that very little code is compiled.
 */
const jitThresholdFactor = 20;

export const setJitDelayed = (isDelayed: boolean): void =>
  globalThis.Bun?.unsafe.setJITPolicy(isDelayed ? jitThresholdFactor : 1);

/**
 * Delays JIT compilation for the first seconds of a process. Startup code, and most of a command's, runs only a few
 * times, so compiling it costs more time and memory than it saves. Only Bun supports this.
 */
export function delayJitDuringStartup(clock: Clock): void {
  setJitDelayed(true);
  clock.schedule(jitDelayMs, () => setJitDelayed(false));
}
