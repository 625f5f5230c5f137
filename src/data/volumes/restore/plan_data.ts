/**
 * Plans the restore of volumes and host paths into a running cluster. Planning reads the cluster but changes nothing.
 *
 * Volumes and host paths that are used by the same pods form a group, and are restored together. Each of them is a
 * "member" of the group, and has these fields:
 * - `saved`: the volume or path as the backup recorded it
 * - `live`: the same volume or path in the running cluster
 * - `data`: the snapshot to restore
 * - `claimName`: the name of the PVC, or undefined for a host path
 *
 * A "hold" is a stored marker that keeps pods from using a volume or path during an operation such as a restore.
 */

import { type InventoryInput, takeInventory } from "../../../cluster/inventory/inventory.ts";
import type { Item } from "../../../cluster/inventory/item.ts";
import { outermost, readOnlyItems } from "../../../cluster/inventory/read_only_items.ts";
import { workloadsOf } from "../../../cluster/inventory/workloads.ts";
import { rfc3339 } from "../../../env/clock.ts";
import { describeError } from "../../../env/log.ts";
import { namespaceKind } from "../../../kinds/core/namespace.ts";
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { holdOf } from "../../../kinds/storage/volume_hold.ts";
import { isWithin } from "../../../wherry_api/storage/host_paths.ts";
import { composeServiceOf, imageVolumeOf, isSameService } from "../../../wherry_api/storage/image_volumes.ts";
import { describePathHold } from "../../../wherry_api/storage/path_hold.ts";
import { BackupError, OverridableError } from "../../backup/backup_error.ts";
import { readInventoryInput } from "../groups/read_inventory.ts";
import { volumeHeldError } from "../hold/hold.ts";
import { timeOfData, withLog } from "../wal/replay/choose.ts";
import { listOnNode, readRecovery } from "../wal/replay/coordinator.ts";
import type { ChosenSnapshot } from "./contents.ts";
import type { RestoreContext } from "./context.ts";
import { type GroupNode, NodeChooser } from "./group_node.ts";
import {
  idInNamespace,
  isHostPath,
  isRestorableItem,
  type LiveState,
  matchMembers,
  memberDisplayName,
  pairWithClaim,
  partitionIntoGroups,
  slotFor,
} from "./members.ts";
import { inspectTarget } from "./operations.ts";
import { nonDataFileNames } from "./paths/host_path_restorer.ts";
import { inspectHostPath } from "./paths/operations.ts";
import { pathHoldOf } from "./paths/path_hold.ts";
import { checkPathRestorable, type PathTarget, stagePath } from "./paths/restore_path.ts";
import { restoreTargetOf } from "./placement.ts";
import {
  type ChosenMember,
  chooseSnapshots,
  type DataRestoreOptions,
  type PlannedMember,
  type Presence,
  planGroup,
  willBeWritten,
} from "./plan.ts";
import { prepareClaim } from "./restore_claim.ts";
import { type BackupDataReader, chooseSnapshotFor, type SavedNamespace } from "./restore_data.ts";
import type { StagedMember } from "./restore_group.ts";
import { getIfExists, type RestoreListener, restoreHoldOf, wasReplayingToEnd } from "./restore_volume.ts";
import { formerConsumerOf } from "./unused_data.ts";
import { withoutUpgradedData } from "./upgraded_data.ts";

export interface DataRequest extends DataRestoreOptions {
  /** The namespace's name in the backup. */
  readonly namespace: string;
  readonly revision?: number | undefined;
  /**
   * If set, only this member and the rest of its group are restored. The value is a PVC name, a PersistentVolume name
   * or a host path.
   */
  readonly claim?: string | undefined;
  /** The name to restore under. It renames the PVC if `claim` is set, and otherwise the namespace. */
  readonly newName?: string | undefined;
  /** The host paths that are left as they are. */
  readonly keptPaths?: readonly string[] | undefined;
}

export interface StageSettings {
  /** The command that finishes this restore if it is interrupted. */
  readonly finishCommand: string;
  readonly runId: string;
}

export interface PreparedMember extends PlannedMember {
  /** The target node, and a function that downloads the data there. Set only if the restore writes this member. */
  readonly write?: {
    readonly nodeName: string;
    stage(settings: StageSettings, listener: RestoreListener): Promise<StagedMember>;
  };
}

export interface DataPlan {
  readonly request: DataRequest;
  /** The namespace that is restored into. */
  readonly namespace: string;
  readonly groups: readonly (readonly PreparedMember[])[];
  readonly nodeChooser: NodeChooser;
  /** The command that finishes an interrupted restore (default: a `wherry restore`). */
  readonly finishCommand?: string;
}

/** The names of the backup's PVCs, classified by what a namespace restore can do with them. */
export interface SavedClaims {
  readonly restorable: ReadonlySet<string>;
  /**
   * The PVCs that have been deleted while their PersistentVolume and its data still exist. The restore binds each of
   * these PVCs to its old volume again.
   */
  readonly surviving: ReadonlySet<string>;
}

interface PlanningContext {
  readonly context: RestoreContext;
  readonly backupReader: BackupDataReader;
  readonly request: DataRequest;
  readonly live: LiveState & { readonly input: InventoryInput };
  /** The bind mounts and host paths of all namespaces. */
  readonly paths: readonly Item[];
  readonly saved: SavedNamespace;
  readonly nodeChooser: NodeChooser;
  readonly claims: SavedClaims | undefined;
}

/**
 * Plans the restore, and throws if any group cannot be restored. `otherClusterUid` is set only if the backup is from a
 * different cluster.
 */
export async function planDataRestore(
  context: RestoreContext,
  backupReader: BackupDataReader,
  request: DataRequest,
  otherClusterUid: string | undefined,
  claims?: SavedClaims,
): Promise<DataPlan> {
  const namespace = (request.claim === undefined ? request.newName : undefined) ?? request.namespace;
  const isCopy = namespace !== request.namespace;
  const saved = backupReader.readNamespace(request.namespace, request.revision);
  const input = await readInventoryInput(context.client, namespace);
  // When restoring into a different namespace, skip the host paths, because they still belong to the original
  // namespace.
  const shouldRestore = (item: Item) => isRestorableItem(item) && !(isCopy && isHostPath(item));
  const live = { namespace, input, items: takeInventory(input).filter(shouldRestore), claims: input.claims ?? [] };
  const items = saved.items.filter(
    (item) =>
      shouldRestore(item) &&
      (item.claim
        ? (claims?.restorable.has(item.claim.metadata.name) ?? true)
        : !request.keptPaths?.includes(item.path ?? "")),
  );
  const readOnly = isCopy ? [] : readOnlyItems(saved.input, saved.items);
  const chosen =
    request.claim === undefined
      ? partitionIntoGroups(matchMembers(items, live), live).map((members) => chooseSnapshots(members, saved.contents))
      : [await chooseForClaim(context, backupReader, request, { ...saved, items: [...items, ...readOnly] }, live)];
  const hasPaths =
    readOnly.length > 0 || chosen.flat().some(({ claimName, data }) => claimName === undefined && data !== undefined);
  const paths = hasPaths ? takeInventory(await readInventoryInput(context.client)).filter(isHostPath) : [];
  const nodeChooser = await NodeChooser.open(context, backupReader.nodeMap);
  const groups: PreparedMember[][] = [];
  const planning = { context, backupReader, request, live, paths, saved, nodeChooser, claims };
  for (const members of chosen) groups.push(await prepareGroup(planning, members, otherClusterUid));
  if (request.claim === undefined) groups.push(...(await prepareReadOnlyMounts(planning, readOnly)));
  const memberWithData =
    request.claim === undefined ? undefined : groups.flat().find(({ action }) => action === "keep");
  if (memberWithData !== undefined)
    throw new BackupError(`${memberDisplayName(memberWithData)} has data. Add --in-place to replace it`);
  return { request, namespace, groups, nodeChooser };
}

/**
 * Returns the requested PVC and the other members of its group, each with the snapshot to restore. Members that get no
 * snapshot are not restored, but are still returned, so that the group can be checked for consistency.
 */
async function chooseForClaim(
  { client }: RestoreContext,
  backupReader: BackupDataReader,
  request: DataRequest,
  saved: SavedNamespace,
  live: LiveState,
): Promise<ChosenMember[]> {
  const { namespace, claim: name, newName, path, inPlace, allowMixed } = request;
  const matchedMembers = matchMembers(saved.items, live);
  const requestedMember = matchedMembers.find(({ saved: item, claimName }) =>
    [item?.claim?.metadata.name, item?.volume?.metadata.name, claimName ?? item?.path].includes(name),
  );
  const subject = name?.startsWith("/") ? `${name} of ${namespace}` : `the claim ${namespace}/${name}`;
  const noDataError = (reason = "it was not bound to a volume") =>
    new BackupError(`${backupReader.source.path} has no data for ${subject}, because ${reason}. Nothing was changed`);
  if (requestedMember?.saved === undefined) {
    const names = (saved.input.claims ?? []).map(({ metadata }) => metadata.name);
    throw names.includes(name ?? "") ? noDataError() : new UnknownClaimError(namespace, name ?? "", names);
  }
  if ((await getIfExists(client, namespaceKind, { name: namespace })) === undefined)
    throw new BackupError(`the namespace ${namespace} does not exist. Restore the namespace instead`);
  if (requestedMember.claimName === undefined && (newName !== undefined || path !== undefined))
    throw new BackupError(
      `the ${memberDisplayName(requestedMember)} can only be restored entirely, without --new-name and --path`,
    );
  const isRenamed = newName !== undefined && newName !== requestedMember.claimName;
  const target = isRenamed ? pairWithClaim(requestedMember.saved, newName, live) : requestedMember;
  const label = `${namespace}/${target.claimName}`;
  const isUnfinished = target.live?.volume !== undefined && restoreHoldOf(target.live.volume)?.isNew === true;
  if (target.claim !== undefined && !inPlace && !isUnfinished)
    throw new BackupError(
      `the claim ${label} exists. Add --in-place to replace its data, or --new-name NAME to restore beside it`,
    );
  if (path !== undefined && target.live === undefined && (inPlace || !isRenamed))
    throw new BackupError(
      `the claim ${label} ${target.claim === undefined ? "does not exist" : "has no volume"}, so there is nothing to restore ${path} into. Restore the entire volume, or use --new-name without --in-place`,
    );

  const group =
    partitionIntoGroups(isRenamed ? [target] : matchedMembers, live).find((members) => members.includes(target)) ?? [];
  const isRestoredAlone = isRenamed || path !== undefined || allowMixed;
  const [standalone = target] = isRestoredAlone ? chooseSnapshots([target], saved.contents) : [];
  const members: ChosenMember[] = !isRestoredAlone
    ? chooseSnapshots(group, saved.contents)
    : [
        allowMixed ? standalone : { ...standalone, data: chooseSnapshotFor(saved, requestedMember.saved) },
        ...group.filter((member) => member !== target && member.live).map(({ saved: _, ...member }) => member),
      ];
  const result = members.find(({ saved: item }) => item === requestedMember.saved);
  if (result?.data === undefined) throw noDataError(result?.missing?.reason);
  if (path !== undefined) await backupReader.listSnapshotFiles(result.data.snapshot, path);
  return members;
}

/**
 * Plans the read-only mounts that are missing. One that exists is the owner's file, and stays even with --in-place.
 * Trouble with one is a warning, because it must not keep the data from coming back.
 */
async function prepareReadOnlyMounts(planning: PlanningContext, items: readonly Item[]): Promise<PreparedMember[][]> {
  const { context, saved, live, nodeChooser } = planning;
  const request = { ...planning.request, inPlace: false };
  const withData = items.filter((item) => saved.contents.chooseForGroup([item]).chosen.size > 0);
  const members = matchMembers(outermost(items, withData), { ...live, items: readOnlyItems(live.input, live.items) });
  const prepare = async (member: ChosenMember): Promise<PreparedMember[]> => {
    if (member.data) return (await prepareGroup({ ...planning, request }, [member], undefined)).filter(willBeWritten);
    const node = nodeChooser.fixedNodeOf(member);
    const state = node && (await context.nodeRpc.call(node, inspectHostPath, { path: member.saved?.path ?? "" }));
    return state && state.contains === "data" ? [] : [{ ...member, action: "none", warnings: [] }];
  };
  const groups: PreparedMember[][] = [];
  for (const member of members.flatMap((one) => chooseSnapshots([one], saved.contents)))
    try {
      groups.push(await prepare(member));
    } catch (error) {
      const reason = `it cannot be restored: ${describeError(error)}`;
      const missing = member.missing ?? { reason, isIntentional: true, isInOtherBackup: false };
      groups.push([{ saved: member.saved, missing, action: "none", warnings: [] }]);
    }
  return groups.filter((group) => group.length > 0);
}

export class UnknownClaimError extends BackupError {
  constructor(namespace: string, name: string, claimNames: readonly string[]) {
    super(
      `the backup has no claim ${name} in the namespace ${namespace}. Its claims there are: ${claimNames.join(", ") || "none"}`,
    );
  }
}

async function prepareGroup(
  planning: PlanningContext,
  members: readonly ChosenMember[],
  otherClusterUid: string | undefined,
): Promise<PreparedMember[]> {
  const { request, live, nodeChooser } = planning;
  const backupHasGroupData = members.some(({ data }) => data !== undefined);
  const { node, warning, rejection }: GroupNode = backupHasGroupData
    ? await nodeChooser.chooseForGroup(members, live.namespace)
    : { node: "" };
  const inspectedMembers: (ChosenMember & { readonly nodeName: string; readonly presence: Presence })[] = [];
  for (const chosen of await withoutUpgradedData(members, workloadsOf(live.input), planning.context.nodeRpc)) {
    const nodeName = nodeChooser.fixedNodeOf(chosen) ?? node;
    const member = await withEmptinessChecked(planning, chosen, nodeName);
    inspectedMembers.push({
      ...member,
      nodeName,
      presence: await presenceOf(planning, member, nodeName, backupHasGroupData),
    });
  }
  const preparedMembers: PreparedMember[] = [];
  let placementWarning = warning;
  for (const planned of planGroup(inspectedMembers, request, otherClusterUid)) {
    const member = await withReplay(planning, planned);
    const { data, nodeName } = member;
    if (!willBeWritten(member) || data === undefined) {
      preparedMembers.push(member);
      continue;
    }
    const warnings = [
      ...member.warnings,
      ...checkStillMounted(planning, member),
      ...checkForMissingBindMounts(planning, member),
    ];
    const prepare = member.claimName === undefined ? preparePath : prepareVolume;
    const write = await prepare(planning, member, data, nodeName);
    if (rejection !== undefined) throw new BackupError(rejection);
    preparedMembers.push({ ...member, write, warnings: placementWarning ? [...warnings, placementWarning] : warnings });
    placementWarning = undefined;
  }
  // Sort the longest paths first, so that /data/cache is restored before /data. Otherwise, replacing /data would delete
  // the data that has been downloaded for /data/cache.
  const pathLengthOf = ({ claimName, saved }: PreparedMember) =>
    claimName === undefined ? (saved?.path?.length ?? 0) : 0;
  return preparedMembers.sort((a, b) => pathLengthOf(b) - pathLengthOf(a));
}

/** Gives a database the base and the log that it is restored from (../wal/replay/DESIGN.md). */
async function withReplay<T extends PlannedMember>(planning: PlanningContext, member: T): Promise<T> {
  const { context, backupReader, saved, request } = planning;
  const { until } = backupReader.source;
  const { data: plain, saved: item } = member;
  if (until === undefined || !plain || !item || !willBeWritten(member) || request.path !== undefined) return member;
  const bases = saved.contents.basesOf(item);
  if (bases.length === 0) return member;
  // The log has the mistake that a restore over live data should undo.
  const nowMs = context.clock.now();
  if (typeof until === "number" && until > nowMs && (await replacesLiveData(planning, member)))
    throw new BackupError(
      `nothing was restored, because ${rfc3339(until)} is in the future, so the log would repeat every write. It is now ${rfc3339(nowMs)}. A time without a zone is UTC: add yours, as in "2027-01-05 15:06:59+01"`,
    );
  const target = until === "end" && (await replacesLiveData(planning, member)) ? "backup" : until;
  const recovery = await readRecovery(bases, target, context.clock.now(), listOnNode(context, backupReader.repository));
  const data = withLog(saved.contents, item, plain, recovery);
  const others = member.warnings.filter((warning) => !plain.warnings.includes(warning));
  return { ...member, data, warnings: [...data.warnings, ...others] };
}

/** A deleted node's data is missing, even if its PersistentVolume remains. A repeated restore decides as the first. */
async function replacesLiveData({ context, nodeChooser }: PlanningContext, member: PlannedMember): Promise<boolean> {
  const { node: nodeName, volume, path = "" } = member.live ?? {};
  if (member.action !== "replace" || nodeName === undefined) return member.action === "replace";
  if (volume === undefined) return (await pathHoldOf(context.client, { nodeName, path }))?.data?.isNew === undefined;
  if (nodeChooser.successorOf(nodeName) !== nodeName || wasReplayingToEnd(volume) || restoreHoldOf(volume)?.isNew)
    return false;
  const { contains } = await context.nodeRpc.call(nodeName, inspectTarget, { target: restoreTargetOf(volume) });
  return contains !== "nothing";
}

/**
 * Returns the member with an accurate `data.isEmpty` flag. Initially, the flag only means that the snapshot's size is
 * zero. Such a snapshot can still contain directories, symbolic links and empty files, so for a host path this function
 * lists the snapshot's entries.
 */
async function withEmptinessChecked(
  planning: PlanningContext,
  member: ChosenMember,
  nodeName: string,
): Promise<ChosenMember> {
  const { claimName, data } = member;
  if (claimName !== undefined || !data?.isEmpty || planning.request.inPlace) return member;
  const { path, keep = [] } = pathTarget(planning, member, nodeName);
  const { entries } = await planning.backupReader.listSnapshotFiles(data.snapshot, "");
  const isEmpty = entries.every(({ path: name, type }) =>
    name === ""
      ? type === "dir"
      : nonDataFileNames.includes(name) || keep.some((inner) => isWithin(inner, `${path}/${name}`)),
  );
  return { ...member, data: { ...data, isEmpty } };
}

/**
 * Returns a warning if the workload that used this volume or path no longer mounts it.
 *
 * Throws instead if an entire namespace is being restored in place and the workload has switched to other storage,
 * because the workload would never see the restored data. With --allow-mixed, this case is also just a warning.
 */
function checkStillMounted({ request, live }: PlanningContext, member: PlannedMember): string[] {
  const usedBy = formerConsumerOf(member, workloadsOf(live.input));
  if (usedBy === undefined) return [];
  // other_releases.ts names that rollback.
  const { upgradedClaim } = usedBy;
  const instead = upgradedClaim ? `. For a time after the upgrade, restore the volume ${upgradedClaim}` : "";
  if (member.data?.hasLog || usedBy.isUpgraded || upgradedClaim)
    return [
      `${usedBy.name} now runs on other data, as after a major upgrade, and keeps it until you roll the app back${instead}`,
    ];
  const advice = `To run it on that data, delete ${usedBy.name} and restore the namespace again`;
  if (usedBy.mountsOtherStorage && request.inPlace && request.claim === undefined && !request.allowMixed)
    throw new OverridableError(
      "allowMixed",
      `${usedBy.name} now mounts other storage in place of the ${memberDisplayName(member)}, and would not use the restored data, so nothing was restored. ${advice}. To restore the files anyway and copy them yourself, add --allow-mixed`,
    );
  return [`${usedBy.name} no longer mounts it, and keeps the data that it has. ${advice}`];
}

/**
 * Checks whether this backup lacks the bind mounts that were last used together with the volume. That happens if their
 * Compose project was down during the backup. Throws if the restore would replace the volume's data without
 * --allow-mixed, and otherwise returns a warning.
 */
function checkForMissingBindMounts({ request, saved, live }: PlanningContext, member: PlannedMember): string[] {
  const isCopy = live.namespace !== request.namespace || member.claimName === request.newName;
  if (isCopy || request.path !== undefined || (member.live?.workloads.length ?? 0) > 0) return [];
  const formerGroup = member.saved && saved.contents.formerGroupOf(member.saved);
  const paths = (formerGroup?.members ?? []).flatMap(({ id, volume, path, snapshot }) =>
    volume === undefined && snapshot !== undefined && !saved.items.some((item) => item.id === id) ? (path ?? []) : [],
  );
  if (paths.length === 0) return [];
  const problem = `was last used together with ${paths.join(", ")}, which this backup does not have`;
  if (member.action === "replace" && !request.allowMixed)
    throw new OverridableError(
      "allowMixed",
      `${memberDisplayName(member)} ${problem}, so nothing was restored. To restore all of them, use ${formerGroup?.backup}. If they need not match, add --allow-mixed`,
    );
  return [`it ${problem}. ${formerGroup?.backup} has all of them`];
}

/**
 * Determines whether the cluster has the member's data. Most checks are skipped if the backup has no data for any
 * member of the group.
 */
async function presenceOf(
  planning: PlanningContext,
  member: ChosenMember,
  nodeName: string,
  backupHasGroupData: boolean,
): Promise<Presence> {
  const { context, request, claims } = planning;
  const { saved, claim, claimName, data, missing } = member;
  if (claimName === undefined) {
    if (data === undefined && (missing?.isIntentional !== false || saved?.node === undefined)) return "present";
    if (!backupHasGroupData && member.live !== undefined) return "present";
    if (!backupHasGroupData && planning.nodeChooser.fixedNodeOf(member) === undefined) return "absent";
    const target = pathTarget(planning, member, nodeName);
    const { path, excludes, keep } = target;
    const { contains } = await context.nodeRpc.call(nodeName, inspectHostPath, { path, excludes, keep });
    if (contains === "nothing")
      return data?.isEmpty && (await pathHoldOf(context.client, target)) ? "unfinished" : "absent";
    const hold = request.inPlace ? undefined : await pathHoldOf(context.client, target);
    if (hold === undefined) return "present";
    // An interrupted restore has left a hold on the path. If that restore created the path (`isNew`), it is safe to
    // continue. Otherwise the path may still contain the workload's data, and replacing that requires --in-place.
    if (hold.data?.isNew === undefined) throw new BackupError(describePathHold(hold));
    return "unfinished";
  }
  if (!backupHasGroupData) return "absent";
  const volume = member.live?.volume;
  const hold = volume && holdOf(volume);
  const restoreHold = volume && restoreHoldOf(volume);
  if (restoreHold?.isNew) return "unfinished";
  if (volume && hold && restoreHold && !request.inPlace) throw volumeHeldError(volume.metadata.name, hold);
  if (volume !== undefined) return "present";
  const survives = claims?.surviving.has(saved?.claim?.metadata.name ?? "") ?? false;
  if (survives && (data === undefined || !request.inPlace)) return "present";
  const name = claim?.spec.volumeName;
  return name && (await getIfExists(context.client, persistentVolumeKind, { name })) ? "present" : "absent";
}

type Prepare = (
  planning: PlanningContext,
  member: PlannedMember,
  data: ChosenSnapshot,
  nodeName: string,
) => Promise<NonNullable<PreparedMember["write"]>>;

const excludesOf = ({ saved, live, data }: ChosenMember): string[] => [
  ...new Set([...(data?.excludes ?? []), ...(saved?.excludes ?? []), ...(live?.excludes ?? [])]),
];

const prepareVolume: Prepare = async (
  { context, backupReader: { repository }, request, live },
  member,
  data,
  nodeName,
) => {
  const { saved, claimName = "" } = member;
  if (saved?.claim === undefined || saved.volume === undefined)
    throw new Error(`${memberDisplayName(member)} is not saved`);
  const isStandaloneCopy =
    request.claim !== undefined && claimName === request.newName && claimName !== saved.claim.metadata.name;
  if (member.live === undefined && !isStandaloneCopy) checkServiceStopped(saved, live);
  const { claim, volume } = saved;
  const targetClaim = { namespace: live.namespace, name: claimName };
  const destination = {
    targetClaim,
    nodeName,
    path: request.path,
    isDetached: isStandaloneCopy,
    slot: slotFor(saved, live),
  };
  const prepared = await prepareClaim(context, { snapshot: data.snapshot, claim, volume, ...destination });
  const common = {
    repository,
    excludes: excludesOf(member),
    replay: data.replay,
    backupTimeMs: Date.parse(timeOfData(data)),
  };
  return { ...prepared, stage: (settings, listener) => prepared.stage({ ...common, ...settings }, listener) };
};

/**
 * Throws if the item backs a Dockerfile VOLUME path and its Compose service is running. The running container would
 * keep using its current volume, and then unexpectedly switch to the restored volume at its next restart.
 */
function checkServiceStopped(saved: Item, { namespace, input }: PlanningContext["live"]): void {
  const imageVolume = saved.volume && imageVolumeOf(saved.volume);
  if (imageVolume === undefined || idInNamespace(saved, namespace).includes(`/${imageVolume.service}#`)) return;
  const isRunning = input.pods?.some(
    (pod) => pod.status.phase === "Running" && isSameService(composeServiceOf(pod), { ...imageVolume, namespace }),
  );
  if (isRunning)
    throw new BackupError(
      `the service ${imageVolume.service} is running, but has no claim for ${imageVolume.path}, so nothing was restored. Stop it first: wherry scale deployment/${imageVolume.service} -n ${namespace} --replicas 0`,
    );
}

/** The restore target for a path. Other workloads' paths inside it are listed in `keep`, so they are not replaced. */
function pathTarget({ live, paths, saved }: PlanningContext, member: ChosenMember, nodeName: string): PathTarget {
  const path = member.saved?.path ?? "";
  const otherPaths = [
    ...paths.filter(({ node }) => node === nodeName),
    ...saved.items.filter((item) => isHostPath(item) && item.node === member.saved?.node),
  ];
  const keep = [...new Set(otherPaths.flatMap((item) => (item.path?.startsWith(`${path}/`) ? [item.path] : [])))];
  return { nodeName, path, namespace: live.namespace, excludes: excludesOf(member), keep };
}

const preparePath: Prepare = async (planning, member, data, nodeName) => {
  const { context, backupReader, request, paths } = planning;
  const target = pathTarget(planning, member, nodeName);
  const { namespace, path } = target;
  const conflictingItem = paths.find(
    (item) =>
      item.namespace !== namespace &&
      item.node === nodeName &&
      item.path === path &&
      item.workloads.some(({ isIdle }) => !isIdle),
  );
  if (conflictingItem !== undefined && member.action === "replace" && !request.allowMixed)
    throw new OverridableError(
      "allowMixed",
      `the namespace ${conflictingItem.namespace} also writes to ${path} on node ${nodeName}, so nothing was restored. To replace that path for both namespaces, add --allow-mixed`,
    );
  await checkPathRestorable(context, target);
  const itemId = (member.live ?? member.saved)?.id ?? "";
  const restore = {
    ...target,
    itemId,
    repository: backupReader.repository,
    snapshot: data.snapshot,
    replay: data.replay,
    replacement: { timeMs: Date.parse(timeOfData(data)) },
    isNew: member.action === "create",
  };
  return {
    nodeName,
    stage: ({ finishCommand, runId }, listener) =>
      stagePath(context, { ...restore, finishCommand, group: runId }, listener),
  };
};
