/** Runs the new executable as a child of the old one, until it exits or its time is up. */
import { spawn } from "node:child_process";
import type { Clock } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";

/** The time that the child has to shut down before it is killed. */
const killAfterMs = 20_000;

export interface TrialResult {
  /** How the child ended, to follow "the new version". */
  readonly outcome: string;
  /** True if this process was told to stop. */
  readonly isInterrupted: boolean;
}

export async function runTrial(
  executable: string,
  args: readonly string[],
  timeoutMs: number,
  clock: Clock,
): Promise<TrialResult> {
  const ended = Promise.withResolvers<string>();
  let [isInterrupted, isLate] = [false, false];
  const child = spawn(executable, args, { stdio: ["ignore", "inherit", "inherit"] });
  child.on("error", (error) => ended.resolve(`could not be started (${describeError(error)})`));
  child.on("exit", (code, signal) => ended.resolve(signal ? `was killed by ${signal}` : `exited with code ${code}`));
  const stop = () => {
    child.kill("SIGTERM");
    timers.push(clock.schedule(killAfterMs, () => child.kill("SIGKILL")));
  };
  const timers = [
    clock.schedule(timeoutMs, () => {
      isLate = true;
      stop();
    }),
  ];
  const interrupt = () => {
    isInterrupted = true;
    stop();
  };
  const ignore = () => {};
  process.on("SIGTERM", interrupt).on("SIGINT", interrupt).on("SIGHUP", ignore);
  const outcome = await ended.promise;
  process.off("SIGTERM", interrupt).off("SIGINT", interrupt).off("SIGHUP", ignore);
  for (const timer of timers) timer.cancel();
  if (isInterrupted) return { outcome: "was stopped before it was confirmed", isInterrupted };
  return { outcome: isLate ? `was not healthy within ${timeoutMs / 1000} s` : outcome, isInterrupted };
}
