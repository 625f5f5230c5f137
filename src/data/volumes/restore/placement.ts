/**
 * Finds the node that has a volume's data, and builds the PersistentVolume for data that is restored on another node or
 * under another name. These functions do no I/O.
 *
 * If a Compose service runs an image that declares a VOLUME path, the data at that path is stored in a Docker volume.
 * This file calls it an "image volume".
 */
import { type PersistentVolume, persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { mutableCopy, type Observed } from "../../../kinds/kind.ts";
import { integerValue, parseQuantity } from "../../../kinds/machinery/quantity.ts";
import { isReplicated, replicaRecordOf } from "../../../kinds/storage/replicated.ts";
import { volumeAnnotations } from "../../../kinds/storage/volume_annotations.ts";
import { imageVolumeKey, imageVolumeOf } from "../../../wherry_api/storage/image_volumes.ts";
import { localPathFinalizer, localPathLocation, localPathProvisioner } from "../../../wherry_api/storage/local_path.ts";
import type { Target } from "./operations.ts";

export type Volume = Observed<PersistentVolume>;

const hostnameLabel = "kubernetes.io/hostname";

/**
 * Returns the node that stores a `local` or replicated volume. Returns undefined for other volume types, because
 * backups do not save them.
 */
export function nodeOfVolume(volume: Volume): string | undefined {
  if (isReplicated(volume)) return replicaRecordOf(volume)?.holder;
  const { local, nodeAffinity, volumeMode } = volume.spec;
  if (local === undefined || volumeMode === "Block") return undefined;
  const nodes = (nodeAffinity?.required?.nodeSelectorTerms ?? [])
    .flatMap((term) => [...(term.matchExpressions ?? []), ...(term.matchFields ?? [])])
    .filter(({ key, operator }) => (key === hostnameLabel || key === "metadata.name") && operator === "In")
    .flatMap(({ values }) => values ?? []);
  return nodes.length === 1 ? nodes[0] : undefined;
}

export function restoreTargetOf(volume: Volume): Target {
  const { local, capacity, storageClassName } = volume.spec;
  const hasSizeLimit = isReplicated(volume) || (localPathLocation(volume) !== undefined && Boolean(storageClassName));
  const limitBytes = hasSizeLimit ? integerValue(parseQuantity(capacity?.storage ?? "0")) : 0;
  return {
    volume: volume.metadata.name,
    directory: local?.path.replace(/\/+/g, "/").replace(/\/$/, ""),
    dockerVolume: imageVolumeOf(volume)?.dockerVolume,
    limitBytes: limitBytes > 0 ? limitBytes : undefined,
  };
}

/** The name that the `local-path` provisioner gives a volume's directory. */
export const directoryName = ({ metadata, spec: { claimRef } }: Volume): string =>
  `${metadata.name}_${claimRef?.namespace ?? ""}_${claimRef?.name ?? ""}`;

/** Returns a copy of a `local` volume that points at the given node and path. */
export function withLocation(volume: Volume, nodeName: string, path: string): Volume {
  const { metadata, spec } = volume;
  const nodeSelectorTerms = [{ matchExpressions: [{ key: hostnameLabel, operator: "In", values: [nodeName] }] }];
  const imageVolume = imageVolumeOf(volume);
  const annotations = {
    ...metadata.annotations,
    ...(imageVolume && { [imageVolumeKey]: JSON.stringify({ ...imageVolume, node: nodeName }) }),
  };
  return {
    ...volume,
    metadata: { ...metadata, annotations },
    spec: { ...spec, local: { ...spec.local, path }, nodeAffinity: { required: { nodeSelectorTerms } } },
  };
}

export interface NewIdentity {
  readonly volumeName: string;
  readonly namespace: string;
  readonly claimName: string;
  readonly claimUid: string | undefined;
  /**
   * If true, an image volume becomes an ordinary volume, which the Compose service no longer mounts. Has no effect on
   * other kinds of volume.
   */
  readonly isDetached: boolean;
  /** The ID of the service replica that an image volume belongs to (default: unchanged). */
  readonly slot?: string | undefined;
}

/** Returns a copy of a backed-up volume with a new name and claim. The caller must still assign the copy to a node. */
export function withIdentity(old: Volume, identity: NewIdentity): Volume {
  const { volumeName, namespace, claimName, claimUid, isDetached, slot } = identity;
  const imageVolume = imageVolumeOf(old);
  const becomesOrdinary = imageVolume !== undefined && isDetached;
  const provisioner = becomesOrdinary
    ? localPathProvisioner
    : old.metadata.annotations?.[volumeAnnotations.provisionedBy];
  const annotations: Record<string, string> = provisioner ? { [volumeAnnotations.provisionedBy]: provisioner } : {};
  if (imageVolume !== undefined && !becomesOrdinary) {
    const dockerVolume = `wherry_${namespace}_${imageVolume.project}_${imageVolume.service}_${volumeName.slice(-12)}`;
    annotations[imageVolumeKey] = JSON.stringify({
      ...imageVolume,
      namespace,
      dockerVolume,
      slot: slot ?? imageVolume.slot,
    });
  }
  const claimRef = { apiVersion: "v1", kind: "PersistentVolumeClaim", namespace, name: claimName, uid: claimUid };
  return {
    ...old,
    metadata: {
      ...old.metadata,
      ...(becomesOrdinary && { labels: {}, finalizers: [localPathFinalizer] }),
      name: volumeName,
      annotations,
    },
    spec: { ...old.spec, claimRef, csi: old.spec.csi && { ...old.spec.csi, volumeHandle: volumeName } },
  };
}

/** The volume without the fields that the API server assigns. */
export function manifestOfVolume(volume: Volume): PersistentVolume {
  const { metadata, spec } = mutableCopy(volume);
  const { name, labels, annotations, finalizers } = metadata;
  const { apiVersion, kind } = persistentVolumeKind;
  return { apiVersion, kind, metadata: { name, labels, annotations, finalizers }, spec };
}

/** "shop/data", or the volume's name if it has no claim. */
export function displayName({ metadata, spec: { claimRef } }: Volume): string {
  return claimRef?.name ? `${claimRef.namespace}/${claimRef.name}` : metadata.name;
}
