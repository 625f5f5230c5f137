/** The PersistentVolumes and claims that record image volumes. */

import {
  type ComposeService,
  composeProjectLabel,
  type ImageVolume,
  imageVolumeKey,
  imageVolumeOf,
  isClaimed,
  isLeftBehind,
  isSameService,
  lastPodAnnotation,
  lastUsedAnnotation,
} from "../../additions/wherry_api/storage/image_volumes.ts";
import type { Client } from "../../client/client.ts";
import { deploymentKind } from "../../kinds/apps/deployment.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { type PersistentVolume, persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import type { Observed } from "../../kinds/kind.ts";
import { isAlreadyExists, isNotFound } from "../../kinds/meta/status_error.ts";
import { volumeAnnotations } from "../../kinds/storage/volume_annotations.ts";
import { describeHold, holdOf } from "../../kinds/storage/volume_hold.ts";

export interface Recorded extends ImageVolume {
  readonly volume: Observed<PersistentVolume>;
  readonly lastPod: string | undefined;
  /** 0 if it is not known. */
  readonly lastUsedMs: number;
  /** False once the claim was deleted: the volume is not mounted again. */
  readonly isLive: boolean;
}

/** Docker volumes have no size, so a small nominal size is used to spare the namespace's quota. */
const nominalSize = { storage: "1Mi" };
const mergePatch = "application/merge-patch+json";

/** Reads from the API, because a stale cache could hand out deleted data, or an empty volume. */
export async function recordsOf(client: Client, service: ComposeService, node: string): Promise<Recorded[]> {
  const labelSelector = `${imageVolumeKey},${composeProjectLabel}=${service.project}`;
  const { items } = await client.list(persistentVolumeKind, { labelSelector });
  const claims = await client.list(persistentVolumeClaimKind, { namespace: service.namespace, labelSelector });
  const namespace = await client.get(namespaceKind, { name: service.namespace });
  return items.flatMap((volume) => {
    const record = imageVolumeOf(volume);
    if (record?.node !== node || !isSameService(record, service)) return [];
    const uid = volume.spec.claimRef?.uid;
    // A restore creates both the volume and its claim, and they may not be bound yet.
    const hasClaim = uid
      ? claims.items.some(({ metadata }) => metadata.uid === uid && !metadata.deletionTimestamp)
      : !isLeftBehind(volume, namespace) ||
        claims.items.some(({ metadata }) => metadata.name === volume.spec.claimRef?.name);
    const lastPod = volume.metadata.annotations?.[lastPodAnnotation];
    const lastUsedMs = Number(volume.metadata.annotations?.[lastUsedAnnotation]) || 0;
    return [{ ...record, volume, lastPod, lastUsedMs, isLive: isClaimed(volume) && hasClaim }];
  });
}

/**
 * The slots of a service, on any node, that must not be mounted now, each with the reason. A restore holds a volume
 * while it replaces its data, and creates a claim without a volume if it has no data for it.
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
export async function dockerVolumesOn(client: Client, node: string): Promise<string[]> {
  const { items } = await client.list(persistentVolumeKind, { labelSelector: imageVolumeKey });
  return items.map(imageVolumeOf).flatMap((record) => (record?.node === node ? [record.dockerVolume] : []));
}

const labelsOf = ({ project }: ImageVolume) => ({ [composeProjectLabel]: project, [imageVolumeKey]: "true" });

/** A name such as "db.var-lib-mysql.x7k2p". The dots prevent conflicts with the claims that a Compose file declares. */
function claimNameOf({ service, path }: ImageVolume, id: string): string {
  const slug = (path.toLowerCase().match(/[a-z0-9]+/g) ?? ["root"]).join("-").slice(0, 60).replace(/-$/, "");
  return `${service}.${slug}.${id.slice(0, 5)}`;
}

/** `id` is random, and `hostPath` is the Docker volume's directory. */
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
  const onNode = { key: "kubernetes.io/hostname", operator: "In", values: [record.node] };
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
      nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions: [onNode] }] } },
      persistentVolumeReclaimPolicy: "Delete",
    },
  });
}

/** Creates the volume's claim, unless the volume was bound before. */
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
    .catch((error: unknown) => {
      if (!isAlreadyExists(error)) throw error;
    });
}

export async function markUsed(client: Client, { volume }: Recorded, podUid: string, nowMs: number): Promise<void> {
  const annotations = { [lastPodAnnotation]: podUid, [lastUsedAnnotation]: String(Math.floor(nowMs)) };
  const patch = { metadata: { annotations } };
  await client.patch(persistentVolumeKind, volume.metadata, mergePatch, patch);
}

/** In a rolling update the new pod would start while the old one still has the volumes, and would get empty ones. */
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
    // The service is a Job or a DaemonSet.
    if (!isNotFound(error)) throw error;
  }
}
