/**
 * Takes, lists and deletes the snapshots of a claim's replicated volume, for `wherry volume snapshot`. A snapshot
 * covers the claim's whole group: all replicated volumes that the same pods use. It is taken on their "holder", the
 * node that serves them.
 */
import { abortAfter } from "../../../env/clock.ts";
import { describeError } from "../../../env/log.ts";
import { nodeKind } from "../../../kinds/core/node.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import type { VolumeCluster } from "../cluster.ts";
import { volumeHeldError } from "../hold/hold.ts";
import { type ClaimName, readSnapshotGroup, type SnapshotMember } from "./snapshot_group.ts";
import {
  createSnapshotOperation,
  createSnapshotSetOperation,
  deleteSnapshotOperation,
  listSnapshotsOperation,
  timestampForName,
  type VisibleSnapshot,
} from "./snapshot_operations.ts";

export interface SnapshotListing {
  /** The snapshots on all nodes, oldest first. */
  readonly snapshots: readonly (VisibleSnapshot & { readonly nodeName: string })[];
  /** The nodes that could not be queried, so their snapshots are missing from the list. */
  readonly failures: readonly { readonly nodeName: string; readonly error: string }[];
}

export interface CreatedSnapshot extends VisibleSnapshot {
  readonly nodeName: string;
  /** The other PVCs that were snapshotted at the same instant. */
  readonly otherClaims: readonly string[];
  /** The workload's volumes and host paths that the snapshot could not include. */
  readonly excludedDisplayNames: readonly string[];
  /**
   * True if this request took the snapshot. False if a recent request for another claim of the group already took it.
   */
  readonly isNew: boolean;
}

const listTimeoutMs = 15_000;
/**
 * For this long after a group's snapshot, a request for the same snapshot name on another PVC of the group succeeds and
 * returns the existing snapshot. Otherwise, a script that snapshots each PVC in turn would fail on the second PVC.
 */
const repeatedRequestWindowMs = 60_000;

export async function snapshotsOn(
  { nodeRpc, clock }: VolumeCluster,
  nodeName: string,
  volumeName: string,
): Promise<VisibleSnapshot[]> {
  const { signal, cancel } = abortAfter(clock, listTimeoutMs);
  try {
    return (await nodeRpc.call(nodeName, listSnapshotsOperation, { volumeName }, { signal })).snapshots;
  } catch (error) {
    if (!signal.aborted) throw error;
    throw new StatusError(504, "Timeout", `node ${nodeName} did not respond within ${listTimeoutMs / 1000} s`);
  } finally {
    cancel();
  }
}

/** Takes a snapshot of the claim's whole group. The default name is the current time. */
export async function createSnapshot(
  cluster: VolumeCluster,
  claim: ClaimName,
  name = timestampForName(cluster.clock.now()),
): Promise<CreatedSnapshot> {
  const { target, otherMembers, excludedDisplayNames } = await readSnapshotGroup(cluster.client, claim);
  const {
    volumeName,
    record: { holder: nodeName },
  } = target;
  const result = {
    nodeName,
    otherClaims: otherMembers.map(({ claimName }) => claimName),
    excludedDisplayNames,
    isNew: true,
  };
  if (otherMembers.length === 0)
    return { ...(await cluster.nodeRpc.call(nodeName, createSnapshotOperation, { volumeName, name })), ...result };
  const existing = (await snapshotsOn(cluster, nodeName, volumeName)).find((snapshot) => snapshot.name === name);
  const isRecent = existing !== undefined && cluster.clock.now() - existing.createdAtMs < repeatedRequestWindowMs;
  // `wasTakenAlong` means that a request for another PVC of the group created this snapshot.
  if (
    isRecent &&
    existing.wasTakenAlong &&
    (await membersWithSnapshot(cluster, otherMembers, existing)).length === otherMembers.length
  )
    return { ...existing, ...result, isNew: false };
  const volumeNames = [target, ...otherMembers].map((member) => member.volumeName);
  return { ...(await cluster.nodeRpc.call(nodeName, createSnapshotSetOperation, { volumeNames, name })), ...result };
}

/** Returns the members (volumes of the group) that have a snapshot from the same instant as the given snapshot. */
export async function membersWithSnapshot(
  cluster: VolumeCluster,
  members: readonly SnapshotMember[],
  { name, set }: Pick<VisibleSnapshot, "name" | "set">,
): Promise<SnapshotMember[]> {
  // Snapshots that were taken together share a `set` ID. Without an ID, two snapshots with the same name may be from
  // different times, because a user can reuse a name. Names that start with "kept-" are the exception, because Wherry
  // generates them when it preserves data that it replaces.
  if (set === undefined && !name.startsWith("kept-")) return [];
  const lists = await Promise.all(
    members.map(({ record, volumeName }) => snapshotsOn(cluster, record.holder, volumeName)),
  );
  return members.filter((_, index) => lists[index]?.some((other) => other.name === name && other.set === set));
}

/** Lists the claim's snapshots. It queries every node, because a snapshot stays on the node that took it. */
export async function listSnapshots(cluster: VolumeCluster, claim: ClaimName): Promise<SnapshotListing> {
  const { volumeName } = (await readSnapshotGroup(cluster.client, claim)).target;
  const failures: { nodeName: string; error: string }[] = [];
  const lists = (await cluster.client.list(nodeKind)).items.map(({ metadata: { name: nodeName } }) =>
    snapshotsOn(cluster, nodeName, volumeName).then(
      (snapshots) => snapshots.map((snapshot) => ({ ...snapshot, nodeName })),
      (error: unknown) => {
        failures.push({ nodeName, error: describeError(error) });
        return [];
      },
    ),
  );
  const snapshots = (await Promise.all(lists)).flat().sort((a, other) => a.createdAtMs - other.createdAtMs);
  return { snapshots, failures };
}

/** Finds the snapshots with this name. Throws 404 if no node has one. */
export async function findSnapshots(
  cluster: VolumeCluster,
  claim: ClaimName,
  name: string,
): Promise<SnapshotListing["snapshots"]> {
  const { snapshots, failures } = await listSnapshots(cluster, claim);
  const found = snapshots.filter((snapshot) => snapshot.name === name);
  if (found.length > 0) return found;
  const advice = failures[0]?.error ?? `see "wherry volume snapshot list ${claim.name} -n ${claim.namespace}"`;
  throw new StatusError(404, "NotFound", `found no snapshot "${name}" of claim "${claim.name}": ${advice}`);
}

/**
 * Deletes the snapshot of this PVC only. Returns the other PVCs that still have a snapshot from the same instant.
 * `nodeName` is needed only if several nodes have a snapshot with that name.
 */
export async function deleteSnapshot(
  cluster: VolumeCluster,
  claim: ClaimName,
  name: string,
  nodeName?: string,
): Promise<string[]> {
  const { target, otherMembers } = await readSnapshotGroup(cluster.client, claim);
  const found = await findSnapshots(cluster, claim, name);
  const chosen = found.find((snapshot) =>
    nodeName === undefined ? found.length === 1 : snapshot.nodeName === nodeName,
  );
  if (chosen === undefined) {
    const nodes = found.map((snapshot) => snapshot.nodeName).join(" and ");
    throw new StatusError(409, "Conflict", `snapshot "${name}" is on ${nodes}: choose a node with --node`);
  }
  // A rollback saves the volume's previous data as a snapshot, and records that snapshot's name as `keepAs` in its hold
  // (a lock on the volume). The snapshot must not be deleted while the hold exists, because it is needed to cancel an
  // interrupted rollback.
  if (target.hold?.data?.keepAs === name) throw volumeHeldError(target.volumeName, target.hold);
  await cluster.nodeRpc.call(chosen.nodeName, deleteSnapshotOperation, { volumeName: target.volumeName, name });
  return (await membersWithSnapshot(cluster, otherMembers, chosen).catch(() => [])).map(({ claimName }) => claimName);
}
