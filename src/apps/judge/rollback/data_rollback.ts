/** `wherry rollback --with-data`. See "Rolling back with data" in apps/model/releases/DESIGN.md. */

import { resourcePath } from "../../../client/rest/api_connection.ts";
import { findObject } from "../../../client/rest/object.ts";
import { appCommand } from "../../../health/diagnosis/command_text.ts";
import { listAt } from "../../../lib/record.ts";
import { type ApplyResult, requireApproved } from "../../apply/apply.ts";
import { awaitPasswords } from "../../apply/databases/await_passwords.ts";
import { endPauses } from "../../apply/databases/pause.ts";
import { deleteAndWait } from "../../apply/workloads/deletion.ts";
import { stopHolderIdentity, withLock } from "../../apply/workloads/lock.ts";
import { pullImages } from "../../apply/workloads/pull.ts";
import { patchWorkload, stopWorkload } from "../../apply/workloads/run_steps.ts";
import { observe } from "../../check/observe/observe.ts";
import { checkBundle } from "../../check/preview.ts";
import { type DeployContext, DeployError, HazardError } from "../../model/api/context.ts";
import { type Hazard, hazardText } from "../../model/objects/hazard.ts";
import { isFinished, isStopped, resumeChangeFor, startPatch, stopPatch } from "../../model/objects/stopped.ts";
import { isOwnedBy, podTemplateOf } from "../../model/objects/usage.ts";
import { isKind } from "../../model/objects/workloads.ts";
import { findFork } from "../../model/record/find_fork.ts";
import { readMarks, updateMarks } from "../../model/record/marks.ts";
import { isMemberOf } from "../../model/record/membership.ts";
import type { DeploymentId } from "../../model/record/record.ts";
import { readReleases } from "../../model/releases/ledger.ts";
import { listWorkloads } from "../../model/releases/pods.ts";
import { appliedReleases, type Release } from "../../model/releases/release.ts";
import { backupTimeOf } from "../../model/releases/undo_command.ts";
import { planDeploy } from "../../plan/deploy.ts";
import { recordPodStates } from "../trial/before_stop.ts";
import { chooseDataRollback, type DataChoice } from "./data_choice.ts";
import { defaultTrialTimeoutMs } from "./follow_trial.ts";
import {
  type ManualRollback,
  type ManualRollbackRequest,
  pauseSource,
  planManualRollback,
  type RunOptions,
  runManualRollback,
} from "./manual_rollback.ts";
import { codeMountsOf, hostPathsOf } from "./mounted_code.ts";
import { changedServerFileNotes } from "./server_files.ts";

export interface DataRollback extends ManualRollback {
  /** It was taken while the release ran. */
  readonly backup: string;
  /** True if an interrupted run has restored the data already. */
  readonly hasData: boolean;
  /** The paths of the mounted code, which are never replaced. */
  readonly codePaths: readonly string[];
  /** Set if newer code may run on the restored data. */
  readonly hazard: Hazard | undefined;
  /** The release that has written the data that is replaced, unless it is the restored one. */
  readonly newerRelease: number | undefined;
}

export type DataRollbackRequest = ManualRollbackRequest & Pick<DataChoice, "undo">;

/** Nothing of the newer release may remain, so its other services are removed and its Jobs replaced. */
export async function planDataRollback(context: DeployContext, request: DataRollbackRequest): Promise<DataRollback> {
  const { id } = request.record;
  if ((await findFork(context.api, id.namespace)) !== undefined)
    throw new DeployError(
      `nothing was changed, because ${id.namespace} is a fork, which has no backups and cannot roll back with its data. Omit --with-data, or fork the original again`,
    );
  const { dataRollback: unfinished } = await readMarks(context.api, id);
  const releases = await readReleases(context.api, id);
  const resumes = request.undo === undefined && (request.number ?? unfinished?.release) === unfinished?.release;
  const choice =
    resumes && unfinished !== undefined
      ? { number: unfinished.release, undo: unfinished.backup && backupTimeOf(unfinished.backup) }
      : request;
  const { number, backup } = chooseDataRollback(releases, id, choice);
  const choices = { number, runsJobs: true, prunes: true, replacesData: true };
  const plan = await planManualRollback(context, { ...request, ...choices });
  const { bundle, options } = plan.rollback;
  if (planDeploy(await observe(context.api, bundle, options), bundle, options).keepsDatabase)
    throw new DeployError(
      `nothing was changed, because PostgreSQL has been upgraded since release ${number}. To go back, restore the app in place with "wherry restore --at" and a time before the upgrade, and then run: ${appCommand("rollback", id, number)}`,
    );
  const hasData =
    unfinished?.hasData === true && unfinished.release === number && (unfinished.backup ?? backup) === backup;
  const hazard = hasData ? undefined : await mountedCodeHazard(plan, request);
  if (hazard !== undefined && !request.allow?.includes(hazard.id) && !(await context.confirm?.([hazard])))
    throw new HazardError(`nothing was changed, because ${hazardText(hazard)}`, [hazard]);
  const isOther = (one: Release) => (one.restores ?? one.number) !== number;
  const lastWriter = appliedReleases(releases).find((one) => isOther(one) || (one.withData && !hasData));
  const newerRelease = lastWriter && isOther(lastWriter) ? lastWriter.number : undefined;
  return { ...plan, backup, hasData, hazard, newerRelease, codePaths: hostPathsOf(codeMountsOf(plan.rollback)) };
}

/** A mount with a digest counts only if it has changed. */
async function mountedCodeHazard(
  { rollback }: ManualRollback,
  { record, directories }: ManualRollbackRequest,
): Promise<Hazard | undefined> {
  const { content, release } = rollback;
  const code = codeMountsOf(rollback);
  const mayBeNewer = code.filter(({ digest }) => digest === undefined);
  for (const service of content.services)
    for (const mount of service.mounts.filter((one) => !one.isWritable || code.includes(one))) {
      const only = { objects: [], services: [{ ...service, mounts: [mount] }] };
      const notes = await changedServerFileNotes(only, release.number, { record, workloads: [], directories });
      if (notes.length > 0) mayBeNewer.push(mount);
    }
  if (mayBeNewer.length === 0) return undefined;
  return {
    id: "data:mounted-code",
    kind: "data",
    message: `${record.id.name} mounts code or configuration from ${hostPathsOf(mayBeNewer).join(", ")}, where nothing is rolled back. Newer code there would run on the restored data, and may migrate it again`,
    remedy: `First put back the files of release ${release.number}, for example with git checkout`,
  };
}

/** Puts the data beside the volumes, calls `stopApp`, and then replaces theirs. */
export type RestoreData = (stopApp: () => Promise<void>) => Promise<void>;

/** `restore` is undefined if the plan `hasData`. */
export async function runDataRollback(
  context: DeployContext,
  plan: DataRollback,
  restore: RestoreData | undefined,
  options: RunOptions,
): Promise<ApplyResult> {
  const { rollback, source, backup } = plan;
  const { id, bundle } = rollback;
  const release = rollback.release.number;
  const checked = await checkBundle(context, bundle, { ...plan.options, ...rollback.options });
  const { plan: planned, observed } = requireApproved(checked, undefined);
  // An old release's image may be gone, and the app must then keep running on its data.
  for (const step of planned.steps) if (step.type === "pull") await pullImages(context, step.manifest, observed);
  const hint = `${id.name} is stopped until its rollback has finished. To finish it, run: ${appCommand("rollback", id, release, "--with-data")}`;
  let isUnfinished = restore === undefined;
  const stopListening = context.onInterrupt?.(() => (isUnfinished ? [hint] : []));
  try {
    await withLock({ ...context, holder: stopHolderIdentity }, id, async (locked) => {
      await endPauses(locked, id);
      await restore?.(async () => {
        if (source !== undefined) await pauseSource(locked, source);
        await updateMarks(locked.api, id, { dataRollback: { release, backup, hasData: false } });
        isUnfinished = true;
        await stopApp(locked, id);
      });
      await updateMarks(locked.api, id, { dataRollback: { release, backup, hasData: true } });
    });
    const finishDataRollback = async () => {
      await startWorkloads(context, plan);
      await updateMarks(context.api, id, { dataRollback: undefined });
      isUnfinished = false;
    };
    const origin = { ...options.origin, withData: true };
    const runOptions = { ...options, origin, finishDataRollback };
    const result = await runManualRollback(context, { ...plan, source: undefined }, runOptions);
    const { timeoutMs = defaultTrialTimeoutMs } = options;
    const [problem] = result.isOk && timeoutMs > 0 ? await awaitPasswords(context, id.namespace, timeoutMs) : [];
    if (problem !== undefined) throw new DeployError(`the data is restored, but ${problem}`);
    return result;
  } finally {
    stopListening?.();
    if (isUnfinished) await context.report({ type: "note", code: "RollbackUnfinished", text: hint });
  }
}

/** Stops the services without volumes too, because they reach the data through the others. */
async function stopApp(context: DeployContext, id: DeploymentId): Promise<void> {
  await context.report({ type: "progress", text: `stopping ${id.name}` });
  await recordPodStates(context, id);
  const list = async () => (await listWorkloads(context.api, id.namespace)).objects;
  const own = (await list()).filter(
    (one) => isMemberOf(id, one) && listAt(one.object, "metadata", "ownerReferences").length === 0,
  );
  const schedules = own.filter((one) => isKind(one, "CronJob"));
  for (const one of schedules) await patchWorkload(context, one, stopPatch(one.object));
  const runs = (await list()).filter(
    (one) => isKind(one, "Job") && schedules.some(({ object }) => isOwnedBy(one.object, object)),
  );
  await Promise.all(
    [...own.filter((one) => !schedules.includes(one)), ...runs].map(async (target) => {
      if (!isKind(target, "Job", "Pod")) await stopWorkload(context, { type: "stop", target, images: [] }, undefined);
      else if (!isFinished(target.object)) await deleteAndWait(context, target);
    }),
  );
}

/** An apply resumes only Compose services. */
async function startWorkloads(context: DeployContext, { rollback }: DataRollback): Promise<void> {
  for (const one of rollback.bundle.project === undefined ? rollback.bundle.manifests : []) {
    if (podTemplateOf(one.object) === undefined || isStopped(one.object)) continue;
    const live = await findObject(context.api, resourcePath(one.kind, one.namespace, one.name));
    await patchWorkload(context, one, live && (startPatch(live) ?? resumeChangeFor(live)?.patch));
  }
}
