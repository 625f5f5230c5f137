/** Snapshots and rollback of a claim's volume, for the CLI and the console. */
import { describeError } from "../../env/log.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { replicaRecordOf, whyNotMountable } from "../../kinds/storage/replicated.ts";
import { holdOf } from "../../kinds/storage/volume_hold.ts";
import { holdVolume, releaseHold, type StopOptions } from "../hold/hold.ts";
import type { VolumeCluster } from "../operations/cluster.ts";
import {
  createSnapshotOperation,
  deleteSnapshotOperation,
  listSnapshotsOperation,
  rollbackOperation,
  timeName,
  type VisibleSnapshot,
} from "./snapshot_operations.ts";

export interface ClaimName {
  readonly namespace: string;
  readonly name: string;
}

export interface SnapshotListing {
  /** Oldest first. */
  readonly snapshots: readonly (VisibleSnapshot & { readonly nodeName: string })[];
  /** Nodes whose snapshots are unknown. */
  readonly failures: readonly { readonly nodeName: string; readonly error: string }[];
}

async function volumeOf({ client }: VolumeCluster, claim: ClaimName) {
  const { volumeName } = (await client.get(persistentVolumeClaimKind, claim)).spec;
  if (!volumeName) throw new StatusError(409, "Conflict", `claim "${claim.name}" has no volume yet`);
  const volume = await client.get(persistentVolumeKind, { name: volumeName });
  const record = replicaRecordOf(volume);
  if (record !== undefined) return { volumeName, record, hold: holdOf(volume) };
  const problem = `claim "${claim.name}" has class "${volume.spec.storageClassName ?? ""}", which has no snapshots`;
  throw new StatusError(400, "BadRequest", `${problem}: use the class "replicated", or "wherry backup now"`);
}

/** The default name is the current time. */
export async function createSnapshot(cluster: VolumeCluster, claim: ClaimName, name = timeName(cluster.clock.now())) {
  const { volumeName, record } = await volumeOf(cluster, claim);
  const snapshot = await cluster.caller.call(record.holder, createSnapshotOperation, { volumeName, name });
  return { ...snapshot, nodeName: record.holder };
}

/** A snapshot stays on the node that took it, so every node is queried. */
export async function listSnapshots(cluster: VolumeCluster, claim: ClaimName): Promise<SnapshotListing> {
  const { volumeName } = await volumeOf(cluster, claim);
  const failures: { nodeName: string; error: string }[] = [];
  const lists = (await cluster.client.list(nodeKind)).items.map(({ metadata: { name: nodeName } }) =>
    cluster.caller.call(nodeName, listSnapshotsOperation, { volumeName }).then(
      ({ snapshots }) => snapshots.map((snapshot) => ({ ...snapshot, nodeName })),
      (error: unknown) => {
        failures.push({ nodeName, error: describeError(error) });
        return [];
      },
    ),
  );
  const snapshots = (await Promise.all(lists)).flat().sort((one, other) => one.createdAtMs - other.createdAtMs);
  return { snapshots, failures };
}

async function nodesWith(cluster: VolumeCluster, claim: ClaimName, name: string): Promise<string[]> {
  const { snapshots, failures } = await listSnapshots(cluster, claim);
  const nodes = snapshots.filter((snapshot) => snapshot.name === name).map(({ nodeName }) => nodeName);
  if (nodes.length > 0) return nodes;
  const advice = failures[0]?.error ?? `see "wherry volume snapshot list ${claim.name} -n ${claim.namespace}"`;
  throw new StatusError(404, "NotFound", `found no snapshot "${name}" of claim "${claim.name}": ${advice}`);
}

/** `nodeName` is needed only if several nodes have a snapshot of that name. */
export async function deleteSnapshot(cluster: VolumeCluster, claim: ClaimName, name: string, nodeName?: string) {
  const { volumeName } = await volumeOf(cluster, claim);
  const nodes = await nodesWith(cluster, claim, name);
  const chosen = nodeName ?? (nodes.length === 1 ? nodes[0] : undefined);
  if (chosen === undefined || !nodes.includes(chosen))
    throw new StatusError(
      409,
      "Conflict",
      `snapshot "${name}" is on ${nodes.join(" and ")}: choose a node with --node`,
    );
  await cluster.caller.call(chosen, deleteSnapshotOperation, { volumeName, name });
}

/** Stops the claim's pods, replaces the data with the snapshot, and lets the pods start again. */
export async function rollBack(
  cluster: VolumeCluster,
  claim: ClaimName,
  name: string,
  options: Pick<StopOptions, "force" | "report"> = {},
): Promise<{ keptAs: string }> {
  const { volumeName, record, hold } = await volumeOf(cluster, claim);
  const { holder } = record;
  const operation = rollbackOperation.name;
  const nodes = await nodesWith(cluster, claim, name);
  const problem = nodes.includes(holder)
    ? whyNotMountable(record, holder)
    : `the snapshot is on node ${nodes[0]}, but node ${holder} holds the volume. Move the volume there first`;
  if (problem !== undefined)
    throw new StatusError(409, "Conflict", `cannot roll back claim "${claim.name}": ${problem}`);

  const finish = `wherry volume rollback ${claim.name} ${name} -n ${claim.namespace}`;
  // A rollback is atomic, so one to another snapshot may take over an interrupted one's hold.
  const request = { operation, reason: "it is being rolled back to a snapshot", finish };
  await holdVolume(cluster, volumeName, hold?.operation === operation ? hold : request, {
    ...options,
    nodeName: holder,
  });
  const release = () => releaseHold(cluster, volumeName, operation);
  const result = await cluster.caller.call(holder, rollbackOperation, { volumeName, name }).catch(async (error) => {
    // If the node did not respond, it may still be replacing the data, so the pods must keep waiting.
    if (error instanceof StatusError && error.code < 500) await release();
    throw error;
  });
  await release();
  return result;
}
