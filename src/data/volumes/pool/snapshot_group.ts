/**
 * Finds the volumes that must be snapshotted or rolled back together with a PVC. They form the PVC's "group": all the
 * volumes that the same pods use. Only replicated volumes with the same holder (the node that serves them) can be
 * snapshotted together.
 */
import type { Client } from "../../../client/client.ts";
import { takeInventory } from "../../../cluster/inventory/inventory.ts";
import { persistentVolumeClaimKind } from "../../../kinds/core/persistent_volume_claim.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { type ReplicaRecord, replicaRecordOf } from "../../../kinds/storage/replicated.ts";
import { holdOf, type VolumeHold } from "../../../kinds/storage/volume_hold.ts";
import { readInventoryInput } from "../groups/read_inventory.ts";
import { replicaGroupOf } from "../replication/groups.ts";

export interface ClaimName {
  readonly namespace: string;
  readonly name: string;
}

export interface SnapshotMember {
  readonly claimName: string;
  readonly volumeName: string;
  /** The volume's replication state. */
  readonly record: ReplicaRecord;
  /** Set while an operation such as a rollback keeps pods from using the volume. */
  readonly hold: VolumeHold | undefined;
}

export interface SnapshotGroup {
  /** The volume of the PVC that the user specified. */
  readonly target: SnapshotMember;
  /** The group's other replicated volumes on the same holder. */
  readonly otherMembers: readonly SnapshotMember[];
  /**
   * The display names of the group's storage that a snapshot cannot include: unreplicated volumes, host paths, and
   * volumes on other nodes.
   */
  readonly excludedDisplayNames: readonly string[];
  /** All replicated volumes in the namespace, including those outside the group. */
  readonly namespaceVolumes: readonly SnapshotMember[];
}

export async function readSnapshotGroup(client: Client, claim: ClaimName): Promise<SnapshotGroup> {
  await client.get(persistentVolumeClaimKind, claim);
  const items = takeInventory(await readInventoryInput(client, claim.namespace));
  const namespaceVolumes = items.flatMap(({ volume, claim: volumeClaim }): SnapshotMember[] => {
    const record = volume && replicaRecordOf(volume);
    if (volume === undefined || record === undefined || volumeClaim === undefined) return [];
    return [{ claimName: volumeClaim.metadata.name, volumeName: volume.metadata.name, record, hold: holdOf(volume) }];
  });
  const target = namespaceVolumes.find(({ claimName }) => claimName === claim.name);
  if (target === undefined) {
    const volume = items.find((item) => item.claim?.metadata.name === claim.name)?.volume;
    if (volume === undefined) throw new StatusError(409, "Conflict", `claim "${claim.name}" has no volume yet`);
    const problem = `claim "${claim.name}" has class "${volume.spec.storageClassName ?? ""}", which has no snapshots`;
    throw new StatusError(400, "BadRequest", `${problem}: use the class "replicated", or "wherry backup now"`);
  }
  // This finds the group even after its workload was deleted, for example by "compose down", because each volume also
  // records which group it belongs to.
  const groupItems = replicaGroupOf(items, target.volumeName).items;
  const included = namespaceVolumes.filter(
    ({ volumeName, record }) =>
      record.holder === target.record.holder && groupItems.some(({ volume }) => volume?.metadata.name === volumeName),
  );
  const excluded = groupItems.filter(
    ({ volume }) => !included.some(({ volumeName }) => volumeName === volume?.metadata.name),
  );
  return {
    target,
    otherMembers: included.filter((member) => member !== target),
    excludedDisplayNames: excluded.map(({ title }) => title),
    namespaceVolumes,
  };
}
