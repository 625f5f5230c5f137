/** Restores the data of one claim into a running cluster: in place, or as a new claim with a new volume. */
import { createHash } from "node:crypto";
import { BackupError } from "../../backup/backup_error.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { type PersistentVolumeClaim, persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { editable, type Observed } from "../../kinds/kind.ts";
import { isAlreadyExists } from "../../kinds/meta/status_error.ts";
import { imageVolumeKey, imageVolumeOf } from "../../kinds/storage/image_volumes.ts";
import { isReplicated, replicaRecordOf, whyNotMountable } from "../../kinds/storage/replicated.ts";
import { volumeAnnotations } from "../../kinds/storage/volume_annotations.ts";
import type { Repository } from "../backup/repository.ts";
import type { Snapshot } from "../backup/restic.ts";
import type { VolumeCluster } from "../operations/cluster.ts";
import { mappedNode, type NodeMap } from "./node_map.ts";
import { inspectTarget } from "./operations.ts";
import { nodeOfVolume, renamed, targetOf, type Volume } from "./placement.ts";
import {
  find,
  nextEpoch,
  placeVolume,
  type RestoredVolume,
  type RestoreListener,
  restoreVolume,
  type VolumeRestore,
} from "./restore_volume.ts";

type Claim = Observed<PersistentVolumeClaim>;

export interface ClaimRestore {
  readonly repository: Repository;
  readonly snapshot: Snapshot;
  /** The claim and its volume as they are in the backup, and the node that saved the data. */
  readonly claim: Claim;
  readonly volume: Volume;
  readonly savedOn: string;
  /** The claim to restore into. It is created if it does not exist. */
  readonly into: { readonly namespace: string; readonly name: string };
  /** Without it, an existing claim is an error. */
  readonly inPlace: boolean;
  readonly path?: string | undefined;
  readonly nodeMap: NodeMap;
  /** The command that finishes this restore if it is interrupted. */
  readonly finish: string;
}

export interface RestoredClaim extends RestoredVolume {
  readonly nodeName: string;
}

type Placement = Pick<VolumeRestore, "volume" | "nodeName" | "epoch">;

export async function restoreClaim(
  cluster: VolumeCluster,
  request: ClaimRestore,
  listener: RestoreListener,
): Promise<RestoredClaim> {
  const { client } = cluster;
  const { into, inPlace } = request;
  const label = `${into.namespace}/${into.name}`;
  const claim = await find(client, persistentVolumeClaimKind, into);
  if (claim !== undefined && !inPlace)
    throw new BackupError(
      `the claim ${label} exists. Add --in-place to replace its data, or --new-name NAME to restore beside it`,
    );
  if (claim?.metadata.deletionTimestamp !== undefined)
    throw new BackupError(`the claim ${label} is being deleted. Wait until it is gone, and restore again`);
  const volumeName = claim?.spec.volumeName;
  const current = volumeName ? await find(client, persistentVolumeKind, { name: volumeName }) : undefined;
  const owner = current?.spec.claimRef;
  if (current !== undefined && (owner?.namespace !== into.namespace || owner.name !== into.name))
    throw new BackupError(
      `the claim ${label} names the volume ${volumeName}, but is not bound to it. Delete the claim first`,
    );
  const placement = await (current ? placeExisting(cluster, request, current) : placeNew(cluster, request, claim));
  const restored = await restoreVolume(cluster, { ...request, ...placement }, listener);
  if (current === undefined) await bindClaim(cluster, request, claim, placement.volume);
  return { ...restored, nodeName: placement.nodeName };
}

/** The node that replaces `oldNode`: the mapped one, else that node itself, else the first node that is ready. */
export async function chooseNode({ client }: VolumeCluster, nodeMap: NodeMap, oldNode: string): Promise<string> {
  const names = (await client.list(nodeKind)).items.map(({ metadata }) => metadata.name);
  const mapped = mappedNode(nodeMap, oldNode);
  if (mapped !== undefined && !names.includes(mapped))
    throw new BackupError(`node ${oldNode} is mapped to ${mapped}, which is not in the cluster: ${names.join(", ")}`);
  return mapped ?? (names.includes(oldNode) ? oldNode : (await readyNodes({ client }))[0]);
}

/** By name, with cordoned nodes last. */
export async function readyNodes({ client }: Pick<VolumeCluster, "client">): Promise<[string, ...string[]]> {
  const [first, ...others] = (await client.list(nodeKind)).items
    .filter(({ status }) => status.conditions?.some(({ type, status }) => type === "Ready" && status === "True"))
    .sort((a, b) => Number(a.spec.unschedulable ?? false) - Number(b.spec.unschedulable ?? false))
    .map(({ metadata }) => metadata.name);
  if (first === undefined) throw new BackupError("no node is ready, so no data can be restored: see wherry get nodes");
  return [first, ...others];
}

async function placeExisting(cluster: VolumeCluster, request: ClaimRestore, volume: Volume): Promise<Placement> {
  const { name } = volume.metadata;
  const oldNode = nodeOfVolume(volume);
  if (oldNode === undefined)
    throw new BackupError(
      `volume ${name} is not a local or replicated volume, so it cannot be restored in place. Restore with --new-name, and copy the files`,
    );
  const nodeName = await chooseNode(cluster, request.nodeMap, oldNode);
  const isMoved = nodeName !== oldNode;
  if (isMoved && (await find(cluster.client, nodeKind, { name: oldNode })) !== undefined)
    throw new BackupError(
      `volume ${name} is on node ${oldNode}, which may still be using it. If that node is permanently lost, run "wherry delete node ${oldNode}" first. Otherwise, use "wherry volume move"`,
    );
  const record = replicaRecordOf(volume);
  const needsEpoch = isReplicated(volume) && (isMoved || record?.state === "Conflict");
  if (request.path !== undefined && (isMoved || needsEpoch))
    throw new BackupError(`volume ${name} has no usable data to restore one path into. Restore the entire volume`);
  if (needsEpoch) {
    const { epoch } = await cluster.caller.call(nodeName, inspectTarget, { target: targetOf(volume) });
    return { volume, nodeName, epoch: nextEpoch(volume, epoch) };
  }
  const problem = record && whyNotMountable(record, nodeName);
  if (problem !== undefined) throw new BackupError(`volume ${name} cannot be restored now, because ${problem}`);
  return { volume: isMoved || imageVolumeOf(volume) ? await placeVolume(cluster, volume, nodeName) : volume, nodeName };
}

async function placeNew(cluster: VolumeCluster, request: ClaimRestore, claim: Claim | undefined): Promise<Placement> {
  const { into, volume: old } = request;
  const nodeName = await chooseNode(cluster, request.nodeMap, request.savedOn);
  const found = claim?.spec.volumeName || (await findVolumeName(cluster, request));
  // An interrupted run has created the volume, but not the claim.
  if (typeof found !== "string") return placeExisting(cluster, request, found);
  const volume = renamed(old, {
    volumeName: found,
    namespace: into.namespace,
    claimName: into.name,
    claimUid: claim?.metadata.uid,
    isDetached: into.name !== request.claim.metadata.name || request.path !== undefined,
  });
  return { volume: await placeVolume(cluster, volume, nodeName), nodeName, epoch: isReplicated(old) ? 1 : undefined };
}

/** A free name, which is the same in a repeated run, or the volume that such a run has created. */
async function findVolumeName({ client }: VolumeCluster, { snapshot, into }: ClaimRestore): Promise<string | Volume> {
  const { uid } = (await client.get(namespaceKind, { name: into.namespace })).metadata;
  for (let attempt = 0; ; attempt++) {
    const hash = createHash("sha256").update(`${snapshot.id}/${uid}/${into.name}/${attempt}`).digest("hex");
    const name = hash.replace(/^(.{8})(.{4})(.{4})(.{4})(.{12}).*/, "pvc-$1-$2-$3-$4-$5");
    const volume = await find(client, persistentVolumeKind, { name });
    if (volume === undefined) return name;
    const { claimRef } = volume.spec;
    if (claimRef?.namespace === into.namespace && claimRef.name === into.name && !claimRef.uid) return volume;
  }
}

/** The claim comes last, so that no pod can start before the data is complete. */
async function bindClaim({ client }: VolumeCluster, request: ClaimRestore, claim: Claim | undefined, volume: Volume) {
  const { into } = request;
  const volumeName = volume.metadata.name;
  const bound = { [volumeAnnotations.boundByController]: "yes" };
  if (claim !== undefined) {
    // This fails if the claim got another volume in the meantime, because volumeName is immutable.
    await client.patch(persistentVolumeClaimKind, into, "application/merge-patch+json", { spec: { volumeName } });
    return;
  }
  const { metadata, spec } = editable(request.claim);
  const { dataSource: _source, dataSourceRef: _reference, ...kept } = spec;
  const own = Object.entries(metadata.annotations ?? {}).filter(
    ([key]) => key !== imageVolumeKey && !bindingAnnotation.test(key),
  );
  const record = volume.metadata.annotations?.[imageVolumeKey];
  const annotations = { ...Object.fromEntries(own), ...bound, ...(record && { [imageVolumeKey]: record }) };
  const isDetached = imageVolumeOf(request.claim) !== undefined && record === undefined;
  try {
    await client.create(persistentVolumeClaimKind, {
      metadata: { ...into, labels: isDetached ? {} : metadata.labels, annotations },
      spec: { ...kept, volumeName },
    });
  } catch (error) {
    if (!isAlreadyExists(error)) throw error;
    throw new BackupError(
      `the claim ${into.namespace}/${into.name} was created during the restore. Restore again with --in-place, and then delete the unused volume ${volumeName}`,
    );
  }
}

const bindingAnnotation = /^(pv\.kubernetes\.io|volume\.(beta\.)?kubernetes\.io)\//;
