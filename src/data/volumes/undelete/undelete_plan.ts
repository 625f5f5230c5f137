/**
 * Works out what `wherry undelete` has to restore from the trash, and how. It reads the cluster but changes nothing.
 */

import { volumeOfClaim } from "../../../cluster/inventory/volume_items.ts";
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { replicaRecordOf } from "../../../kinds/storage/replicated.ts";
import { holdOf } from "../../../kinds/storage/volume_hold.ts";
import { humanDuration } from "../../../lib/duration.ts";
import type { RestorableObject } from "../../backup/restored_objects.ts";
import { readInventoryInput } from "../groups/read_inventory.ts";
import { readCopyStatusByNode } from "../replication/copy_status.ts";
import { parseCopyName } from "../replication/snapshot_names.ts";
import {
  type ClaimDataPlan,
  type ClaimState,
  claimFor,
  type DeletedClaim,
  type FallbackCopy,
  planClaimData,
  type Volume,
} from "../trash/claim_plan.ts";
import { readDeletionRecord } from "../trash/deletion_records.ts";
import {
  type Deletion,
  hasWorkloads,
  listDeletions,
  oneEntryPerVolume,
  type TrashContents,
  undeleteCommand,
} from "../trash/deletions.ts";
import {
  type GroupPlan,
  type NamespaceState,
  namespaceStateOf,
  pairWithCurrentClaims,
  planGroup,
} from "../trash/group_plan.ts";
import { dataKeyOf, replacementInfoOf } from "../trash/keep.ts";
import { undeleteOperation } from "../trash/marks.ts";
import { claimsIn, isClaim, metadataOf } from "../trash/undeleted_objects.ts";
import { type UndeleteContext, type UndeleteRequest, waitWhile } from "./undelete_context.ts";

export type PlannedClaim = ClaimState & { readonly plan: ClaimDataPlan };

/**
 * One thing to restore from the trash. It is either everything that one deletion removed (a namespace, a claim or a
 * path), or a single claim from a deleted namespace.
 */
export interface UndeleteSource {
  readonly deletion: Deletion;
  readonly isEntireDeletion: boolean;
  readonly objects: readonly RestorableObject[];
  /** The claims to restore. */
  readonly deletedClaims: readonly DeletedClaim[];
}

export interface UndeletePlan extends Omit<GroupPlan, "additionalClaims"> {
  /**
   * The first source is what the user asked to undelete. The other sources are restored with it, for example because
   * the same pods used their data.
   */
  readonly sources: readonly [UndeleteSource, ...UndeleteSource[]];
  readonly claims: readonly PlannedClaim[];
  readonly trash: TrashContents;
  /** The current state of the namespace. */
  readonly namespaceState: NamespaceState;
}

/** Thrown if the trash does not have the requested data. */
export class NotInTrashError extends Error {}

export async function planUndelete(context: UndeleteContext, request: UndeleteRequest): Promise<UndeletePlan> {
  const { namespace } = request;
  const initialState = await readState(context, namespace);
  const deletions = initialState.trash.deletions.filter((each) => each.namespace === namespace);
  const deletion = chooseDeletion(initialState.trash, initialState.volumes, request, context.clock.now());
  const sources: [UndeleteSource, ...UndeleteSource[]] = [
    await readSource(context, deletion, request.kind === "pvc" ? request.name : undefined),
  ];
  for (const other of replacedTogetherWith(deletion, deletions))
    sources.push(await readSource(context, other, undefined));
  // If an earlier undelete was interrupted, finish the claims that it was restoring. Their data may have left the trash
  // already, so find them through the holds that it left. A hold is an annotation that keeps pods off a volume.
  for (const { deletion: id, claim } of interruptedClaimsOf(deletion, initialState.volumes)) {
    const other = deletions.find((each) => each.id === id);
    const isKnown = sources.some(({ deletedClaims }) =>
      deletedClaims.some((each) => each.deletion.id === id && each.claim.metadata.name === claim),
    );
    if (other !== undefined && !isKnown) sources.push(await readSource(context, other, claim));
  }
  const planGroupFor = (namespaceState: NamespaceState) => {
    const states = pairWithCurrentClaims(
      sources.flatMap(({ deletedClaims }) => deletedClaims),
      namespaceState,
    );
    const paths = sources.flatMap((source) => (source.deletion.kind === "path" ? source.deletion.name : []));
    return { states, ...planGroup(states, paths, namespaceState, deletions) };
  };
  // Add the other deleted claims that the same pods used, until no more are found.
  for (
    let [next] = planGroupFor(initialState.namespaceState).additionalClaims;
    next !== undefined;
    [next] = planGroupFor(initialState.namespaceState).additionalClaims
  ) {
    const source = await readSource(context, next.deletion, next.name);
    if (source.deletedClaims.length === 0) break;
    sources.push(source);
  }

  let plan: UndeletePlan | undefined;
  await waitWhile(context, async () => {
    const { trash, volumes, namespaceState } = plan === undefined ? initialState : await readState(context, namespace);
    const { states, awaitedClaims, mismatchedItems, lostClaimNames, possiblyRelatedNames } =
      planGroupFor(namespaceState);
    const planContext = { trash, volumes, nowMs: context.clock.now(), allowPartial: request.partial === true };
    const claims: PlannedClaim[] = [];
    for (const each of states) {
      const claimState = { ...each, untrashedCopies: await findUntrashedCopies(context, each, trash, volumes) };
      claims.push({ ...claimState, plan: planClaimData(claimState, planContext) });
    }
    plan = {
      sources,
      claims,
      trash,
      namespaceState,
      awaitedClaims,
      mismatchedItems,
      lostClaimNames,
      possiblyRelatedNames,
    };
    return claims.flatMap(({ claim, plan }) =>
      plan.action === "wait" ? `claim ${claim.metadata.name}: ${plan.why}` : [],
    )[0];
  });
  // Safe cast: `waitWhile` checks at least once.
  return plan as UndeletePlan;
}

async function readState(context: UndeleteContext, namespace: string) {
  const namespaceState = namespaceStateOf(await readInventoryInput(context.client, namespace));
  // Read the volumes before the trash. In the opposite order, a volume deleted between the two reads would be in
  // neither list.
  const { items: volumes } = await context.client.listAll(persistentVolumeKind);
  return { namespaceState, volumes, trash: await listDeletions(context) };
}

/**
 * Lists the claims that an interrupted undelete of this deletion was restoring, as recorded in the volumes' holds. Each
 * result has the claim's name and the ID of the deletion that contains the claim.
 */
const interruptedClaimsOf = ({ id }: Deletion, volumes: readonly Volume[]) =>
  volumes
    .map(holdOf)
    .flatMap((hold) => (hold?.operation === undeleteOperation && hold.data?.requested === id ? [hold.data] : []));

export function chooseDeletion(
  trash: TrashContents,
  volumes: readonly Volume[],
  request: UndeleteRequest,
  nowMs: number,
): Deletion {
  const { deletions, unreachableNodes } = trash;
  const { kind, namespace, name, id } = request;
  const named = deletions.filter(
    (each) =>
      each.namespace === namespace &&
      (id === undefined || each.id === id) &&
      ((each.kind === kind && each.name === name) ||
        (kind === "file" && each.entries.some(({ file }) => file?.path === name)) ||
        (kind === "pvc" && each.recordSummary?.claims.some((claim) => claim.name === name))),
  );
  // An app stays in the trash after one of its claims was undeleted or purged.
  const hasClaimData = ({ entries, recordSummary }: Deletion) => {
    const uid = recordSummary?.claims.find((claim) => claim.name === name)?.uid;
    return entries.some((entry) => dataKeyOf(entry) === uid) || volumes.some(({ spec }) => spec.claimRef?.uid === uid);
  };
  const withData = named.filter((each) => kind !== "pvc" || each.kind !== "app" || hasClaimData(each));
  const matches = withData.length > 0 ? withData : named;
  const subject =
    kind === "namespace"
      ? `the namespace ${name}`
      : `the ${kind === "pvc" ? "claim" : kind} ${name} of namespace ${namespace}`;
  const interrupted = named.find((each) => interruptedClaimsOf(each, volumes).length > 0);
  if (interrupted !== undefined) return interrupted;
  const [first] = matches;
  if (first === undefined) {
    const unreachableNote =
      unreachableNodes.size === 0 ? "" : ` These nodes are unreachable: ${[...unreachableNodes.keys()].join(", ")}.`;
    throw new NotInTrashError(
      `${subject} is not in the trash${id === undefined ? "" : ` with the ID ${id}`}: it may have expired, or been purged or undeleted.${unreachableNote} To see what is there: wherry undelete --list`,
    );
  }
  if (matches.length > 1) {
    const lines = matches.map(
      (each) => `--id ${each.id}  ${each.reason} ${humanDuration(nowMs - each.deletedAtMs)} ago`,
    );
    throw new Error(`${subject} is in the trash ${matches.length} times. Choose one:\n  ${lines.join("\n  ")}`);
  }
  // Undeleting claim A can also restore a related claim B, and move B's newer data to the trash. That trash entry names
  // A in `along`. If the user then undeletes B, the newer data would be swapped back in by accident. So reject the
  // request unless it has an explicit ID.
  const undeletedWith = first.entries.map((entry) => replacementInfoOf(entry).replacement?.along).find(Boolean);
  if (id === undefined && undeletedWith !== undefined && undeletedWith !== name && first.kind === kind) {
    const command = `${undeleteCommand(first)} --replace`;
    throw new NotInTrashError(
      `${subject} was already undeleted together with ${undeletedWith}, and the trash has only the data that was replaced then. To swap both back: ${command}`,
    );
  }
  return first;
}

/**
 * An operation such as a restore moves the data that it replaces to the trash. If `deletion` is such data, this returns
 * the other volumes and paths that the same operation replaced.
 */
function replacedTogetherWith(deletion: Deletion, deletions: readonly Deletion[]): Deletion[] {
  return deletions
    .filter(({ group, kind }) => group !== undefined && group === deletion.group && !hasWorkloads(kind))
    .filter(({ name, kind, entries }) => name !== deletion.name && (kind === "path" || entries.every(hasClaim)));
}

const hasClaim = ({ volume }: { readonly volume: Volume }) => Boolean(volume.spec.claimRef?.name);

/**
 * Reads a deletion's API objects and claims. If the deletion is a namespace and `claimName` is set, reads only that
 * claim.
 */
async function readSource(
  { client }: UndeleteContext,
  deletion: Deletion,
  claimName: string | undefined,
): Promise<UndeleteSource> {
  const { recordSummary, kind } = deletion;
  const isEntireDeletion = !hasWorkloads(kind) || claimName === undefined;
  if (kind === "path") return { deletion, isEntireDeletion, objects: [], deletedClaims: [] };
  // `recordSummary` summarizes the saved API objects. If none were saved, reconstruct the claims from their volumes.
  if (recordSummary === undefined) {
    const deletedClaims = oneEntryPerVolume(deletion).map((entry) => {
      if (!hasClaim(entry))
        throw new Error(
          `this data is not a claim's entire volume: copy it from ${entry.path} on node ${entry.nodeName}`,
        );
      return { deletion, claim: claimFor(entry), key: dataKeyOf(entry), oldVolume: entry.volume };
    });
    const objects = deletedClaims.map(({ claim }) => ({ plural: "persistentvolumeclaims", object: { ...claim } }));
    return { deletion, isEntireDeletion, objects, deletedClaims };
  }
  const contents = await readDeletionRecord(client, recordSummary);
  const objects = contents.objects.filter(
    (each) => isEntireDeletion || (isClaim(each) && metadataOf(each.object).name === claimName),
  );
  // Safe cast: the volumes came from the API.
  const volumes = contents.volumes as unknown as Volume[];
  const deletedClaims = claimsIn(objects)
    .filter(({ spec }) => spec.volumeName)
    .map((claim) => {
      // `key` identifies the claim's data in the trash. It is normally the claim's recorded UID. But if a version
      // before 0.2.1 began to undelete the claim, the deletion has the same ID as one of its trash entries. The key
      // then comes from that entry.
      const entry = kind === "pvc" ? deletion.entries.find(({ id }) => id === deletion.id) : undefined;
      const recordedUid =
        recordSummary.claims.find(({ name }) => name === claim.metadata.name)?.uid ?? claim.metadata.uid;
      const oldVolume = volumeOfClaim(claim, volumes) ?? entry?.volume;
      return { deletion, claim, key: entry === undefined ? recordedUid : dataKeyOf(entry), oldVolume };
    });
  return { deletion, isEntireDeletion, objects, deletedClaims };
}

/**
 * Finds copies of a replicated volume that are not in the trash yet, because their node was down during the deletion.
 */
async function findUntrashedCopies(
  context: UndeleteContext,
  { oldVolume, key }: DeletedClaim,
  { deletions, retentionMsByNode }: TrashContents,
  volumes: readonly Volume[],
): Promise<FallbackCopy[]> {
  const record = oldVolume && replicaRecordOf(oldVolume);
  const name = oldVolume?.metadata.name ?? "";
  const entries = deletions.flatMap((each) => each.entries).filter(({ volume }) => volume.metadata.name === name);
  // If a later volume has reused the name, the copies belong to that volume.
  const isNameReused =
    volumes.some(({ metadata }) => metadata.name === name) || entries.some((each) => dataKeyOf(each) !== key);
  if (record === undefined || isNameReused || entries.some(({ reason }) => reason === "deleted")) return [];
  const statuses = await readCopyStatusByNode(context, [...retentionMsByNode.keys()], name);
  return [...statuses].flatMap(([nodeName, { copies, epoch }]) => {
    const timeMs = parseCopyName(copies.at(-1)?.name ?? "")?.takenAtMs;
    return timeMs === undefined || epoch !== record.epoch ? [] : [{ nodeName, timeMs }];
  });
}
