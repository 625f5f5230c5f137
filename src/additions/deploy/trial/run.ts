/** Follows a user's deploy through its trial, and rolls it back if it fails. */

import { sleep } from "../../../env/clock.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { humanDuration } from "../../../lib/duration.ts";
import type { DeployContext } from "../context.ts";
import { waitUntilUnlocked } from "../execute/lock.ts";
import { stopRecordOf } from "../execute/pinned_images.ts";
import { isFinished } from "../execute/stopped.ts";
import { type ObjectRef, refOf, type Target } from "../manifest.ts";
import { startupGraceMs } from "../readiness/judge.ts";
import type { LiveWorkload } from "../readiness/workloads.ts";
import { ignoreForbiddenOrNotFound } from "../record/store.ts";
import { updateRelease } from "../releases/ledger.ts";
import type { ReleaseOrigin } from "../releases/recorder.ts";
import { maxFailureLength, type Release } from "../releases/release.ts";
import { kindAndName } from "../releases/scope.ts";
import type { Conclusion, Continuation, TrialRequest } from "./conclusion.ts";
import { advanceTrial } from "./driver.ts";
import { describePossibleMigration } from "./evidence.ts";
import { lastLogLines } from "./last_log_lines.ts";
import { noFallback, readAppliedReleases, rollBackTrial } from "./rollback.ts";
import { failureText, includesRef, minTrialMs, type RolloutIssue, type Trial, trialOfRelease } from "./rules.ts";

export interface TrialOptions extends Pick<ReleaseOrigin, "via" | "user"> {
  /** Values to mask in log lines, besides those of the pod's Secrets. */
  readonly variables?: Readonly<Record<string, string>> | undefined;
}

export interface TrialResult {
  readonly conclusion: Conclusion;
  /** Follows the rest of the trial, and rolls back if it fails. Undefined if the trial has ended. */
  readonly finish?: (() => Promise<TrialResult>) | undefined;
}

export const defaultTrialTimeoutMs = 300_000;
/** How long new pods must be ready, because a container without a probe is briefly ready between crashes. */
const minReadyMs = 5000;
/** How long the API may be unavailable, for example during a leader change. */
const maxOutageMs = 30_000;
/** How long a deploy may take to record its outcome after its last write. After that it counts as interrupted. */
const maxUnfinishedMs = 90_000;

/** Waits until the app serves or has failed. */
export async function runTrial(
  context: DeployContext,
  request: TrialRequest,
  options: TrialOptions,
): Promise<TrialResult> {
  const { id, release } = request;
  const lock = id && release !== undefined && (await withRetries(context, () => waitUntilUnlocked(context, id)));
  return new TrialRun(context, request, options, lock === "expired").until("serving");
}

class TrialRun {
  readonly #context: DeployContext;
  readonly #request: TrialRequest;
  readonly #options: TrialOptions;
  /** Whether the deploy ended between its first write and its last. */
  readonly #wasKilled: boolean;
  readonly #appliedAtMs: number;
  readonly #reported = new Set<string>();
  #number: number | undefined;

  constructor(context: DeployContext, request: TrialRequest, options: TrialOptions, wasKilled = false) {
    this.#wasKilled = wasKilled;
    this.#context = context;
    this.#request = request;
    this.#options = options;
    this.#appliedAtMs = context.clock.now();
    this.#number = request.release;
  }

  async until(goal: "serving" | "passed"): Promise<TrialResult> {
    const { clock, signal } = this.#context;
    for (;;) {
      signal?.throwIfAborted();
      const result = await withRetries(this.#context, () => this.#step(goal));
      if (result !== undefined) return result;
      const isEarly = goal === "serving" && clock.now() - this.#appliedAtMs < 15_000;
      await sleep(clock, isEarly ? 500 : goal === "serving" ? 2000 : 5000, signal);
    }
  }

  async #step(goal: "serving" | "passed"): Promise<TrialResult | undefined> {
    const context = this.#context;
    const { id, objects, timeoutMs } = this.#request;
    const releases = id === undefined ? [] : await readAppliedReleases(context, id);
    const [current] = releases;
    this.#number ??= current?.number;
    if (current !== undefined && current.number !== this.#number) return this.#replacedBy(current, releases);
    const trial: Trial =
      id && current ? trialOfRelease(id.namespace, current) : { startedAt: "", workloads: [...objects] };
    const isIncomplete = current?.outcome === "failed" && current.failure === undefined;
    // An incomplete apply may have waited for a long time already, and the app may be down until it is rolled back.
    const spentMs = isIncomplete ? Math.min(this.#appliedAtMs - Date.parse(current.at), timeoutMs - minReadyMs) : 0;
    const timing = { appliedAtMs: this.#appliedAtMs, timeoutMs: timeoutMs - Math.max(0, spentMs) };
    const judgement = await advanceTrial(context, { id, trial, objects, ...timing });
    const { state, own, others, warnings, stableMs, workloads } = judgement;
    const elapsedMs = context.clock.now() - this.#appliedAtMs;
    const isApplying = current?.outcome === "unfinished" && elapsedMs < maxUnfinishedMs;
    const inactive = current?.outcome === "unfinished" || isIncomplete ? undefined : findInactive(trial, workloads);
    if (inactive !== undefined) return failed(`${inactive.name} was stopped or removed in the meantime`);
    if (state === "failed") return this.#fail(trial, releases, own[0]);
    // The grace period gives the user time to repeat the command.
    const isAbandoned = this.#wasKilled && current?.outcome === "unfinished" && elapsedMs >= startupGraceMs;
    const isMigrating = workloads.some(
      ({ ref, object }) => ref.kind === "Job" && includesRef(trial.workloads, ref) && !isFinished(object),
    );
    if (isAbandoned && isMigrating && elapsedMs < timeoutMs) return undefined;
    if (isAbandoned || (isIncomplete && state !== "starting")) return this.#fail(trial, releases, undefined);
    const isOver = (state === "passed" && !isApplying) || trial.workloads.length === 0 || current === undefined;
    if (goal === "passed") {
      // Pods that keep becoming unready never pass. The leader goes on watching them.
      const hasExpired = elapsedMs > timeoutMs + 5 * minTrialMs;
      return isOver || hasExpired ? { conclusion: { outcome: "deployed", warnings } } : undefined;
    }
    const finish = isOver ? undefined : () => this.until("passed");
    const [other] = others;
    if (other !== undefined && own.length === 0 && (other.isFailing || elapsedMs >= timeoutMs)) {
      const message = other.isFailing
        ? other.message
        : `not ready after ${humanDuration(timeoutMs)} (${other.message})`;
      const noRollbackReason = includesRef(trial.workloads, other.object)
        ? "the domain did not answer before this deploy either"
        : `this deploy did not change ${other.object.name}`;
      return { conclusion: { ...(await this.#describe({ ...other, message })), noRollbackReason }, finish };
    }
    const waitsFor = own[0] ?? other;
    if (waitsFor !== undefined) return elapsedMs < minReadyMs ? undefined : this.#reportWait(waitsFor);
    // The proxy may take a moment to get a changed route, and until then the check has the previous result.
    const isSettled = stableMs >= minReadyMs && (this.#request.release === undefined || elapsedMs >= 1000);
    if (isApplying || (!isSettled && elapsedMs < timeoutMs)) return undefined;
    const continues = finish && (await this.#continuation(trial, releases));
    return { conclusion: { outcome: "deployed", warnings, continues }, finish };
  }

  async #continuation(trial: Trial, releases: readonly Release[]): Promise<Continuation> {
    const { id, rollsBack } = this.#request;
    const fallback = releases.find(({ number }) => number === trial.fallback);
    if (id === undefined || fallback === undefined || !rollsBack) return {};
    const migration = await describePossibleMigration(this.#context, id, trial, releases);
    return { fallback: fallback.restores ?? fallback.number, migration };
  }

  async #reportWait(issue: RolloutIssue): Promise<undefined> {
    const text = `waiting for ${failureText(issue)}`;
    if (!this.#reported.has(text)) await this.#context.report({ type: "progress", text });
    this.#reported.add(text);
  }

  #replacedBy(current: Release, releases: readonly Release[]): TrialResult {
    const failure = releases.find(({ number }) => number === this.#number)?.failure;
    const replacement = `release ${current.number} has replaced release ${this.#number} in the meantime`;
    if (current.isAutomatic && failure) return failed(`${failure}. It is being rolled back`);
    return { conclusion: { outcome: "failed", message: replacement, logLines: [], isReplaced: true } };
  }

  /** Reads the log before any rollback deletes the pod. */
  async #describe(issue: RolloutIssue | undefined) {
    const logLines = issue ? await lastLogLines(this.#context, issue.object, this.#options.variables ?? {}) : [];
    const message = issue ? failureText(issue) : "the release was not applied completely";
    return { outcome: "failed", message, logLines } as const;
  }

  /** An incomplete apply is rolled back even if its pods run, because it may have left a port or a domain closed. */
  async #fail(trial: Trial, releases: readonly Release[], issue: RolloutIssue | undefined): Promise<TrialResult> {
    const failure = await this.#describe(issue);
    const { id, rollsBack } = this.#request;
    if (!rollsBack) return { conclusion: failure };
    if (id === undefined) return { conclusion: { ...failure, noRollbackReason: noFallback.obstacle } };
    // Remove what the failed releases have added, and nothing else.
    const added = releases
      .flatMap(({ number, changes }) => (number > (trial.fallback ?? number) ? changes : []))
      .flatMap(({ object, action }) => (action === "create" ? object : []));
    const scope = (target: Target) => added.includes(kindAndName(refOf(target)));
    const { via, user } = this.#options;
    const outcome = await rollBackTrial(this.#context, {
      ...{ id, trial, owner: { type: "user" }, origin: { via, user }, options: { prunes: true, scope } },
      belongsToTrial: ({ number }) => number === trial.release,
    });
    if (trial.release !== undefined && releases[0]?.number === trial.release) {
      const notRolledBack =
        "obstacle" in outcome && outcome !== noFallback ? outcome.obstacle.slice(0, maxFailureLength) : undefined;
      const change = { outcome: "failed", notRolledBack } as const;
      await updateRelease(this.#context.api, id, trial.release, change).catch(ignoreForbiddenOrNotFound);
    }
    if ("obstacle" in outcome) return { conclusion: { ...failure, noRollbackReason: outcome.obstacle } };
    const { result, release } = outcome;
    const request = { ...this.#request, release: result.release, objects: [] };
    const restored = result.isComplete
      ? await new TrialRun(this.#context, request, this.#options).until("serving")
      : failed(result.errors[0] ?? "");
    const { conclusion, finish } = restored;
    if (conclusion.outcome === "deployed" || conclusion.rolledBackTo !== undefined) {
      const rolledBackTo = conclusion.outcome === "failed" ? conclusion.rolledBackTo : release;
      return { conclusion: { ...failure, rolledBackTo }, finish };
    }
    const message = `${failure.message}. Release ${release} was applied again, and failed too: ${conclusion.message}`;
    return { conclusion: { ...failure, message } };
  }
}

const failed = (message: string): TrialResult => ({ conclusion: { outcome: "failed", message, logLines: [] } });

/** Finds a workload that another command has stopped or removed, so that its pods say nothing about this deploy. */
function findInactive(trial: Trial, live: readonly LiveWorkload[]): ObjectRef | undefined {
  const active = live.flatMap(({ ref, object }) => (stopRecordOf(object) === undefined ? ref : []));
  return trial.workloads.find(
    (one) => one.apiVersion === "apps/v1" && one.kind !== "ReplicaSet" && !includesRef(active, one),
  );
}

/** Retries `work` while the API is unavailable. */
export async function withRetries<T>(
  { clock, signal }: Pick<DeployContext, "clock" | "signal">,
  work: () => Promise<T>,
): Promise<T> {
  for (let untilMs: number | undefined; ; )
    try {
      return await work();
    } catch (error) {
      untilMs ??= clock.monotonicMs() + maxOutageMs;
      const isPermanent = error instanceof StatusError && error.code < 429;
      if (isPermanent || signal?.aborted || clock.monotonicMs() >= untilMs) throw error;
      await sleep(clock, 1000, signal);
    }
}
