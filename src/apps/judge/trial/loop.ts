/** The one loop in which a deploy, a rehearsal, a drill and `wherry fork` wait for an app. */
import { sleep } from "../../../env/clock.ts";
import type { DeployContext } from "../../model/api/context.ts";
import { withRetries } from "../../model/api/retries.ts";
import { advanceTrial, type TrialStep } from "./driver.ts";
import { graceText, type RolloutIssue, waitText } from "./rules.ts";

export type LoopContext = Pick<DeployContext, "api" | "clock" | "signal" | "report">;

/** A timer that is this much overdue shows that the process has stalled. */
const tickMs = 1000;
const minStallMs = 3000;
/** A shorter wait is not reported. */
const quietMs = 5000;

/** The time during which this process has stalled, or the API was unavailable, does not count against the app. */
export class TrialLoop {
  readonly #context: LoopContext;
  readonly #reported: Set<string>;
  readonly startedAtMs: number;
  #stalledMs = 0;
  #tickedAtMs: number;
  #isApiDown = false;

  /** `reported` has the waits that need no further line. */
  constructor(context: LoopContext, reported = new Set<string>()) {
    this.#reported = reported;
    this.#context = context;
    this.startedAtMs = context.clock.now();
    this.#tickedAtMs = context.clock.monotonicMs();
  }

  get elapsedMs(): number {
    return this.#context.clock.now() - this.startedAtMs - this.#measureStalls();
  }

  /** Repeats `step` until it has a result. */
  async until<T>(step: () => Promise<T | undefined>, minIntervalMs = 0): Promise<T> {
    const { clock, signal } = this.#context;
    const tick = () => {
      this.#measureStalls();
      timer = clock.schedule(tickMs, tick);
    };
    let timer = clock.schedule(tickMs, tick);
    const attempt = () =>
      step().catch((error: unknown) => {
        this.#isApiDown = true;
        throw error;
      });
    try {
      for (;;) {
        signal?.throwIfAborted();
        const result = await withRetries(this.#context, attempt, maxOutageMs);
        this.#isApiDown = false;
        if (result !== undefined) return result;
        await sleep(clock, Math.max(minIntervalMs, this.elapsedMs < 15_000 ? 500 : 2000), signal);
      }
    } finally {
      timer.cancel();
    }
  }

  /** Observes and judges the app once. The grace period and the time limit start when `delayMs` have elapsed. */
  advance(step: Omit<TrialStep, "appliedAtMs" | "stalledMs">, delayMs = 0) {
    const timing = { appliedAtMs: this.startedAtMs + delayMs, stalledMs: () => this.#measureStalls() };
    return advanceTrial(this.#context, { ...step, ...timing });
  }

  async reportWait(issue: RolloutIssue): Promise<undefined> {
    const text = waitText(issue);
    if (this.elapsedMs < quietMs || this.#reported.has(text)) return;
    this.#reported.add(text);
    await this.#context.report({ type: "progress", text: text + graceText(issue) });
  }

  #measureStalls(): number {
    const gapMs = this.#context.clock.monotonicMs() - this.#tickedAtMs;
    this.#tickedAtMs += gapMs;
    if (this.#isApiDown || gapMs >= tickMs + minStallMs) this.#stalledMs += gapMs;
    return this.#stalledMs;
  }
}

/** How long the API may be unavailable during a trial. */
export const maxOutageMs = 300_000;
