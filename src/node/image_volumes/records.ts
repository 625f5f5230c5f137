/**
 * Reads and writes the PersistentVolumes and claims that track the Docker volumes behind an image's VOLUME paths. A
 * "slot" is the set of volumes that one replica of a Compose service uses.
 */

import type { Client } from "../../client/client.ts";
import { deploymentKind } from "../../kinds/apps/deployment.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { type PersistentVolume, persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import type { Observed } from "../../kinds/kind.ts";
import { ignoreAlreadyExists, isNotFound } from "../../kinds/meta/status_error.ts";
import { volumeAnnotations } from "../../kinds/storage/volume_annotations.ts";
import { describeHold, holdOf } from "../../kinds/storage/volume_hold.ts";
import {
  type ComposeService,
  composeProjectLabel,
  type ImageVolume,
  imageVolumeKey,
  imageVolumeOf,
  isClaimed,
  isFromDeletedNamespace,
  isSameService,
  lastPodAnnotation,
  lastUsedAnnotation,
} from "../../wherry_api/storage/image_volumes.ts";

export interface RecordedVolume extends ImageVolume {
  readonly volume: Observed<PersistentVolume>;
  readonly lastPodUid: string | undefined;
  /** When a pod last used the volume, or 0 if unknown. */
  readonly lastUsedMs: number;
  /** True while the volume has a claim. Once its claim has been deleted, the volume is never mounted again. */
  readonly hasActiveClaim: boolean;
}

/**
 * The nominal size of each volume. Docker does not enforce a size, so the value is kept small to use little of the
 * namespace's quota.
 */
const nominalSize = { storage: "1Mi" };
const mergePatch = "application/merge-patch+json";

/**
 * Lists a service's volumes on a node. Reads directly from the API, because a stale cache could assign deleted data
 * or an empty volume to a pod.
 */
export async function listRecordedVolumes(
  client: Client,
  service: ComposeService,
  node: string,
): Promise<RecordedVolume[]> {
  const labelSelector = `${imageVolumeKey},${composeProjectLabel}=${service.project}`;
  const { items } = await client.list(persistentVolumeKind, { labelSelector });
  const claims = await client.list(persistentVolumeClaimKind, { namespace: service.namespace, labelSelector });
  const namespace = await client.get(namespaceKind, { name: service.namespace });
  return items.flatMap((volume) => {
    const record = imageVolumeOf(volume);
    if (record?.node !== node || !isSameService(record, service)) return [];
    const uid = volume.spec.claimRef?.uid;
    // If `claimRef` has no UID, the volume is not bound yet, and its claim is assumed to be on its way. The exception
    // is a volume left over from a deleted namespace of the same name. Such a volume has a claim only if a PVC with the
    // expected name exists, for example after a backup was restored.
    const hasClaim = uid
      ? claims.items.some(({ metadata }) => metadata.uid === uid && !metadata.deletionTimestamp)
      : !isFromDeletedNamespace(volume, namespace) ||
        claims.items.some(({ metadata }) => metadata.name === volume.spec.claimRef?.name);
    const lastPodUid = volume.metadata.annotations?.[lastPodAnnotation];
    const lastUsedMs = Number(volume.metadata.annotations?.[lastUsedAnnotation]) || 0;
    return [{ ...record, volume, lastPodUid: lastPodUid, lastUsedMs, hasActiveClaim: isClaimed(volume) && hasClaim }];
  });
}

/**
 * Returns the slots that must not be mounted now, with the reason for each. Covers the service's slots on all nodes.
 * Restoring a backup can make a slot unavailable in two ways:
 * - A volume has a "hold", a marker that blocks mounting while its data is being replaced.
 * - A claim has no volume, because the backup contained no data for that claim.
 */
export async function unavailableSlots(client: Client, service: ComposeService): Promise<Map<string, string>> {
  const labelSelector = `${imageVolumeKey},${composeProjectLabel}=${service.project}`;
  const claims = await client.list(persistentVolumeClaimKind, { namespace: service.namespace, labelSelector });
  const { items } = await client.list(persistentVolumeKind, { labelSelector });
  const slots = new Map<string, string>();
  for (const claim of claims.items) {
    const record = imageVolumeOf(claim);
    if (record === undefined || !isSameService(record, service) || claim.metadata.deletionTimestamp) continue;
    const volume = items.find(
      ({ metadata, spec }) => metadata.name === claim.spec.volumeName && spec.claimRef?.namespace === service.namespace,
    );
    const hold = volume && holdOf(volume);
    if (hold !== undefined) slots.set(record.slot, `${record.path}: ${describeHold(hold)}`);
    else if (volume === undefined)
      slots.set(
        record.slot,
        `${record.path}: its volume is missing. To start empty, delete the claim ${claim.metadata.name}`,
      );
  }
  return slots;
}

/** The names of all recorded Docker volumes of a node. */
export async function recordedDockerVolumesOn(client: Client, node: string): Promise<string[]> {
  const { items } = await client.list(persistentVolumeKind, { labelSelector: imageVolumeKey });
  return items.map(imageVolumeOf).flatMap((record) => (record?.node === node ? [record.dockerVolume] : []));
}

const labelsOf = ({ project }: ImageVolume) => ({ [composeProjectLabel]: project, [imageVolumeKey]: "true" });

/** A name such as "db.var-lib-mysql.x7k2p". The dots prevent conflicts with the claims that a Compose file declares. */
function claimNameOf({ service, path }: ImageVolume, id: string): string {
  const slug = (path.toLowerCase().match(/[a-z0-9]+/g) ?? ["root"]).join("-").slice(0, 60).replace(/-$/, "");
  return `${service}.${slug}.${id.slice(0, 5)}`;
}

/**
 * Creates the PersistentVolume for a Docker volume. `id` is a random suffix, and `hostPath` is the Docker volume's
 * directory.
 */
export function createVolume(
  client: Client,
  record: ImageVolume,
  {
    id,
    hostPath,
    podUid,
    nowMs,
  }: { readonly id: string; readonly hostPath: string; readonly podUid: string; readonly nowMs?: number },
): Promise<Observed<PersistentVolume>> {
  const nodeRequirement = { key: "kubernetes.io/hostname", operator: "In", values: [record.node] };
  return client.create(persistentVolumeKind, {
    metadata: {
      name: `compose-${id}`,
      labels: labelsOf(record),
      annotations: {
        [volumeAnnotations.provisionedBy]: imageVolumeKey,
        [imageVolumeKey]: JSON.stringify(record),
        [lastPodAnnotation]: podUid,
        ...(nowMs !== undefined && { [lastUsedAnnotation]: String(Math.floor(nowMs)) }),
      },
    },
    spec: {
      accessModes: ["ReadWriteOnce"],
      capacity: nominalSize,
      claimRef: { namespace: record.namespace, name: claimNameOf(record, id) },
      local: { path: hostPath },
      nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions: [nodeRequirement] }] } },
      persistentVolumeReclaimPolicy: "Delete",
    },
  });
}

/** Creates the volume's claim. Does nothing if the volume has ever been bound. */
export async function ensureClaim(
  client: Client,
  volume: Observed<PersistentVolume>,
  record: ImageVolume,
): Promise<void> {
  const { claimRef } = volume.spec;
  if (claimRef?.name === undefined || claimRef.uid) return;
  const annotations = { [imageVolumeKey]: JSON.stringify(imageVolumeOf(volume)) };
  await client
    .create(persistentVolumeClaimKind, {
      metadata: { namespace: record.namespace, name: claimRef.name, labels: labelsOf(record), annotations },
      spec: {
        accessModes: ["ReadWriteOnce"],
        resources: { requests: nominalSize },
        storageClassName: "",
        volumeName: volume.metadata.name,
      },
    })
    .catch(ignoreAlreadyExists);
}

export async function markUsed(
  client: Client,
  { volume }: RecordedVolume,
  podUid: string,
  nowMs: number,
): Promise<void> {
  const annotations = { [lastPodAnnotation]: podUid, [lastUsedAnnotation]: String(Math.floor(nowMs)) };
  const patch = { metadata: { annotations } };
  await client.patch(persistentVolumeKind, volume.metadata, mergePatch, patch);
}

/**
 * Sets the service's Deployment to the Recreate strategy. In a rolling update, the old pod still uses the volumes when
 * the new pod starts, so the new pod would get empty volumes.
 */
export async function ensureRecreateStrategy(
  client: Client,
  { namespace, project, service }: ComposeService,
): Promise<void> {
  const name = { namespace, name: service };
  try {
    const { metadata, spec } = await client.get(deploymentKind, name);
    if (metadata.labels?.[composeProjectLabel] !== project || spec.strategy?.type === "Recreate") return;
    await client.patch(deploymentKind, name, mergePatch, {
      spec: { strategy: { type: "Recreate", rollingUpdate: null } },
    });
  } catch (error) {
    // There is no Deployment if the service runs as a Job or a DaemonSet.
    if (!isNotFound(error)) throw error;
  }
}
