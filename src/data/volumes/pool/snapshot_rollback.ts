/**
 * Rolls a group of volumes back to snapshots from the same instant. The group's "members" are all the volumes that the
 * same pods use, and the "holder" is the node that serves them.
 *
 * Before any data is replaced, each volume gets a "hold": an annotation that keeps pods from using it. Each hold names
 * the snapshot that preserves the volume's previous data (`keepAs`). The holds are removed once the rollback has either
 * completed or been undone for all volumes.
 */
import { describeError } from "../../../env/log.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { whyNotMountable } from "../../../kinds/storage/replicated.ts";
import type { VolumeHold } from "../../../kinds/storage/volume_hold.ts";
import type { VolumeCluster } from "../cluster.ts";
import { holdGroupAndStopPods, releaseGroup } from "../hold/group_hold.ts";
import type { HoldRequest, StopOptions } from "../hold/hold.ts";
import { waitForReplacedDataOnStandby } from "../replication/wait_for_round.ts";
import { snapshotPrefixes } from "./pool.ts";
import { type ClaimName, readSnapshotGroup, type SnapshotGroup, type SnapshotMember } from "./snapshot_group.ts";
import { rollbackOperation, timestampForName, unusedName, type VisibleSnapshot } from "./snapshot_operations.ts";
import { findSnapshots, membersWithSnapshot, snapshotsOn } from "./snapshots.ts";

export interface RollbackOptions extends Pick<StopOptions, "force" | "report"> {
  /** Proceeds even if some of the group's volumes lack the snapshot. Those volumes keep their current data. */
  readonly allowMixed?: boolean | undefined;
}

export interface RollbackResult {
  readonly claims: readonly string[];
  /** The name of the snapshot that preserves the data from before the rollback. */
  readonly keptAs: string;
  /**
   * Why the rolled-back data has not reached the standby node yet, or undefined if it has. As long as the standby lacks
   * that data, a failover would undo the rollback.
   */
  readonly replicationProblem: string | undefined;
}

const rollbackOperationName = rollbackOperation.name;
const conflictError = (message: string) => new StatusError(409, "Conflict", message);
const namesOf = (members: readonly SnapshotMember[]) => members.map(({ volumeName }) => volumeName);

/**
 * Finds the volumes that an interrupted rollback still holds. This includes volumes that have left the group since,
 * because their workloads changed.
 */
function findInterruptedRollback({ target, otherMembers, namespaceVolumes }: SnapshotGroup): {
  hold?: VolumeHold;
  heldMembers: SnapshotMember[];
} {
  const hold = [target, ...otherMembers].find((member) => member.hold?.operation === rollbackOperationName)?.hold;
  if (hold === undefined) return { heldMembers: [] };
  const hasRollbackHold = (member: SnapshotMember) =>
    member.hold?.operation === rollbackOperationName &&
    (member === target ||
      otherMembers.includes(member) ||
      (hold.data !== undefined && member.hold.data?.keepAs === hold.data.keepAs));
  return { hold, heldMembers: namespaceVolumes.filter(hasRollbackHold) };
}

/** Stops the group's pods, replaces the data with the snapshot, and lets the pods start again. */
export async function rollBack(
  cluster: VolumeCluster,
  claim: ClaimName,
  snapshotName: string,
  options: RollbackOptions = {},
): Promise<RollbackResult> {
  const group = await readSnapshotGroup(cluster.client, claim);
  const { hold, heldMembers } = findInterruptedRollback(group);
  const members = await chooseMembers(cluster, claim, group, snapshotName, options);
  const cancelCommand = `wherry volume rollback ${claim.name} --cancel -n ${claim.namespace}`;
  const { holder } = group.target.record;
  if (heldMembers.some((member) => !members.includes(member)))
    throw conflictError(
      `an interrupted rollback holds other volumes too: finish it with "${hold?.finish}", or run "${cancelCommand}"`,
    );

  const snapshotLists = await Promise.all(members.map(({ volumeName }) => snapshotsOn(cluster, holder, volumeName)));
  const usedNames = snapshotLists.flat().map((snapshot) => snapshot.name);
  const keepAs =
    hold?.data?.keepAs ??
    unusedName(`${snapshotPrefixes.kept}rollback-${timestampForName(cluster.clock.now())}`, usedNames);
  const finishCommand = `wherry volume rollback ${claim.name} ${snapshotName} -n ${claim.namespace}${options.allowMixed ? " --allow-mixed" : ""}`;
  const reason = "it is being rolled back to a snapshot";
  // If an earlier rollback was interrupted, reuse its hold. This is safe even if that rollback used another snapshot,
  // because this rollback replaces the data of every volume again.
  const request: HoldRequest = hold ?? {
    operation: rollbackOperationName,
    reason,
    finish: finishCommand,
    cancel: cancelCommand,
    data: { keepAs },
  };
  await holdGroupAndStopPods(
    cluster,
    members.map(({ volumeName }) => ({ volumeName, nodeName: holder, request })),
    options,
  );

  try {
    for (const { volumeName } of members) {
      await cluster.nodeRpc.call(holder, rollbackOperation, { volumeName, name: snapshotName, keepAs });
    }
  } catch (error) {
    // Undo only if the node definitely rejected the request. After any other error, the node may still be replacing the
    // data, so keep the holds.
    if (!(error instanceof StatusError && error.code < 500)) throw error;
    await undo(cluster, members, keepAs).catch((cause: unknown) => {
      throw conflictError(
        `${describeError(error)}. The volumes stay held, because ${describeError(cause)}. Run "${finishCommand}" or "${cancelCommand}"`,
      );
    });
    throw error;
  }
  await releaseGroup(cluster, namesOf(members), rollbackOperationName);
  const replicationProblem = await waitForReplacedDataOnStandby(cluster, "rollback", {
    volumeName: group.target.volumeName,
    holder,
  });
  return { claims: members.map(({ claimName }) => claimName), keptAs: keepAs, replicationProblem };
}

async function chooseMembers(
  cluster: VolumeCluster,
  claim: ClaimName,
  { target, otherMembers, excludedDisplayNames, namespaceVolumes }: SnapshotGroup,
  name: string,
  { allowMixed = false }: RollbackOptions,
): Promise<SnapshotMember[]> {
  const { holder } = target.record;
  const cannotRollBackError = (problem: string) => conflictError(`cannot roll back claim "${claim.name}": ${problem}`);
  const found = await findSnapshots(cluster, claim, name);
  const snapshot = found.find(({ nodeName }) => nodeName === holder);
  if (snapshot === undefined) {
    const advice =
      target.hold?.operation === rollbackOperationName
        ? `Run "wherry volume rollback ${claim.name} --cancel -n ${claim.namespace}", and move`
        : "Move";
    throw cannotRollBackError(
      `the snapshot is on node ${found[0]?.nodeName}, but node ${holder} holds the volume. ${advice} the volume there first`,
    );
  }
  const problem = [target, ...otherMembers].map(({ record }) => whyNotMountable(record, holder)).find(Boolean);
  if (problem !== undefined) throw cannotRollBackError(problem);
  const membersSnapshottedTogether = await membersWithSnapshot(cluster, otherMembers, snapshot);
  const leftOutDisplayNames = [
    ...otherMembers
      .filter((member) => !membersSnapshottedTogether.includes(member))
      .map(({ claimName }) => `volume ${claim.namespace}/${claimName}`),
    ...excludedDisplayNames,
  ];
  if (leftOutDisplayNames.length > 0 && !allowMixed)
    throw cannotRollBackError(
      `its pods also use ${leftOutDisplayNames.join(" and ")}, without a snapshot of the same instant. They would start on data from different times, which can corrupt a database. Restore a backup instead, or add --allow-mixed`,
    );
  const volumesOutsideGroup = namespaceVolumes.filter((member) => member !== target && !otherMembers.includes(member));
  const [formerGroupMember] = allowMixed
    ? []
    : await membersInSameSnapshotSet(cluster, holder, volumesOutsideGroup, snapshot);
  if (formerGroupMember !== undefined)
    throw cannotRollBackError(
      `the snapshot was taken together with claim "${formerGroupMember.claimName}", but no workload uses both now, so that claim would keep its later data. Create the workload first, or add --allow-mixed`,
    );
  return [target, ...membersSnapshottedTogether];
}

/**
 * Returns the members that were snapshotted on `nodeName` together with the given snapshot. Snapshots that were taken
 * together share a `set` ID.
 */
async function membersInSameSnapshotSet(
  cluster: VolumeCluster,
  nodeName: string,
  members: readonly SnapshotMember[],
  { name, set }: VisibleSnapshot,
): Promise<SnapshotMember[]> {
  if (set === undefined) return [];
  const lists = await Promise.all(members.map(({ volumeName }) => snapshotsOn(cluster, nodeName, volumeName)));
  return members.filter((_, index) => lists[index]?.some((other) => other.name === name && other.set === set));
}

/** Restores the previous data of each member that was already rolled back, and releases the group. */
async function undo(
  cluster: VolumeCluster,
  members: readonly SnapshotMember[],
  keepAs: string | undefined,
): Promise<void> {
  for (const { volumeName, record } of members) {
    const snapshots = await snapshotsOn(cluster, record.holder, volumeName);
    if (keepAs !== undefined && snapshots.some(({ name }) => name === keepAs))
      await cluster.nodeRpc.call(record.holder, rollbackOperation, { volumeName, name: keepAs, keepAs });
  }
  await releaseGroup(cluster, namesOf(members), rollbackOperationName);
}

/** Undoes an interrupted rollback, and lets the pods start. Returns false if there is none. */
export async function cancelRollback(cluster: VolumeCluster, claim: ClaimName): Promise<boolean> {
  const group = await readSnapshotGroup(cluster.client, claim);
  const { hold, heldMembers } = findInterruptedRollback(group);
  if (hold === undefined) return false;
  const keepAs = hold.data?.keepAs;
  // A rollback starts releasing its holds only after it has replaced the data of all volumes. So if a volume has the
  // `keepAs` snapshot but no hold, it is too late to cancel.
  const releasedMembers = [group.target, ...group.otherMembers].filter((member) => !heldMembers.includes(member));
  const rolledBackMembers =
    keepAs === undefined ? [] : await membersWithSnapshot(cluster, releasedMembers, { name: keepAs });
  if (rolledBackMembers.length > 0)
    throw conflictError(`the rollback has replaced all volumes, so it cannot be cancelled: run "${hold.finish}"`);
  await undo(cluster, heldMembers, keepAs);
  return true;
}
