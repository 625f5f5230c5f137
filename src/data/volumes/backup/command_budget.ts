/**
 * Limits the total time that one namespace's backup hooks (the pre, post and dump commands in pod annotations) may run
 * on a node. The commands run one after another.
 */
import type { Clock, Timer } from "../../../env/clock.ts";
import { type PodSettings, podAnnotations } from "./pod_settings.ts";

const defaultCommandLimitMs = 8 * 3_600_000;

interface RunningCommand {
  /** The command times out when the namespace's total used time reaches this value. */
  readonly timeoutAtUsedMs: number;
  onTimeout(): void;
}

export class CommandBudget {
  readonly #clock: Clock;
  readonly #limitMs: number;
  #usedMs = 0;
  #command: RunningCommand | undefined;
  /** Set while time is being charged to the budget. */
  #runningPeriod: { readonly sinceMs: number; readonly timer: Timer } | undefined;

  constructor(clock: Clock, limitMs = defaultCommandLimitMs) {
    this.#clock = clock;
    this.#limitMs = limitMs;
  }

  /** Returns undefined if time is left. Otherwise returns the end of an error message: "was not run, because ...". */
  whyExhausted(): string | undefined {
    return this.#usedMs < this.#limitMs ? undefined : `was not run, because ${this.#describeLimit()}`;
  }

  /**
   * Starts charging time to the budget, until the returned function is called. If the command runs out of time,
   * `onTimeout` receives the end of an error message, such as "did not finish within 30s".
   */
  start({ timeoutMs }: PodSettings, onTimeout: (reason: string) => void): () => void {
    const isTimeoutWithinBudget = this.#usedMs + timeoutMs < this.#limitMs;
    const reason = isTimeoutWithinBudget
      ? `did not finish within ${timeoutMs / 1000}s: raise ${podAnnotations.timeout}`
      : `was stopped, because ${this.#describeLimit()}`;
    const timeoutAtUsedMs = Math.min(this.#usedMs + timeoutMs, this.#limitMs);
    const command = { timeoutAtUsedMs, onTimeout: () => onTimeout(reason) };
    this.#command = command;
    this.#resume();
    return () => {
      if (this.#command !== command) return;
      this.#pause();
      this.#command = undefined;
    };
  }

  /**
   * Awaits the promise without charging the time to the budget. Use it for delays that are not the command's fault,
   * such as waiting for a turn to run restic.
   */
  async waitWithoutCharging(promise: Promise<void>): Promise<void> {
    this.#pause();
    try {
      await promise;
    } finally {
      this.#resume();
    }
  }

  #resume(): void {
    if (this.#command === undefined) return;
    const timer = this.#clock.schedule(
      Math.max(0, this.#command.timeoutAtUsedMs - this.#usedMs),
      this.#command.onTimeout,
    );
    this.#runningPeriod = { sinceMs: this.#clock.monotonicMs(), timer };
  }

  #pause(): void {
    if (this.#runningPeriod === undefined) return;
    this.#runningPeriod.timer.cancel();
    this.#usedMs += this.#clock.monotonicMs() - this.#runningPeriod.sinceMs;
    this.#runningPeriod = undefined;
  }

  #describeLimit(): string {
    const advice = "make them faster, or have an administrator raise --command-limit";
    return `the backup commands of its namespace have run for ${this.#limitMs / 1000}s: ${advice}`;
  }
}
