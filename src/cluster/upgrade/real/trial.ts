/** Runs another Wherry version on trial as a child process, until it exits or times out. */
import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import type { Clock } from "../../../env/clock.ts";
import { describeError } from "../../../env/log.ts";

/** The time that the child has to shut down before it is killed. */
const shutdownGraceMs = 20_000;

export interface TrialResult {
  /** How the child terminated, as a phrase that completes "the new version ...", such as "exited with code 1". */
  readonly exitDescription: string;
  /** True if this process received SIGTERM or SIGINT during the trial. */
  readonly isInterrupted: boolean;
  /** True if the child became ready, and ran for `requiredUptimeMs`. */
  readonly hasPassed: boolean;
}

export async function runTrial(
  executable: string,
  args: readonly string[],
  timeoutMs: number,
  clock: Clock,
  /**
   * The child passes the trial if it becomes ready and runs for this long, measured from its start. Omit this argument
   * if the cluster's leader decides whether the trial has passed.
   */
  requiredUptimeMs?: number,
): Promise<TrialResult> {
  const exit = Promise.withResolvers<string>();
  let isInterrupted = false;
  let hasTimedOut = false;
  let hasPassed = false;
  const startedMs = clock.monotonicMs();
  const child = spawn(executable, args, {
    stdio: ["ignore", requiredUptimeMs === undefined ? "inherit" : "pipe", "inherit"],
  });
  child.on("error", (error) => exit.resolve(`could not be started (${describeError(error)})`));
  child.on("exit", (code, signal) => exit.resolve(signal ? `was killed by ${signal}` : `exited with code ${code}`));
  const stop = () => {
    child.kill("SIGTERM");
    timers.push(clock.schedule(shutdownGraceMs, () => child.kill("SIGKILL")));
  };
  const timers = [
    clock.schedule(timeoutMs, () => {
      hasTimedOut = true;
      stop();
    }),
  ];
  // Detect readiness from the "ready" line on standard output, because even the oldest Wherry releases print it.
  if (requiredUptimeMs !== undefined && child.stdout !== null)
    createInterface({ input: child.stdout }).on("line", (line) => {
      console.log(line);
      if (!line.startsWith("ready ") || hasTimedOut) return;
      timers[0]?.cancel();
      const passTrial = () => {
        hasPassed = true;
        stop();
      };
      timers.push(clock.schedule(Math.max(0, startedMs + requiredUptimeMs - clock.monotonicMs()), passTrial));
    });
  const interrupt = () => {
    isInterrupted = true;
    stop();
  };
  const ignore = () => {};
  process.on("SIGTERM", interrupt).on("SIGINT", interrupt).on("SIGHUP", ignore);
  const exitDescription = await exit.promise;
  process.off("SIGTERM", interrupt).off("SIGINT", interrupt).off("SIGHUP", ignore);
  child.stdout?.destroy();
  for (const timer of timers) timer.cancel();
  if (isInterrupted) return { exitDescription: "was stopped before it was confirmed", isInterrupted, hasPassed: false };
  return {
    exitDescription: hasTimedOut ? `was not healthy within ${timeoutMs / 1000} s` : exitDescription,
    isInterrupted,
    hasPassed,
  };
}
