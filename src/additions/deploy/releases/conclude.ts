/**
 * Waits for the rollout of a user's deploy, and rolls the deploy back if its workloads fail. Each deploy is recorded as
 * a numbered release. A release is "on trial" until the workloads that it changed have been ready for a minimum time.
 */
import { rfc3339, sleep } from "../../../env/clock.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { humanDuration } from "../../../lib/duration.ts";
import { hasProblem } from "../../diagnosis/diagnosis.ts";
import type { ApplyResult } from "../apply.ts";
import type { Bundle } from "../bundle.ts";
import type { DeployContext } from "../context.ts";
import { stopRecordOf } from "../execute/pinned_images.ts";
import { keyOf, type ObjectRef, refOf, type Target } from "../manifest.ts";
import { ignoreForbiddenOrNotFound } from "../record/store.ts";
import { minReadyDurationMs } from "../workload_status.ts";
import { lastLogLines } from "./last_log_lines.ts";
import type { ReleaseOrigin } from "./recorder.ts";
import { isOnTrial } from "./release.ts";
import { watchedWorkloads } from "./trial.ts";
import { failureText, storeVerdict } from "./trial_outcome.ts";
import { noFallback, readAppliedReleases, rollBackTrial } from "./trial_rollback.ts";
import { type LiveWorkload, type RolloutIssue, readWorkloads, rolloutIssuesOf } from "./workloads.ts";

export interface ConcludeOptions extends Pick<ReleaseOrigin, "via" | "user"> {
  /**
   * How long the workloads may take to become ready. After a rollback, the timeout starts again for the restored
   * workloads.
   */
  readonly timeoutMs: number;
  /** Whether a failed release is rolled back (default: true). */
  readonly rollsBack?: boolean | undefined;
  /** Variables whose values are masked in the reported log lines. Values from the pod's Secrets are masked as well. */
  readonly variables?: Readonly<Record<string, string>> | undefined;
}

interface RollbackResult {
  /** The number of the restored release. Set only if its workloads are ready. */
  readonly rolledBackTo?: number;
  /** The reason why the deploy was not rolled back, as a clause that follows "because". */
  readonly noRollbackReason?: string;
}

export type Conclusion =
  | { readonly outcome: "deployed" }
  | ({ readonly outcome: "failed"; readonly message: string; readonly logLines: readonly string[] } & RollbackResult);

const incompleteRelease = {
  outcome: "failed",
  message: "the release was not applied completely",
  logLines: [],
} as const;

const pollMs = 500;
/** How long the pods must stay ready if a container has crashed. */
const stableAfterCrashMs = 30_000;
/** How long the API may be unavailable, for example during a leader change. */
const maxOutageMs = 30_000;

/**
 * Waits for the release's pods, and rolls back if the pods fail or the apply failed. Call this after `applyBundle`,
 * even if the apply had errors.
 */
export async function awaitReleaseOrRollBack(
  context: DeployContext,
  bundle: Bundle,
  result: ApplyResult,
  options: ConcludeOptions,
): Promise<Conclusion> {
  const failedConclusion = async (failure: RolloutIssue) => ({
    outcome: "failed" as const,
    message: failureText(failure),
    logLines: await lastLogLines(context, failure.object, { ...bundle.generated, ...options.variables }),
  });
  const failure = await awaitTrial(context, result, options.timeoutMs);
  if (typeof failure === "string") return { outcome: "failed", message: failure, logLines: [] };
  // Roll back after a failed apply even if the pods run, because the partial apply may have left the app's port or
  // domain unreachable.
  if (failure !== undefined || !result.isOk) {
    // Read the log first, because the rollback deletes the pod.
    const conclusion = failure === undefined ? incompleteRelease : await failedConclusion(failure);
    return options.rollsBack === false ? conclusion : { ...conclusion, ...(await rollBack(context, result, options)) };
  }
  const unchanged = result.preview.changes.flatMap(({ object, action }) => (action === "unchanged" ? object : []));
  // Unchanged workloads normally only have to be ready. The exception is a repeat of an interrupted deploy: it changes
  // nothing, but the interrupted release is still on trial, so its pods must stay ready for `minReadyDurationMs`.
  const minStableMs = (await isEarlierReleaseOnTrial(context, result)) ? minReadyDurationMs : 0;
  const unchangedWorkloadFailure = await awaitWorkloads(context, result, unchanged, { ...options, minStableMs });
  if (typeof unchangedWorkloadFailure === "string")
    return { outcome: "failed", message: unchangedWorkloadFailure, logLines: [] };
  if (unchangedWorkloadFailure === undefined) return { outcome: "deployed" };
  return {
    ...(await failedConclusion(unchangedWorkloadFailure)),
    noRollbackReason: `this deploy did not change ${unchangedWorkloadFailure.object.name}`,
  };
}

async function isEarlierReleaseOnTrial(context: DeployContext, { record, release }: ApplyResult): Promise<boolean> {
  if (record === undefined || release !== undefined) return false;
  const [current] = await withRetries(context, () => readAppliedReleases(context, record.id));
  return current !== undefined && isOnTrial(current);
}

/**
 * The result of waiting:
 * - a `RolloutIssue` if a workload failed;
 * - a message if another command changed the app in the meantime;
 * - undefined if all workloads are ready.
 */
type WaitResult = RolloutIssue | string | undefined;

/** Waits for the changed workloads. If a workload fails, marks the release as failed. */
async function awaitTrial(context: DeployContext, result: ApplyResult, timeoutMs: number): Promise<WaitResult> {
  const { trial, preview, record, release } = result;
  const workloads = trial?.workloads ?? watchedWorkloads([], preview.changes);
  if (workloads.length === 0) return undefined;
  const failure = await awaitWorkloads(context, result, workloads, { timeoutMs, minStableMs: minReadyDurationMs });
  if (typeof failure === "object" && record !== undefined && release !== undefined)
    await storeVerdict(context, record.id, release, failure).catch(ignoreForbiddenOrNotFound);
  return failure;
}

async function awaitWorkloads(
  context: DeployContext,
  result: ApplyResult,
  workloads: readonly ObjectRef[],
  { timeoutMs, minStableMs }: { readonly timeoutMs: number; readonly minStableMs: number },
): Promise<WaitResult> {
  const { api, clock, signal } = context;
  const serverNow = () => clock.now() + (result.trial?.clockOffsetMs ?? 0);
  const startedMs = serverNow();
  // If the apply failed, its duration counts towards the timeout. The apply may already have waited for a long time,
  // and the app may be down until it is rolled back.
  const deadlineMs = (!result.isOk && result.trial ? Date.parse(result.trial.startedAt) : startedMs) + timeoutMs;
  const reported = new Set<string>();
  for (let readySinceMs = startedMs; ; await sleep(clock, pollMs, signal)) {
    signal?.throwIfAborted();
    const live = await withRetries(context, () => readWorkloads(api, workloads, serverNow()));
    const interference = await withRetries(context, () => findInterference(context, result, workloads, live));
    if (interference !== undefined) return interference;
    const nowMs = serverNow();
    const issues = rolloutIssuesOf(live, rfc3339(startedMs), nowMs, { portsMustServe: true });
    const worstIssue = issues.find(({ isFailing }) => isFailing) ?? issues[0];
    if (worstIssue === undefined) {
      const hasCrashed = minStableMs > 0 && live.some(({ health }) => health && hasProblem(health.state));
      if (nowMs - readySinceMs >= (hasCrashed ? stableAfterCrashMs : minStableMs)) return undefined;
      continue;
    }
    if (worstIssue.isFailing) return worstIssue;
    if (nowMs >= deadlineMs)
      return { ...worstIssue, message: `not ready after ${humanDuration(timeoutMs)} (${worstIssue.message})` };
    readySinceMs = nowMs;
    const text = `waiting for ${failureText(worstIssue)}`;
    if (!reported.has(text)) await context.report({ type: "progress", text });
    reported.add(text);
  }
}

/**
 * Returns a message if another command has redeployed, stopped or removed the app. In that case, the pods no longer
 * show whether this deploy works.
 */
async function findInterference(
  context: DeployContext,
  { record, release, isOk }: ApplyResult,
  workloads: readonly ObjectRef[],
  live: readonly LiveWorkload[],
): Promise<string | undefined> {
  const [current] = record === undefined ? [] : await readAppliedReleases(context, record.id);
  if (release !== undefined && current !== undefined && current.number !== release)
    return `release ${current.number} has replaced release ${release} in the meantime`;
  // After a failed apply, a missing or stopped workload does not prove interference. The apply may never have created
  // or started it.
  if (!isOk) return undefined;
  // Stopping a workload records its images on the object, so a workload with recorded images is stopped.
  const isActive = (workload: ObjectRef) =>
    live.some(({ ref, object }) => keyOf(ref) === keyOf(workload) && stopRecordOf(object) === undefined);
  const inactive = workloads.find((one) => one.apiVersion === "apps/v1" && one.kind !== "ReplicaSet" && !isActive(one));
  return inactive && `${inactive.name} was stopped or removed in the meantime`;
}

async function withRetries<T>({ clock, signal }: DeployContext, read: () => Promise<T>): Promise<T> {
  const untilMs = clock.monotonicMs() + maxOutageMs;
  for (;;)
    try {
      return await read();
    } catch (error) {
      const isPermanent = error instanceof StatusError && error.code < 429;
      if (isPermanent || signal?.aborted || clock.monotonicMs() >= untilMs) throw error;
      await sleep(clock, 2 * pollMs, signal);
    }
}

async function rollBack(
  context: DeployContext,
  { trial, record, release, preview }: ApplyResult,
  { via, user, timeoutMs }: ConcludeOptions,
): Promise<RollbackResult> {
  if (trial === undefined || record === undefined) return { noRollbackReason: noFallback.obstacle };
  // Remove what the failed deploy added, and nothing else.
  const added = preview.changes.flatMap(({ object, action }) => (action === "create" ? keyOf(object) : []));
  const wasAddedByDeploy = (target: Target) => added.includes(keyOf(refOf(target)));
  const outcome = await rollBackTrial(context, {
    id: record.id,
    owner: record.owner,
    trial,
    origin: { via, user },
    belongsToTrial: ({ number }) => number === release,
    options: { prunes: true, scope: wasAddedByDeploy },
  });
  if ("obstacle" in outcome) return { noRollbackReason: outcome.obstacle };
  const failure = outcome.result.errors[0] ?? (await awaitTrial(context, outcome.result, timeoutMs));
  if (failure === undefined) return { rolledBackTo: outcome.release };
  const cause = typeof failure === "string" ? failure : failureText(failure);
  return { noRollbackReason: `release ${outcome.release} was applied again and failed too: ${cause}` };
}
