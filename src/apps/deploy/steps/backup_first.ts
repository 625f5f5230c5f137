/**
 * Has the server save an app's data before a deploy that may migrate it. See "Rolling back with data" in
 * apps/model/releases/DESIGN.md.
 */

import type { AnyObject } from "../../../client/rest/object.ts";
import { readLines } from "../../../client/rest/watch.ts";
import { abortAfter, sleep } from "../../../env/clock.ts";
import { describeError } from "../../../env/log.ts";
import { isNotFound } from "../../../kinds/meta/status_error.ts";
import { listAt } from "../../../lib/record.ts";
import { imageNamesOf } from "../../../wherry_api/deploy/exact_images.ts";
import { noteOf } from "../../../wherry_api/deploy/note.ts";
import { imageVolumeOf } from "../../../wherry_api/storage/image_volumes.ts";
import {
  type ReleaseBackupRequest,
  ReleaseBackupResult,
  releaseBackupLimitMs,
  releaseBackupsPath,
} from "../../../wherry_api/storage/release_backup_api.ts";
import type { ApprovedPlan } from "../../apply/apply.ts";
import type { DeployContext } from "../../model/api/context.ts";
import { deploymentIdOf } from "../../model/bundle.ts";
import type { Manifest } from "../../model/objects/manifest.ts";
import { writableVolumeKeys } from "../../model/objects/usage.ts";
import { containersOf, findByKindAndName, isKind, isTopLevelWorkload } from "../../model/objects/workloads.ts";
import { isInvitedUser } from "../../model/record/current_user.ts";
import { readAppliedReleases } from "../../model/releases/ledger.ts";
import { isInPlace } from "../../model/releases/release.ts";
import { undoCommandOf } from "../../model/releases/undo_command.ts";
import { hasData, keepsPaths } from "../../plan/facts/app_data.ts";
import { keepsDatabaseElsewhere } from "../../plan/facts/sql_databases.ts";

/** A shorter build would only have to wait for the first pass. */
const firstPassDelayMs = 5000;
/** The server ends the backup at its own limit. This one is for a server that has stopped answering. */
const answerLimitMs = releaseBackupLimitMs + 30_000;

function writesVolume({ observed }: ApprovedPlan, { object, name }: Manifest): boolean {
  const isOwnImageVolume = (claim: AnyObject) => imageVolumeOf({ metadata: claim.metadata ?? {} })?.service === name;
  return (
    writableVolumeKeys(object).length > 0 ||
    listAt(object, "spec", "volumeClaimTemplates").length > 0 ||
    observed.objects.some((one) => isKind(one, "PersistentVolumeClaim") && isOwnImageVolume(one.object))
  );
}

/** Many apps migrate their database when they start, whatever their update order is. */
function usesSqlDatabase({ inputs: { bundle } }: ApprovedPlan, { name }: Manifest): boolean {
  const objects = bundle.manifests.map(({ object }) => object);
  const services = bundle.services.map((one) => ({ ...one, updateOrder: undefined }));
  return bundle.project !== undefined && keepsDatabaseElsewhere({ objects, services }, name);
}

const reachesData = (plan: ApprovedPlan, workload: Manifest) =>
  writesVolume(plan, workload) || usesSqlDatabase(plan, workload);

function hasNewImage({ observed, inputs }: ApprovedPlan, { object, kind, namespace, name }: Manifest): boolean {
  const live = findByKindAndName(observed.objects, kind.kind, namespace, name)?.object;
  const hasMovedTag = containersOf(object).some((one) => inputs.bundle.withMovedTag?.includes(one.name));
  return hasMovedTag || imageNamesOf(object).some((image) => !imageNamesOf(live).includes(image));
}

const workloadsOf = ({ inputs, options }: ApprovedPlan) =>
  inputs.bundle.manifests.filter((one) => isTopLevelWorkload(one) && options.only?.(one) !== false);

/** Whether the plan runs a release command or a one-shot step, or gives a new image access to data. */
function mayMigrateData(plan: ApprovedPlan): boolean {
  // A deploy that only repeats a step with the same inputs has nothing new to undo.
  if (plan.changesNothing && !plan.preview.changes.some(({ rerun }) => rerun === "hostFiles")) return false;
  const runsJob = plan.preview.changes.some(
    ({ object, action, rerun }) =>
      object.kind === "Job" && (rerun !== undefined || ["create", "change", "replace"].includes(action)),
  );
  return (
    runsJob || workloadsOf(plan).some((one) => !isKind(one, "Job") && reachesData(plan, one) && hasNewImage(plan, one))
  );
}

/** Undefined if the app is new or has no data, or if the release has its backup already. */
function requestFor(plan: ApprovedPlan, isFirstPass: boolean): ReleaseBackupRequest | undefined {
  const { observed, options, inputs } = plan;
  const { namespace, project } = inputs.bundle;
  if (observed.record === undefined || options.release === undefined || options.release.backup !== undefined)
    return undefined;
  if (!hasData(observed, inputs.bundle) && !workloadsOf(plan).some((one) => writesVolume(plan, one))) return undefined;
  return {
    namespace,
    project,
    objects: observed.record.objects.map(({ kind, name }) => ({ kind, name })),
    isFirstPass,
  };
}

async function askServer({ api }: DeployContext, body: ReleaseBackupRequest, signal: AbortSignal) {
  for await (const line of readLines(await api.stream({ method: "POST", path: releaseBackupsPath, body }, signal)))
    if (line !== "") return ReleaseBackupResult.parse(JSON.parse(line));
  throw new Error("the connection to the server was lost");
}

/** Reads the data ahead while the images are built, until `signal` is aborted. Never throws. */
export async function readAhead(
  context: DeployContext,
  plan: ApprovedPlan,
  building: Promise<unknown>,
  signal: AbortSignal,
): Promise<void> {
  const request = requestFor(plan, true);
  // Which images are new is known only after the build.
  if (request === undefined || !workloadsOf(plan).some((one) => isKind(one, "Job") || writesVolume(plan, one))) return;
  const isBuilt = () => true;
  const hasEnded = await Promise.race([
    building.then(isBuilt, isBuilt),
    sleep(context.clock, firstPassDelayMs, signal),
  ]);
  if (!hasEnded && !signal.aborted) await askServer(context, request, signal).catch(() => undefined);
}

export interface BackedUpPlan {
  readonly plan: ApprovedPlan;
  /** The command that undoes the deploy with its data, if there is one. */
  readonly undoCommand?: string | undefined;
}

/** Returns the plan, with the backup in its release. If no backup can be taken, says so and returns it as it is. */
export async function backUpFirst(context: DeployContext, plan: ApprovedPlan): Promise<BackedUpPlan> {
  const { options, observed, inputs } = plan;
  const id = deploymentIdOf(inputs.bundle);
  const request = requestFor(plan, false);
  // An upgrade of PostgreSQL is undone with its old volume.
  if (id === undefined || request === undefined || plan.plan.upgrades?.length || !mayMigrateData(plan)) return { plan };
  // A release that was not applied completely, as after a failed migration, has left the one before it running.
  const current = (await readAppliedReleases(context, id)).find((one) => isInPlace(one) || one.failure !== undefined);
  if (current === undefined) return { plan };
  const { backup, problem, leftOut = [] } = await takeLastPass(context, id.name, request);
  if (problem !== undefined)
    await context.report(
      noteOf`NoBackupBeforeRelease: this deploy cannot be undone with its data, because its backup has failed: ${problem}`,
    );
  if (backup === undefined) return { plan };
  // A deploy that changes no object is no release, so only a restore can use its backup.
  const isRelease = !plan.changesNothing && current.outcome === "deployed";
  // The files that fill a volume are in no backup.
  const canUndo = isRelease && !plan.fills?.length && keepsPaths(observed, inputs.bundle);
  const undoCommand = canUndo ? undoCommandOf(id, backup) : undefined;
  const except = leftOut.length === 0 ? "" : `, except for the ${leftOut.join(" and the ")}`;
  const who = (await isInvitedUser(context.api)) ? "an administrator can run" : "run";
  const undo =
    undoCommand === undefined
      ? `, in the backup ${backup}`
      : `. To undo this deploy with its data, ${who}: ${undoCommand}`;
  await context.report({ type: "progress", text: `Saved the data of ${id.name}${except}${undo}` });
  const release = options.release && { ...options.release, backup, backupOf: current.number };
  return { plan: { ...plan, options: { ...options, release } }, undoCommand };
}

async function takeLastPass(
  context: DeployContext,
  name: string,
  request: ReleaseBackupRequest,
): Promise<ReleaseBackupResult> {
  const timeout = abortAfter(context.clock, answerLimitMs);
  const text = `Saving the data of ${name} before the deploy changes it`;
  const notice = context.clock.schedule(3000, () => void context.report({ type: "progress", text }));
  try {
    return await askServer(context, request, AbortSignal.any([timeout.signal, context.signal ?? timeout.signal]));
  } catch (error) {
    context.signal?.throwIfAborted();
    if (timeout.signal.aborted) return { problem: "the server did not answer in time" };
    // A server of 0.6.0 lacks the route.
    return { problem: isNotFound(error) ? "the server runs an earlier version of Wherry" : describeError(error) };
  } finally {
    timeout.cancel();
    notice.cancel();
  }
}
