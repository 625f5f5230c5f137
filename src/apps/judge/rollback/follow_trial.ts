/** Follows a user's deploy through its trial, and rolls it back if it fails. */

import { humanDuration } from "../../../lib/duration.ts";
import type { ReleaseOrigin } from "../../apply/releases/recorder.ts";
import { lastLogLines } from "../../apply/workloads/last_log_lines.ts";
import { waitUntilUnlocked } from "../../apply/workloads/lock.ts";
import type { DeployContext } from "../../model/api/context.ts";
import { withRetries } from "../../model/api/retries.ts";
import type { FailureCode } from "../../model/objects/failure_code.ts";
import { refOf, type Target } from "../../model/objects/manifest.ts";
import { isFinished } from "../../model/objects/stopped.ts";
import { CrashCount } from "../../model/readiness/crashes.ts";
import { startupGraceMs } from "../../model/readiness/judge.ts";
import type { Owner } from "../../model/record/record.ts";
import { ignoreForbiddenOrNotFound } from "../../model/record/store.ts";
import { readAppliedReleases, updateRelease } from "../../model/releases/ledger.ts";
import type { Trial } from "../../model/releases/open_trial.ts";
import { maxFailureLength, type Release } from "../../model/releases/release.ts";
import { kindAndName } from "../../model/releases/scope.ts";
import {
  type Conclusion,
  type Continuation,
  failedApplyText,
  interruptedApplyText,
  type TrialRequest,
} from "../trial/conclusion.ts";
import { findInactive } from "../trial/driver.ts";
import { EarlyReport, wrongPortAdvice } from "../trial/early_report.ts";
import { describePossibleMigration } from "../trial/evidence.ts";
import { firstStartAdvice } from "../trial/first_start.ts";
import { TrialLoop } from "../trial/loop.ts";
import {
  failureText,
  includesRef,
  type Judgement,
  minTrialMs,
  type RolloutIssue,
  trialOfRelease,
} from "../trial/rules.ts";
import { noFallback, rollBackTrial } from "./automatic_rollback.ts";
import { awaitOutsideCause, refuseSecondRollback } from "./visitor_rollback.ts";

export interface TrialOptions extends Pick<ReleaseOrigin, "via" | "user"> {
  /** Values to mask in log lines, besides those of the pod's Secrets. */
  readonly variables?: Readonly<Record<string, string>> | undefined;
  /** The app's owner, for a rollback (default: a user). */
  readonly owner?: Owner | undefined;
  /** Whether the client that applies the release is still connected (default: true). */
  readonly isClientConnected?: (() => boolean) | undefined;
}

export interface TrialResult {
  readonly conclusion: Conclusion;
  /** Follows the rest of the trial, and rolls back if it fails. Undefined if the trial has ended. */
  readonly finish?: (() => Promise<TrialResult>) | undefined;
}

export const defaultTrialTimeoutMs = 300_000;
/** How long new pods must be ready, because a container without a probe is briefly ready between crashes. */
const minReadyMs = 5000;
/** How long to wait for a client that has stalled with the deploy lock. It starts another trial if it continues. */
const maxStallMs = 30 * 60_000;
/** How long a deploy may take to record its outcome after its last write. After that it counts as interrupted. */
const maxUnfinishedMs = 90_000;

/** Waits until the app has failed, or until it serves or, if the request says so, has passed. */
export async function runTrial(
  context: DeployContext,
  request: TrialRequest,
  options: TrialOptions,
): Promise<TrialResult> {
  const { id, objects, timeoutMs } = request;
  const startedAtMs = context.clock.now();
  const [current] = id ? await withRetries(context, () => readAppliedReleases(context, id)) : [];
  const trial = id && current && trialOfRelease(id.namespace, current);
  const changed = trial?.workloads ?? objects;
  const { variables } = options;
  const early = new EarlyReport(startedAtMs, { changed, timeoutMs, variables, baseline: trial?.baseline });
  const crashes = new CrashCount();
  // This runs during the apply too, which may wait for a dependency.
  const work = followRelease(context, request, { ...options, crashes, early });
  return early.during(context, objects, work, (workloads) => crashes.observe(context, workloads, changed, trial));
}

interface RunOptions extends TrialOptions {
  readonly crashes: CrashCount;
  readonly early: EarlyReport;
}

async function followRelease(context: DeployContext, request: TrialRequest, options: RunOptions): Promise<TrialResult> {
  const apply = await withRetries(context, () => waitForApply(context, request, options));
  if (apply !== "stalled") return new TrialRun(context, request, options, apply === "killed").until("serving");
  const message = `the command that deploys the release has not responded for ${humanDuration(maxStallMs)}`;
  return { conclusion: { outcome: "failed", code: "Interrupted", message, logLines: [], cause: "stalled" } };
}

/** An expired lock shows only that the client is slow. It was killed if its connection has ended too. */
async function waitForApply(context: DeployContext, { id, release }: TrialRequest, options: TrialOptions) {
  if (id === undefined || release === undefined) return "ended";
  for (let untilMs: number | undefined; (await waitUntilUnlocked(context, id)) === "expired";) {
    const [current] = await readAppliedReleases(context, id);
    if (current?.number !== release || current.outcome !== "unfinished") break;
    if (options.isClientConnected?.() === false) return "killed";
    untilMs ??= context.clock.monotonicMs() + maxStallMs;
    if (context.clock.monotonicMs() >= untilMs) return "stalled";
  }
  return "ended";
}

class TrialRun {
  readonly #context: DeployContext;
  readonly #request: TrialRequest;
  readonly #options: RunOptions;
  /** Whether the deploy ended between its first write and its last. */
  readonly #wasKilled: boolean;
  readonly #loop: TrialLoop;
  #number: number | undefined;

  constructor(context: DeployContext, request: TrialRequest, options: RunOptions, wasKilled = false) {
    this.#wasKilled = wasKilled;
    this.#context = context;
    this.#request = request;
    this.#options = options;
    this.#loop = new TrialLoop(context, options.early.shown);
    this.#number = request.release;
  }

  until(goal: "serving" | "passed"): Promise<TrialResult> {
    return this.#loop.until(() => this.#step(goal), goal === "passed" ? 5000 : 0);
  }

  async #step(goal: "serving" | "passed"): Promise<TrialResult | undefined> {
    const context = this.#context;
    const { id, objects, timeoutMs } = this.#request;
    const releases = id === undefined ? [] : await readAppliedReleases(context, id);
    const [current] = releases;
    this.#number ??= current?.number;
    if (current !== undefined && current.number !== this.#number) return this.#replacedBy(current, releases);
    // A client that had only lost its connection is back, or has finished the apply.
    if (this.#wasKilled && (this.#options.isClientConnected?.() || current?.outcome === "deployed"))
      return followRelease(context, this.#request, this.#options);
    const trial: Trial =
      id && current ? trialOfRelease(id.namespace, current) : { startedAt: "", workloads: [...objects] };
    const isIncomplete = current?.outcome === "failed" && current.failure === undefined;
    // An incomplete apply may have waited for a long time already, and the app may be down until it is rolled back.
    const spentMs = isIncomplete
      ? Math.min(this.#loop.startedAtMs - Date.parse(current.at), timeoutMs - minReadyMs)
      : 0;
    const step = { id, trial, objects, crashes: this.#options.crashes, timeoutMs: timeoutMs - Math.max(0, spentMs) };
    const judgement = await this.#loop.advance(step);
    const { state, own, others, stableMs, workloads, lostNode } = judgement;
    const harm = this.#request.release === undefined ? undefined : current?.harmToOldVersion;
    const readWarnings = async () => [
      ...(await this.#explainWarnings(trial, judgement)),
      ...(harm ? [`visitors got errors during this deploy, because ${harm}`] : []),
    ];
    const { elapsedMs } = this.#loop;
    const isApplying = current?.outcome === "unfinished" && elapsedMs < maxUnfinishedMs;
    const inactive = current?.outcome === "unfinished" || isIncomplete ? undefined : findInactive(trial, workloads);
    if (inactive !== undefined) return failed("Conflict", `${inactive.name} was stopped or removed in the meantime`);
    if (lostNode !== undefined) {
      // A wait for its turn to start has a limit of its own.
      if (lostNode.code === "NotReady" || (!isIncomplete && elapsedMs < timeoutMs))
        return this.#loop.reportWait(lostNode);
      const noRollbackReason = "a lost server says nothing about the release";
      const message = [...new Set(own.slice(0, 2).map((one) => failureText(one, id)))].join(". ");
      return { conclusion: { outcome: "failed", code: "NodeLost", message, logLines: [], noRollbackReason } };
    }
    if (state === "failed") return this.#fail(trial, releases, own[0]);
    // The grace period gives the user time to repeat the command.
    const isAbandoned =
      this.#wasKilled && current?.outcome === "unfinished" && !current.isApplied && elapsedMs >= startupGraceMs;
    const isMigrating = workloads.some(
      ({ ref, object }) => ref.kind === "Job" && includesRef(trial.workloads, ref) && !isFinished(object),
    );
    if (isAbandoned && isMigrating && elapsedMs < timeoutMs) return undefined;
    if (isAbandoned && current.isAutomatic) {
      // A rollback whose server has stopped is repeated.
      const isRestored = (one: Release) =>
        one.outcome === "deployed" && (one.restores ?? one.number) === current.restores;
      return this.#fail({ ...trial, fallback: releases.find(isRestored)?.number }, releases, undefined);
    }
    if (isAbandoned || (isIncomplete && state !== "starting")) return this.#fail(trial, releases, undefined);
    const isOver = (state === "passed" && !isApplying) || trial.workloads.length === 0 || current === undefined;
    if (goal === "passed") {
      // Pods that keep becoming unready never pass. The leader goes on watching them.
      const hasExpired = elapsedMs > timeoutMs + 5 * minTrialMs;
      if (isOver) return { conclusion: { outcome: "deployed", warnings: await readWarnings() } };
      return hasExpired
        ? failed("NotReady", "it has not served for a minute without a break. It stays in place")
        : undefined;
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
      return { conclusion: { ...(await this.#describe(trial, { ...other, message })), noRollbackReason }, finish };
    }
    const waitsFor = own[0] ?? other;
    if (waitsFor !== undefined) return this.#loop.reportWait(waitsFor);
    // The proxy may take a moment to get a changed route, and until then the check has the previous result.
    const isSettled = stableMs >= minReadyMs && (this.#request.release === undefined || elapsedMs >= 1000);
    if (isApplying || (!isSettled && elapsedMs < timeoutMs)) return undefined;
    if (finish && this.#request.waitsForVerdict) {
      await context.report({
        type: "progress",
        text: "the app serves. Waiting about a minute for the end of its trial",
      });
      return finish();
    }
    const continues = finish && (await this.#continuation(trial, releases));
    return { conclusion: { outcome: "deployed", warnings: await readWarnings(), continues }, finish };
  }

  /** A server error on a new domain fails nothing, but the owner needs its cause as much as that of a crash. */
  async #explainWarnings(trial: Trial, { warnings, serverError }: Judgement): Promise<readonly string[]> {
    if (serverError === undefined) return warnings;
    const lines = await lastLogLines(this.#context, serverError.object, this.#options.variables ?? {});
    const log = lines.length === 0 ? "" : [". Last log lines:", ...lines].join("\n  ");
    const advice = await firstStartAdvice(this.#context, this.#request.id, trial, serverError, lines);
    return warnings.map((text) => (text === serverError.message ? text + log + advice : text));
  }

  async #continuation(trial: Trial, releases: readonly Release[]): Promise<Continuation> {
    const { id, rollsBack } = this.#request;
    const fallback = releases.find(({ number }) => number === trial.fallback);
    if (id === undefined || fallback === undefined || !rollsBack) return {};
    const migration = await describePossibleMigration(this.#context, id, trial, releases);
    return { fallback: fallback.restores ?? fallback.number, migration };
  }

  #replacedBy(current: Release, releases: readonly Release[]): TrialResult {
    const { failure, failureCode = "Unknown" } = releases.find(({ number }) => number === this.#number) ?? {};
    const replacement = `release ${current.number} has replaced release ${this.#number} in the meantime`;
    // Safe cast: readers accept unknown codes.
    if (current.isAutomatic && failure)
      return failed(failureCode as FailureCode, `${failure}. It is being rolled back`);
    return {
      conclusion: { outcome: "failed", code: "Replaced", message: replacement, logLines: [], isReplaced: true },
    };
  }

  /** Reads the log before any rollback deletes the pod. */
  async #describe(trial: Trial, issue: RolloutIssue | undefined) {
    if (issue === undefined) {
      const [code, message] = this.#wasKilled
        ? (["Interrupted", interruptedApplyText] as const)
        : (["ApplyFailed", failedApplyText] as const);
      return { outcome: "failed", code, message, logLines: [], cause: "incomplete" } as const;
    }
    const logLines = await lastLogLines(this.#context, issue.object, this.#options.variables ?? {});
    const { id } = this.#request;
    const message =
      failureText(issue, id) +
      (await wrongPortAdvice(this.#context, issue, trial.baseline)) +
      (await firstStartAdvice(this.#context, id, trial, issue, logLines));
    const isLogShown = this.#options.early.hasShownLog(logLines) || undefined;
    return { outcome: "failed", code: issue.code, message, logLines, isLogShown } as const;
  }

  /** An incomplete apply is rolled back even if its pods run, because it may have left a port or a domain closed. */
  async #fail(trial: Trial, releases: readonly Release[], issue: RolloutIssue | undefined): Promise<TrialResult> {
    const failure = await this.#describe(trial, issue);
    const { id, rollsBack } = this.#request;
    if (!rollsBack && this.#wasKilled && !issue && id !== undefined && trial.release !== undefined) {
      const change = { outcome: "failed", failureCode: failure.code } as const;
      await updateRelease(this.#context.api, id, trial.release, change).catch(ignoreForbiddenOrNotFound);
    }
    if (!rollsBack) return { conclusion: failure };
    if (id === undefined) return { conclusion: { ...failure, noRollbackReason: noFallback.obstacle } };
    // Remove what the failed releases have added, and nothing else.
    const added = releases
      .flatMap(({ number, changes }) => (number > (trial.fallback ?? number) ? changes : []))
      .flatMap(({ object, action }) => (action === "create" ? object : []));
    const scope = (target: Target) => added.includes(kindAndName(refOf(target)));
    const { via, user, owner = { type: "user" } } = this.#options;
    const refusal = await refuseSecondRollback(this.#context, id);
    const outcome =
      refusal ??
      (await rollBackTrial(this.#context, {
        id,
        trial,
        owner,
        origin: { via, user },
        options: { prunes: true, scope },
        belongsToTrial: ({ number }) => number === trial.release,
      }));
    if (trial.release !== undefined && releases[0]?.number === trial.release) {
      const notRolledBack =
        "obstacle" in outcome && outcome !== noFallback ? outcome.obstacle.slice(0, maxFailureLength) : undefined;
      const change = {
        outcome: "failed",
        notRolledBack,
        ...(this.#wasKilled && !issue && { failureCode: failure.code }),
      } as const;
      await updateRelease(this.#context.api, id, trial.release, change).catch(ignoreForbiddenOrNotFound);
    }
    if ("obstacle" in outcome) return { conclusion: { ...failure, noRollbackReason: outcome.obstacle } };
    const { result, release } = outcome;
    const request = { ...this.#request, release: result.release, objects: [], waitsForVerdict: undefined };
    // If the fallback had not passed, it may have broken the path itself, and only the rest of its trial shows that.
    const resumed = releases.find(({ number }) => number === trial.fallback)?.trial;
    const goal = issue?.code === "RequestsFail" && resumed?.fallback !== undefined ? "passed" : "serving";
    const restored = result.isComplete
      ? await new TrialRun(this.#context, request, this.#options).until(goal)
      : failed("ApplyFailed", result.errors[0]?.text ?? "");
    const { conclusion, finish } = restored;
    if (conclusion.outcome === "deployed" || conclusion.rolledBackTo !== undefined) {
      const rolledBackTo = conclusion.outcome === "failed" ? conclusion.rolledBackTo : release;
      const cause = await withRetries(this.#context, () => awaitOutsideCause(this.#context, id));
      const message = cause === undefined ? failure.message : `${failure.message}. ${cause}`;
      return { conclusion: { ...failure, message, rolledBackTo }, finish };
    }
    const message = `${failure.message}. Release ${release} was applied again, and failed too: ${conclusion.message}`;
    return { conclusion: { ...failure, message, cause: undefined } };
  }
}

const failed = (code: FailureCode, message: string): TrialResult => ({
  conclusion: { outcome: "failed", code, message, logLines: [] },
});
