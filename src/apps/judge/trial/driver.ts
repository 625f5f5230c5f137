/**
 * The one driver of trials. A step observes the app, judges it, and stores a verdict in the release. It needs no state,
 * so the deploy route, a Git source and the leader can each take a step at any time.
 */

import { rfc3339, sleep } from "../../../env/clock.ts";
import { timeMs } from "../../../kinds/meta/timestamp.ts";
import { equalJson } from "../../../lib/json/fields.ts";
import { keepFailedLogs } from "../../apply/releases/container_logs.ts";
import { ingressOrServiceOutcome } from "../../apply/workloads/ingress_service_outcome.ts";
import { transientProblemGraceMs } from "../../apply/workloads/outcome.ts";
import type { DeployContext } from "../../model/api/context.ts";
import { type ObjectRef, pickObjectRefFields } from "../../model/objects/manifest.ts";
import { baselineOf, hasAnsweredHttp } from "../../model/readiness/baseline.ts";
import type { CrashCount } from "../../model/readiness/crashes.ts";
import { noSite, readSite } from "../../model/readiness/site.ts";
import { type LiveWorkload, readWorkloads, workloadKindOf } from "../../model/readiness/workloads.ts";
import { stopRecordOf } from "../../model/record/last_images.ts";
import type { DeploymentId } from "../../model/record/record.ts";
import { ignoreForbiddenOrNotFound, readRecord } from "../../model/record/store.ts";
import { readReleases, updateRelease, updateReleases } from "../../model/releases/ledger.ts";
import type { Trial } from "../../model/releases/open_trial.ts";
import {
  appliedReleases,
  baselineOfTrial,
  hasYetToServe,
  isOnTrial,
  maxFailureLength,
  type Release,
} from "../../model/releases/release.ts";
import { explainOverlap } from "./overlap.ts";
import { failureText, includesRef, type Judgement, judgeTrial, type RolloutIssue, trialOfRelease } from "./rules.ts";
import { judgeVisitors, type VisitorVerdict } from "./visitors/step.ts";

type Context = Pick<DeployContext, "api" | "clock" | "signal">;

/** The time limit if no user has set one. It equals a Deployment's default progress deadline. */
export const unattendedTimeoutMs = 600_000;
/** How often to store that a node is still lost. */
const nodeLostIntervalMs = 15_000;
/** Requests must fail again after this time, because those of one check can all meet the same brief fault. */
const confirmAfterMs = 10_000;

export interface TrialStep {
  /** Undefined if the deploy has no record. */
  readonly id: DeploymentId | undefined;
  /** Undefined if no trial is open. Only the workloads are then judged. */
  readonly trial: Trial | undefined;
  /** The app's objects. Those on trial are judged too. */
  readonly objects: readonly ObjectRef[];
  readonly appliedAtMs: number;
  readonly timeoutMs: number;
  /** Returns the time that does not count, because the server has stalled. It is read after the observation. */
  readonly stalledMs?: () => number;
  /** The Services that count as published, although a fork does not publish them. */
  readonly published?: readonly string[] | undefined;
  /** The caller's memory between steps. Without it, no release fails early. */
  readonly crashes?: CrashCount | undefined;
  readonly findMoreIssues?: (workloads: readonly LiveWorkload[]) => Promise<RolloutIssue[]>;
  /** Whether a release that has failed still runs, so that its healthy pods show that it has recovered. */
  readonly runsAsReleased?: (workloads: readonly LiveWorkload[]) => Promise<boolean>;
}

interface StepResult extends Judgement {
  readonly workloads: readonly LiveWorkload[];
  /** True if the release was stopped before it had served. Its trial goes on when it is started. */
  readonly awaitsStart: boolean;
}

async function observeAndJudge({ api, clock }: Context, step: TrialStep) {
  const { id, trial } = step;
  const objects = [...step.objects, ...(trial?.workloads ?? []).filter((one) => !includesRef(step.objects, one))];
  const workloads = await readWorkloads(api, objects, clock.now());
  const counted = await step.crashes?.observe({ api, clock }, workloads, trial?.workloads ?? [], trial);
  const issues = [...((await step.findMoreIssues?.(workloads)) ?? [])];
  const isFailing = clock.now() >= step.appliedAtMs + transientProblemGraceMs;
  for (const object of objects) {
    const outcome = await ingressOrServiceOutcome(api, object);
    if (typeof outcome !== "string" && !outcome.isBeingReleased)
      issues.push({ object: pickObjectRefFields(object), isFailing, code: outcome.code, message: outcome.problem });
  }
  // A route can outlive its app's removal, and that is no failure.
  const isRemoved = workloads.length === 0 && objects.some(workloadKindOf);
  const isAsked = (one: ObjectRef) =>
    includesRef(trial?.workloads, one) && hasAnsweredHttp(baselineOfTrial(trial), one.name);
  const site =
    trial === undefined || isRemoved
      ? noSite
      : await readSite(api, objects, workloads, { alsoPublished: step.published, isAsked });
  const releases = id && trial && (await readReleases(api, id).catch(ignoreForbiddenOrNotFound));
  const release = releases?.find(({ number }) => number === trial?.release);
  const nowMs = clock.now();
  const nodeLostMs = timeMs(release?.nodeLostAt) ?? 0;
  const appliedAtMs = Math.max(step.appliedAtMs + (step.stalledMs?.() ?? 0), nodeLostMs);
  const crashes = counted && step.crashes?.verdict(counted, release?.baseline !== undefined, nowMs);
  const acceptsData = release === undefined || release.restores !== undefined;
  const observation = { ...site, workloads, issues, crashes, acceptsData };
  const judgement = judgeTrial(trial, observation, { ...step, appliedAtMs, nowMs });
  const sinceTrial = appliedReleases(releases ?? []).filter(({ number }) => number <= (release?.number ?? 0));
  const overlap = { id, trial, releases: sinceTrial, workloads, site };
  const explained = await explainOverlap({ api, clock }, judgement, overlap);
  const observed = { judgement: explained, site, workloads, release, nowMs, nodeLostMs };
  if (id === undefined || trial === undefined || release === undefined || !isOnTrial(release)) return observed;
  const visitors = await judgeVisitors({
    api,
    id,
    trial,
    releases: [release, ...sinceTrial.slice(1)],
    workloads,
    site,
    crashes,
    nowMs,
    isServing: explained.own.length === 0,
  });
  return { ...observed, judgement: withVisitors(explained, visitors) };
}

/** Any other issue comes first, because it may explain the errors. */
function withVisitors(judgement: Judgement, { failure, isUndecided, warning }: VisitorVerdict): Judgement {
  if (judgement.own.length > 0) return judgement;
  if (failure) return { ...judgement, state: "failed", own: [{ ...failure, isFailing: true, code: "RequestsFail" }] };
  const warnings = warning === undefined ? judgement.warnings : [...judgement.warnings, warning];
  return { ...judgement, warnings, state: isUndecided ? "serving" : judgement.state };
}

export async function advanceTrial({ api, clock, signal }: Context, step: TrialStep): Promise<StepResult> {
  const { id, trial } = step;
  let observed = await observeAndJudge({ api, clock }, step);
  // A release without a baseline has never served, so it has failed many checks already.
  const mayHaveServed = !observed.release || (observed.release.baseline && observed.release.failure === undefined);
  if (failureOf(observed.judgement)?.isOfRequests && mayHaveServed) {
    await sleep(clock, confirmAfterMs, signal);
    signal?.throwIfAborted();
    observed = await observeAndJudge({ api, clock }, step);
  }
  const { judgement, site, workloads, release, nowMs, nodeLostMs } = observed;
  const issue = failureOf(judgement);
  if (id !== undefined && trial !== undefined && release?.onTrial !== undefined) {
    const store = (change: Partial<Release>) =>
      updateRelease(api, id, release.number, change).catch(ignoreForbiddenOrNotFound);
    const baseline = baselineOf(site, release.baseline);
    const isApplied = release.outcome !== "unfinished" || release.isApplied;
    // A service that is stopped has no issue either.
    const isServing =
      isApplied && judgement.own.length === 0 && !judgement.stillDown && !findInactive(trial, workloads);
    if (isServing && !equalJson(baseline, release.baseline)) await store({ baseline });
    if (judgement.lostNode && nowMs - nodeLostMs >= nodeLostIntervalMs) await store({ nodeLostAt: rfc3339(nowMs) });
  }
  if (id !== undefined && trial !== undefined && (issue !== undefined || judgement.state === "passed")) {
    if (issue !== undefined && trial.release !== undefined) {
      const failed = judgement.own.map(({ object }) => object).filter(workloadKindOf);
      const changed = trial.workloads.filter(({ kind }) => kind !== "Job");
      await keepFailedLogs({ api, clock }, id, trial.release, failed.length > 0 ? failed : changed);
    }
    const isActive = (ref: ObjectRef) =>
      !/^(Deployment|StatefulSet|DaemonSet|Job|Pod)$/.test(ref.kind) ||
      workloads.some((one) => includesRef([ref], one.ref) && one.health?.state !== "stopped");
    // A failed release must not recover merely because its failing workload was stopped, deleted or reverted.
    const mayRecover = !issue && trial.workloads.every(isActive) && (await step.runsAsReleased?.(workloads)) !== false;
    await updateReleases(api, id, (releases) => withVerdict(releases, trial, issue, mayRecover, id)).catch(
      ignoreForbiddenOrNotFound,
    );
  }
  const isStopped = workloads.some(({ ref, object }) => includesRef(trial?.workloads, ref) && stopRecordOf(object));
  return { ...judgement, workloads, awaitsStart: isStopped && release !== undefined && hasYetToServe(release) };
}

const failureOf = ({ own, stillDown }: Judgement) => [own[0] ?? stillDown].find((one) => one?.isFailing);

/**
 * Stores a failure, or a pass if `issue` is undefined. Changes nothing if a newer release has been applied, because the
 * verdict may then describe that release's pods.
 */
export function withVerdict(
  releases: readonly Release[],
  { release: number, fallback }: Trial,
  issue: RolloutIssue | undefined,
  mayRecover: boolean,
  id?: DeploymentId,
): readonly Release[] {
  const [current] = appliedReleases(releases);
  if (current === undefined || current.number !== number || !current.onTrial?.length) return releases;
  if (issue === undefined) {
    if (!isOnTrial(current) || hasYetToServe(current) || (current.failure !== undefined && !mayRecover))
      return releases;
    const passed = { outcome: "deployed", onTrial: undefined, failure: undefined, notRolledBack: undefined } as const;
    const recovered = { ...passed, failureCode: undefined, isApplied: undefined };
    return releases.map((one) => ({ ...one, ...(one === current && recovered), trial: undefined }));
  }
  const failure = failureText(issue, id).slice(0, maxFailureLength);
  // The releases since the fallback share the trial, and none of them has passed it.
  const isAffected = (one: Release) => one === current || (one.trial && one.number > (fallback ?? current.number));
  return releases.map((one) => {
    if (!isAffected(one)) return one;
    // Only a release that was applied completely gets `failure`, which lets it recover and be restored.
    if (one.outcome === "deployed") return { ...one, outcome: "failed", failure, failureCode: issue.code };
    const applyFailure = one.failure ? undefined : (one.applyFailure ?? failure);
    return { ...one, outcome: "failed", applyFailure, failureCode: one.failureCode ?? issue.code };
  });
}

/** Takes a step in the trial of the current release, if it has one. */
export async function advanceCurrentTrial(
  context: Context,
  id: DeploymentId,
  timing: Pick<TrialStep, "appliedAtMs" | "timeoutMs" | "crashes">,
  number?: number,
): Promise<StepResult | undefined> {
  const [release] = appliedReleases(await readReleases(context.api, id));
  if (release === undefined || !isOnTrial(release) || release.number !== (number ?? release.number)) return undefined;
  // The editors of the namespace can write the record, and the caller may be the leader.
  const recorded = (await readRecord(context.api, id))?.objects ?? [];
  const objects = recorded.filter(({ namespace, isOrphan }) => namespace === id.namespace && !isOrphan);
  return advanceTrial(context, { id, trial: trialOfRelease(id.namespace, release), objects, ...timing });
}

/** Finds a workload that another command has stopped or removed, so that its pods say nothing about this deploy. */
export function findInactive(trial: Trial, live: readonly LiveWorkload[]): ObjectRef | undefined {
  const active = live.flatMap(({ ref, object }) => (stopRecordOf(object) === undefined ? ref : []));
  return trial.workloads.find(
    (one) => one.apiVersion === "apps/v1" && one.kind !== "ReplicaSet" && !includesRef(active, one),
  );
}
