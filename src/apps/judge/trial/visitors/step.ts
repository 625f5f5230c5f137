/** The part of a trial's step that judges the visitors' requests. See "Visitors" in ../DESIGN.md. */
import type { RestClient } from "../../../../client/rest/api_connection.ts";
import { readPathAnswers } from "../../../../client/rest/checks.ts";
import type { PathName } from "../../../../wherry_api/networking/path_answers.ts";
import type { ObjectRef } from "../../../model/objects/manifest.ts";
import type { DeploymentId } from "../../../model/record/record.ts";
import { ignoreForbiddenOrNotFound } from "../../../model/record/store.ts";
import { updateReleases } from "../../../model/releases/ledger.ts";
import { maxFailureLength, type Release, releaseWithOpenPath } from "../../../model/releases/release.ts";
import type { FailedPath, VisitorRecord } from "../../../model/releases/visitors.ts";
import {
  type AppState,
  blamedWorkload,
  changesNoService,
  countedFromMs,
  earlierSwitchTimes,
  isSettled,
  judgedWorkloads,
  routedWorkloads,
  switchTimeMs,
} from "./app_state.ts";
import { failureSince, hasAnsweredAgain, hasWorkedBefore, type Period, stateSince } from "./paths.ts";

export interface VisitorStep extends AppState {
  readonly api: RestClient;
  readonly id: DeploymentId;
  /** The release on trial, and then the applied ones before it. */
  readonly releases: readonly [Release, ...Release[]];
  /** True if the trial has found no other issue. */
  readonly isServing: boolean;
}

export interface VisitorVerdict {
  readonly failure?: { readonly object: ObjectRef; readonly message: string } | undefined;
  /** True if a path fails, but answers have not counted for long enough to decide. */
  readonly isUndecided?: boolean;
  readonly warning?: string;
}

const minCountedMs = 30_000;

export const outsideCauseText = "The path still fails after the rollback, so the release was probably not the cause";

const failureText = ({ pattern, requests, failures }: Omit<FailedPath, "atMs">) =>
  `${failures} of ${requests} requests for ${pattern} got status 500, although that path worked before`;

export async function judgeVisitors(step: VisitorStep): Promise<VisitorVerdict> {
  const [release, previous] = step.releases;
  const routed = routedWorkloads(step);
  const earlier = release.visitors === undefined && release.restores === undefined && previous?.visitors?.failedPath;
  const isInherited = earlier && changesNoService(release);
  const failedPath = isInherited ? { ...earlier, isInherited } : release.visitors?.failedPath;
  if (failedPath !== undefined) return awaitRecovery(step, failedPath);
  await noteRepair(step);
  // A first release has nothing to be compared with.
  if (previous === undefined || routed.size === 0) return {};
  const { switchedAtMs, settledAtMs } = await recordTimes(step);
  if (settledAtMs === undefined) return {};
  const fromMs = countedFromMs(step, settledAtMs);
  if (release.isAutomatic) await lookAfterRollback(step, fromMs);
  // An automatic rollback answers only for the release whose trial it resumes.
  const own = release.isAutomatic || switchedAtMs === undefined ? [] : [switchedAtMs];
  const switchTimes = [...own, ...earlierSwitchTimes(step.releases)];
  return switchTimes.length > 0 ? findFailure(step, switchTimes, fromMs) : {};
}

/** Ends the warning about a path that failed a previous release. */
async function noteRepair(step: VisitorStep): Promise<void> {
  const open = releaseWithOpenPath(step.releases)?.visitors?.failedPath;
  if (open !== undefined && hasAnsweredAgain((await readPath(step, open)).counts, open.atMs))
    await store(step, { hasRepairedPath: true });
}

/** A step that counts no crashes cannot see whether a database listens, and may run by a client's clock. */
async function recordTimes(step: VisitorStep): Promise<VisitorRecord> {
  const [release, previous] = step.releases;
  const stored = release.visitors ?? {};
  if (!step.isServing || !isSettled(step)) {
    if (stored.settledAtMs !== undefined) await store(step, { settledAtMs: undefined });
    return {};
  }
  if (stored.settledAtMs !== undefined || step.crashes === undefined) return stored;
  const times = { switchedAtMs: stored.switchedAtMs ?? switchTimeMs(step, release, previous), settledAtMs: step.nowMs };
  await store(step, times);
  return times;
}

async function findFailure(step: VisitorStep, switchTimes: readonly number[], fromMs: number): Promise<VisitorVerdict> {
  const judged = judgedWorkloads(step);
  if (judged.size === 0) return {};
  const isEarly = step.nowMs - fromMs < minCountedMs;
  const failingSinceMs = isEarly ? Math.max(...switchTimes) : fromMs;
  const { items, isComplete } = await readPathAnswers(step.api, step.id.namespace, { failingSinceMs });
  const skipped = withdrawnPeriods(step.releases);
  // The path that failed the previous release worked before that one, so an attempted fix must repair it.
  const open = step.releases[0].isAutomatic ? undefined : step.releases[1]?.visitors?.failedPath;
  const isOpen = ({ service, pattern }: PathName) => service === open?.service && pattern === open.pattern;
  const suspects = items.filter(
    (one) =>
      judged.has(one.service) && (isOpen(one) || switchTimes.some((ms) => hasWorkedBefore(one.counts, ms, skipped))),
  );
  const [worst] = suspects
    .flatMap(({ counts, ...name }) => {
      const failure = failureSince(counts, fromMs);
      return failure === undefined ? [] : { ...name, ...failure };
    })
    .sort((a, b) => Number(isGroup(a)) - Number(isGroup(b)) || b.failures - a.failures);
  if (worst === undefined) return { isUndecided: isEarly && suspects.length > 0 };
  if (!isComplete)
    return { warning: `${failureText(worst)}. That does not fail the release, because a server gave no counts` };
  const failedPath = { ...worst, atMs: step.nowMs };
  await store(step, { failedPath });
  return failing(step, failedPath);
}

const isGroup = ({ pattern }: PathName) => /\/\*(\.\w+)?$/.test(pattern);

/** The times during which a withdrawn release caused errors. Those say nothing about its fallback. */
function withdrawnPeriods(releases: readonly Release[]): Period[] {
  return releases.flatMap(({ visitors }, index) => {
    const rollback = releases[index - 1];
    if (visitors?.failedPath === undefined || rollback?.restores === undefined) return [];
    if (visitors.failedPath.afterRollback === "fails") return [];
    const toMs = rollback.visitors?.settledAtMs ?? visitors.failedPath.atMs;
    const switchedAtMs = visitors.switchedAtMs ?? visitors.failedPath.atMs;
    return { fromMs: Math.min(switchedAtMs, ...earlierSwitchTimes(releases.slice(index))), toMs };
  });
}

async function awaitRecovery(step: VisitorStep, failedPath: FailedPath): Promise<VisitorVerdict> {
  const { counts } = await readPath(step, failedPath);
  if (hasAnsweredAgain(counts, failedPath.atMs)) {
    await store(step, { failedPath: undefined, hasRepairedPath: true, settledAtMs: step.nowMs });
    return {};
  }
  const [release, previous] = step.releases;
  if (release.visitors === undefined)
    await store(step, { ...previous?.visitors, hasRepairedPath: undefined, failedPath });
  return failing(step, failedPath);
}

function failing(step: VisitorStep, failedPath: FailedPath): VisitorVerdict {
  const object = blamedWorkload(step, failedPath.service);
  return { failure: object && { object, message: failureText(failedPath) } };
}

/** The answers after an automatic rollback show whether the withdrawn release was the cause of the errors. */
async function lookAfterRollback(step: VisitorStep, fromMs: number): Promise<void> {
  const [, withdrawn] = step.releases;
  const failedPath = withdrawn?.visitors?.failedPath;
  if (withdrawn === undefined || failedPath === undefined || failedPath.afterRollback !== undefined) return;
  const { counts, isComplete } = await readPath(step, failedPath);
  const afterRollback = isComplete ? stateSince(counts, fromMs) : undefined;
  if (afterRollback === undefined) return;
  const note = afterRollback === "fails" ? `. ${outsideCauseText}` : "";
  const failure = withdrawn.failure && withdrawn.failure.slice(0, maxFailureLength - note.length) + note;
  await change(step, withdrawn.number, (one) => ({
    ...one,
    failure,
    visitors: { ...one.visitors, failedPath: { ...failedPath, afterRollback } },
  }));
}

async function readPath({ api, id }: VisitorStep, { service, pattern }: PathName) {
  const { items, isComplete } = await readPathAnswers(api, id.namespace, { service, pattern });
  return { counts: items[0]?.counts ?? [], isComplete };
}

/** It keeps the other fields as they are stored now, because the leader takes steps too. */
const store = (step: VisitorStep, fields: VisitorRecord) =>
  change(step, step.releases[0].number, (one) => ({ ...one, visitors: { ...one.visitors, ...fields } }));

async function change({ api, id }: VisitorStep, number: number, edit: (release: Release) => Release): Promise<void> {
  await updateReleases(api, id, (all) => all.map((one) => (one.number === number ? edit(one) : one))).catch(
    ignoreForbiddenOrNotFound,
  );
}
