/**
 * Implements `wherry undelete`: restores a deleted namespace, app, claim or host path from the trash, together with the
 * other data that the same pods used. Nothing changes until all checks pass, and every step is safe to repeat. While
 * data is replaced, a hold (an annotation on the volume) keeps pods from using it.
 */
import { markFormatInUse } from "../../../client/stored_formats.ts";
import { nodeOfVolume } from "../../../cluster/inventory/volume_items.ts";
import { namespaceKind } from "../../../kinds/core/namespace.ts";
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../../kinds/core/persistent_volume_claim.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { volumeAnnotations } from "../../../kinds/storage/volume_annotations.ts";
import { holdOf } from "../../../kinds/storage/volume_hold.ts";
import { isRecord } from "../../../lib/record.ts";
import { imageVolumeOf } from "../../../wherry_api/storage/image_volumes.ts";
import type { RestorableObject } from "../../backup/restored_objects.ts";
import { secondWriterProblem } from "../groups/second_writers.ts";
import { releaseGroup, takeGroupHold } from "../hold/group_hold.ts";
import { checkStoppable, type HoldRequest, stopGroupPods } from "../hold/hold.ts";
import { waitForReplacedVolumesOnStandbys } from "../replication/wait_for_round.ts";
import { releasePathHold } from "../restore/paths/path_hold.ts";
import { stagePath } from "../restore/paths/restore_path.ts";
import { describeHostAndPortConflicts, describeOwnershipChange } from "../restore/present_owners.ts";
import { inventoryInputOf } from "../restore/saved_inventory.ts";
import { createObjects } from "../trash/create_objects.ts";
import { packContents, removeDeletionRecord, saveDeletionRecord } from "../trash/deletion_records.ts";
import { hasWorkloads, undeleteCommand } from "../trash/deletions.ts";
import { type ReplacementInfo, replacedAnnotationOf, undeleteOperation } from "../trash/marks.ts";
import { purgeFromTrash } from "../trash/operations.ts";
import { isClaim, metadataOf, objectsToCreate } from "../trash/undeleted_objects.ts";
import { checkAppIsGone, removeLeftoverRecords, reportUndeletedApp } from "./undelete_app.ts";
import { checkPlan, describeUnrestorableItems, hasConflictingClaim } from "./undelete_checks.ts";
import {
  reportProgress,
  type UndeleteContext,
  type UndeleteRequest,
  undefinedIfNotFound,
  waitOrThrow,
} from "./undelete_context.ts";
import { undeleteFile } from "./undelete_file.ts";
import {
  NotInTrashError,
  type PlannedClaim,
  planUndelete,
  type UndeletePlan,
  type UndeleteSource,
} from "./undelete_plan.ts";
import {
  awaitBinding,
  removeCurrentClaims,
  restoreVolume,
  swapData,
  volumeNameOf,
  waitUntilVolumeUsable,
} from "./undelete_steps.ts";
import { markUndeletedTogether, reportIfUndeletedTogether } from "./undeleted_together.ts";

export type { UndeleteRequest };

/**
 * Runs the undelete, and returns whether everything was restored. If not, the deletion stays in `wherry undelete
 * --list`, so that the user can run the command again.
 */
export async function undelete(context: UndeleteContext, request: UndeleteRequest): Promise<boolean> {
  const { client } = context;
  if (request.kind === "file") return undeleteFile(context, request).then(() => true);
  await waitForPendingDeletion(context, request);
  const plan = await planUndelete(context, request).catch(async (error: unknown) => {
    if (error instanceof NotInTrashError && (await reportIfUndeletedTogether(context, request))) return undefined;
    throw error;
  });
  if (plan === undefined) return true;
  if (request.kind === "app") await checkAppIsGone(context, plan.sources[0]);
  if (hasWorkloads(request.kind) && !request.allowNewUsers) {
    const userConflict = await describeOwnershipChange(client, request.namespace, plan.sources[0].objects);
    if (userConflict !== undefined) throw new Error(`nothing was undeleted: ${userConflict}`);
  }
  const warnings = checkPlan(plan, request);
  const { sources, claims } = plan;
  if (hasWorkloads(request.kind) && !request.allowSecondWriter) await checkNoOtherWriter(context, sources[0]);
  const claimsWithData = claims.filter((each) => "volume" in each.plan);
  for (const each of claimsWithData) if (each.plan.action === "swap") await checkStoppable(client, volumeNameOf(each));
  for (const { deletion, deletedClaims } of sources.slice(1)) {
    const name = deletedClaims[0]?.claim.metadata.name ?? deletion.name;
    await context.warn(`${name} comes back too, because the same pods use it`);
  }
  for (const warning of warnings) await context.warn(`warning: ${warning}`);

  // A deletion without `recordSummary` has only data in the trash, and no record of its API objects yet.
  for (const source of sources)
    if (source.deletion.recordSummary === undefined) await saveResumeRecord(context, source);
  if (request.kind === "app") await removeLeftoverRecords(context, sources[0]);
  const areObjectsCreated = await executePlan(context, plan, request);
  for (const each of claimsWithData) await waitUntilVolumeUsable(context, each, plan.trash.retentionMsByNode);
  // Wait until the new data of each replicated volume has been copied from its primary node (`holder`) to its standby.
  const swappedVolumes = claimsWithData.flatMap(({ plan }) =>
    plan.action === "swap" ? { volumeName: plan.volume.metadata.name, holder: nodeOfVolume(plan.volume) } : [],
  );
  for (const warning of await waitForReplacedVolumesOnStandbys(context, undeleteOperation, swappedVolumes))
    await context.warn(warning);
  if (hasWorkloads(request.kind))
    for (const line of await describeHostAndPortConflicts(client, request.namespace))
      await context.warn(`warning: ${line}`);

  const problems = describeUnrestorableItems(plan);
  for (const problem of problems) await context.warn(`error: ${problem}`);
  if (await hasPendingClaim(context, claims))
    await context.warn(
      `A claim without its data stays Pending, and its pods wait. Run this command again if the data becomes available. To start with an empty volume instead, delete the claim (wherry delete pvc NAME -n ${request.namespace}) and create it again`,
    );
  if (!areObjectsCreated || problems.length > 0) return false;
  await markUndeletedTogether(context, claimsWithData, request);
  for (const { deletion, isEntireDeletion } of sources.toReversed())
    if (isEntireDeletion) await removeDeletionRecord(client, deletion.id);
  if (request.kind === "app") await reportUndeletedApp(context, sources[0]);
  return true;
}

/**
 * Whether any claim whose data was not recovered is now Pending. This needs a lookup, because such a claim may instead
 * be bound to other data, or may not exist.
 */
async function hasPendingClaim({ client }: UndeleteContext, claims: readonly PlannedClaim[]): Promise<boolean> {
  for (const { claim, plan } of claims) {
    if ("volume" in plan) continue;
    const { namespace = "", name } = claim.metadata;
    const current = await undefinedIfNotFound(client.get(persistentVolumeClaimKind, { namespace, name }));
    if (current?.status.phase === "Pending") return true;
  }
  return false;
}

/** Throws if a re-created workload would write to data that another workload now uses. */
async function checkNoOtherWriter({ client }: UndeleteContext, { deletion, objects }: UndeleteSource): Promise<void> {
  const problem = await secondWriterProblem(client, {
    namespace: deletion.namespace,
    savedObjects: inventoryInputOf(objects),
    // Whether the other workload already shared the data before the deletion. The trash does not record what other
    // namespaces mounted, so any workload that is older than the deletion is assumed to have shared the data.
    wasAlreadyWriting({ workload: { namespace, name, pod } }, live) {
      const { deployments = [], statefulSets = [], daemonSets = [], cronJobs = [] } = live;
      const owners = [...deployments, ...statefulSets, ...daemonSets, ...cronJobs].filter(
        ({ metadata }) =>
          metadata.namespace === namespace && metadata.name === name.replace(/^pod\/(.*)-\d+$|^\w+\//, "$1"),
      );
      return [...owners, ...(pod ? [pod] : [])].some(
        ({ metadata }) => Date.parse(metadata.creationTimestamp ?? "") < deletion.deletedAtMs,
      );
    },
  });
  if (problem !== undefined) throw new Error(`nothing was undeleted: ${problem}`);
}

/** Restores the data and re-creates the API objects. Returns whether all objects were created. */
async function executePlan(context: UndeleteContext, plan: UndeletePlan, request: UndeleteRequest): Promise<boolean> {
  const { sources, claims } = plan;
  const [{ deletion }] = sources;
  const claimsWithData = claims.filter((each) => "volume" in each.plan);
  const claimsToSwap = claimsWithData.filter(
    (each) => each.plan.action === "swap" && (each.plan.entry || holdOf(each.plan.volume)),
  );
  const conflictingClaims = claimsWithData.filter(hasConflictingClaim);
  const { replace, partial, allowMixed, allowSecondWriter, allowNewUsers } = request;
  const flags = [
    replace && " --replace",
    partial && " --partial",
    allowMixed && " --allow-mixed",
    allowSecondWriter && " --allow-second-writer",
    allowNewUsers && " --allow-new-users",
  ].filter(Boolean);
  const finishCommand = undeleteCommand({ ...deletion, kind: request.kind, name: request.name }) + flags.join("");
  const holdFor = ({ key, claim, plan, deletion: { id } }: PlannedClaim): HoldRequest => ({
    operation: undeleteOperation,
    reason: "its data is coming back from the trash",
    finish: finishCommand,
    data: {
      requested: deletion.id,
      deletion: id,
      claim: claim.metadata.name,
      ...(plan.action === "swap" && { key, swap: "true" }),
    },
  });
  const group = `undelete-${sources.map((source) => source.deletion.id).sort()[0]}`;
  const requestedName = sources.length > 1 || claims.length > 1 ? request.name : undefined;
  const replacementInfoFor = (source: Pick<UndeleteSource, "deletion">): ReplacementInfo => ({
    group,
    replacement: {
      timeMs: source.deletion.deletedAtMs,
      // If several claims are undeleted together, `along` names the one that the user asked for.
      along: hasWorkloads(request.kind) ? undefined : requestedName,
    },
  });
  const report = (line: string) => void reportProgress(context, line);
  const paths = await stagePaths(context, sources, finishCommand, replacementInfoFor);
  // If existing data is replaced, hold all volumes, so that no pod starts on a mix of replaced and unreplaced data.
  const mustHold =
    claimsWithData.length + paths.length > 1 && claimsToSwap.length + conflictingClaims.length + paths.length > 0;
  // `markFormatInUse` records that the cluster uses holds, and throws if a node is too old to support them.
  if (mustHold) await markFormatInUse(context.client, "volume-holds");

  const swapHolds = claimsToSwap.map((each) => ({
    volumeName: volumeNameOf(each),
    nodeName: each.currentVolume && nodeOfVolume(each.currentVolume),
    request: holdFor(each),
  }));
  await takeGroupHold(context, swapHolds);
  for (const { staged } of paths) await staged?.takeHold();
  // Restore volumes first and workloads last, so that no claim is ever provisioned with an empty volume.
  for (const each of claimsWithData) await restoreVolume(context, each, mustHold ? holdFor(each) : undefined);
  if (swapHolds.length > 0) await stopGroupPods(context, swapHolds, { report });
  for (const { staged } of paths) await staged?.stopPods();
  await removeCurrentClaims(context, conflictingClaims, replacementInfoFor);
  for (const each of claimsToSwap) await swapData(context, each, replacementInfoFor(each));
  for (const { staged, nodeName, id, path } of paths) {
    await staged?.commit();
    // Purge the trash entry. It is redundant now, because its files are hard links to the restored files.
    await context.nodeRpc.call(nodeName, purgeFromTrash, { id });
    await context.print(`${path} on node ${nodeName} has its old data`);
  }

  const objects = sources.flatMap((source) => source.objects);
  // An app's owner gets one sentence at the end, in place of a line for each object.
  const reporting = request.kind === "app" ? { ...context, print: async () => {} } : context;
  const areObjectsCreated = await createObjects(reporting, prepareObjects(objects, claims), objects);
  for (const each of claimsWithData) await awaitBinding(reporting, each);
  const hasUndeleteHold = (each: PlannedClaim) =>
    (mustHold && each.plan.action === "recover") ||
    claimsToSwap.includes(each) ||
    (each.plan.action === "rebind" &&
      (holdOf(each.plan.volume)?.operation ?? (mustHold && undeleteOperation)) === undeleteOperation);
  await releaseGroup(context, claimsWithData.filter(hasUndeleteHold).map(volumeNameOf), undeleteOperation);
  for (const target of paths) await releasePathHold(context, target);
  return areObjectsCreated;
}

/**
 * Prepares the old data of each host path in a temporary directory, deepest path first. `staged` is undefined if an
 * interrupted undelete has already restored the path.
 */
async function stagePaths(
  context: UndeleteContext,
  sources: readonly UndeleteSource[],
  finishCommand: string,
  replacementInfoFor: (source: UndeleteSource) => ReplacementInfo,
) {
  const paths = sources.filter(({ deletion }) => deletion.kind === "path");
  const targets = [];
  for (const source of paths.sort((a, b) => b.deletion.name.length - a.deletion.name.length)) {
    const { id, namespace, name: path, entries, recordSummary } = source.deletion;
    const [entry] = entries;
    const nodeName = entry?.nodeName ?? recordSummary?.nodeName ?? "";
    const { id: itemId = "", excludes, keep } = entry?.hostPath ?? {};
    const request = {
      nodeName,
      path,
      namespace,
      itemId,
      excludes,
      keep,
      trashId: id,
      finishCommand,
      ...replacementInfoFor(source),
    };
    targets.push({ nodeName, path, id, staged: entry && (await stagePath(context, request, {})) });
  }
  return targets;
}

async function waitForPendingDeletion(
  context: UndeleteContext,
  { kind, namespace, name }: UndeleteRequest,
): Promise<void> {
  const { client } = context;
  if (kind === "path") return;
  await waitOrThrow(context, async () => {
    const namespaceObject = await undefinedIfNotFound(client.get(namespaceKind, { name: namespace }));
    if (namespaceObject?.metadata.deletionTimestamp !== undefined)
      return `the namespace ${namespace} is still being deleted`;
    if (hasWorkloads(kind)) return undefined;
    if (namespaceObject === undefined)
      throw new Error(
        `the namespace ${namespace} does not exist. Create it, or bring it back with: wherry undelete namespace ${namespace}`,
      );
    const claim = await undefinedIfNotFound(client.get(persistentVolumeClaimKind, { namespace, name }));
    if (claim?.metadata.deletionTimestamp === undefined) return undefined;
    // Do not wait if an earlier, interrupted undelete deleted this claim in order to replace it. That deletion cannot
    // finish until the current undelete stops the claim's pods.
    const { volumeName } = claim.spec;
    const volume = volumeName
      ? await undefinedIfNotFound(client.get(persistentVolumeKind, { name: volumeName }))
      : undefined;
    if (volume !== undefined && replacedAnnotationOf(volume) !== undefined) return undefined;
    return `the claim ${name} is still being deleted, which finishes when you delete the pods that use it`;
  });
}

/**
 * Saves a record of the deletion, so that an interrupted undelete can be resumed. Without the record, the deletion
 * would no longer be listed once its data has left the trash.
 */
function saveResumeRecord(
  { client }: UndeleteContext,
  { deletion, objects, deletedClaims }: UndeleteSource,
): Promise<void> {
  const { id, namespace, name, deletedAtMs, expiresAtMs, group, entries } = deletion;
  const kind: "path" | "pvc" = deletion.kind === "path" ? "path" : "pvc";
  const claims = deletedClaims.map(({ claim, key }) => ({ name, uid: key, volumeName: claim.spec.volumeName ?? "" }));
  const times = { deletedAtMs, retentionMs: expiresAtMs - deletedAtMs };
  const summary = { id, kind, namespace, name, ...times, objectCount: objects.length, claims, omitted: [] };
  const volumes = deletedClaims.map(({ oldVolume }) => ({ ...oldVolume }));
  const packedContents = packContents({ objects: [...objects], volumes });
  return saveDeletionRecord(client, { ...summary, group, nodeName: entries[0]?.nodeName }, packedContents).catch(
    (error: unknown) => {
      // Continue the undelete even if a quota or an admission policy rejects the record.
      if (!(error instanceof StatusError && error.code < 500)) throw error;
    },
  );
}

function prepareObjects(objects: readonly RestorableObject[], claims: readonly PlannedClaim[]): RestorableObject[] {
  return objectsToCreate(objects).flatMap((each) => {
    const name = isClaim(each) ? metadataOf(each.object).name : undefined;
    const plannedClaim = claims.find(({ claim }) => claim.metadata.name === name);
    if (plannedClaim === undefined) return [each];
    // Do not create the claim for an image's VOLUME path if its data is missing. The node creates it when needed.
    const isLeftToNode = "why" in plannedClaim.plan && imageVolumeOf(plannedClaim.claim) !== undefined;
    return isLeftToNode || plannedClaim.plan.action === "swap" ? [] : [withVolume(each, plannedClaim)];
  });
}

/**
 * Sets the claim's volumeName, so that the claim stays Pending if its volume is missing. Otherwise the claim would get
 * a new, empty volume.
 */
function withVolume({ plural, object }: RestorableObject, plannedClaim: PlannedClaim): RestorableObject {
  const { boundByController } = volumeAnnotations;
  const metadata = metadataOf(object);
  const boundByControllerValue = plannedClaim.claim.metadata.annotations?.[boundByController];
  const annotations = {
    ...metadata.annotations,
    ...(boundByControllerValue === undefined ? {} : { [boundByController]: boundByControllerValue }),
  };
  const spec = { ...(isRecord(object.spec) ? object.spec : {}), volumeName: volumeNameOf(plannedClaim) };
  return { plural, object: { ...object, metadata: { ...metadata, annotations }, spec } };
}
