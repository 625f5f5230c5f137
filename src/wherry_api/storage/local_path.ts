/** Volumes that are directories on a node's disk: the definitions that the controllers and the nodes share. */
import type { PersistentVolume } from "../../kinds/core/persistent_volume.ts";
import type { PersistentVolumeClaim } from "../../kinds/core/persistent_volume_claim.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import type { StorageClass } from "../../kinds/storage/storage_class.ts";
import { volumeAnnotations } from "../../kinds/storage/volume_annotations.ts";

/** The provisioner name. It matches k3s, so that StorageClasses written for k3s work unchanged. */
export const localPathProvisioner = "rancher.io/local-path";

export const localPathClassName = "local-path";

export const localPathClass: StorageClass = {
  metadata: { name: localPathClassName, annotations: { "storageclass.kubernetes.io/is-default-class": "true" } },
  provisioner: localPathProvisioner,
  reclaimPolicy: "Delete",
  volumeBindingMode: "WaitForFirstConsumer",
  allowVolumeExpansion: true,
};

/**
 * The finalizer that keeps the PersistentVolume until Wherry has removed its directory, or has given up on removing it.
 */
export const localPathFinalizer = "wherry.io/local-path";

/**
 * Returns the path of a manually created hostPath volume if it is below /tmp and has the reclaim policy Delete. As in
 * Kubernetes, these are the only hostPath volumes whose data is deleted.
 */
export function deletableHostPath({ metadata, spec }: Observed<PersistentVolume>): string | undefined {
  const isProvisioned = metadata.annotations?.[volumeAnnotations.provisionedBy] !== undefined;
  const path = spec.hostPath?.path ?? "";
  const isTemporary = /^\/tmp\/[^/]/.test(path) && !path.split("/").includes("..");
  return isTemporary && !isProvisioned && spec.persistentVolumeReclaimPolicy === "Delete" ? path : undefined;
}

const hostnameLabel = "kubernetes.io/hostname";

/**
 * Builds the volume for a claim, in a dedicated directory below `baseDirectory`. The volume's name is derived from the
 * claim's UID, so two nodes cannot both create a volume for the same claim.
 */
export function localPathVolume(
  claim: Observed<PersistentVolumeClaim>,
  storageClass: DeepReadonly<StorageClass>,
  nodeName: string,
  baseDirectory: string,
): PersistentVolume & { readonly metadata: { readonly name: string } } {
  const { namespace = "", name, uid, resourceVersion } = claim.metadata;
  const volumeName = `pvc-${uid}`;
  const requirement = { key: hostnameLabel, operator: "In", values: [nodeName] };
  return {
    metadata: {
      name: volumeName,
      annotations: { [volumeAnnotations.provisionedBy]: localPathProvisioner },
      finalizers: [localPathFinalizer],
    },
    spec: {
      accessModes: [...(claim.spec.accessModes ?? [])],
      capacity: { storage: claim.spec.resources?.requests?.storage ?? "0" },
      claimRef: { apiVersion: "v1", kind: "PersistentVolumeClaim", namespace, name, uid, resourceVersion },
      local: { path: `${baseDirectory}/${directoryName(volumeName, namespace, name)}` },
      nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions: [requirement] }] } },
      persistentVolumeReclaimPolicy: storageClass.reclaimPolicy ?? "Delete",
      storageClassName: storageClass.metadata?.name ?? "",
      volumeMode: "Filesystem",
    },
  };
}

const directoryName = (volume: string, namespace: string, claim: string) => `${volume}_${namespace}_${claim}`;

/**
 * The node and directory of a volume that `localPathVolume` built. Undefined for any other volume, even if it has the
 * same provisioner annotation.
 */
export function localPathLocation({
  metadata,
  spec,
}: Observed<PersistentVolume>): { readonly nodeName: string; readonly path: string } | undefined {
  const { claimRef, local, nodeAffinity } = spec;
  if (metadata.annotations?.[volumeAnnotations.provisionedBy] !== localPathProvisioner) return undefined;
  const [term] = nodeAffinity?.required?.nodeSelectorTerms ?? [];
  const nodeName = term?.matchExpressions?.find(({ key }) => key === hostnameLabel)?.values?.[0];
  const directory = directoryName(metadata.name, claimRef?.namespace ?? "", claimRef?.name ?? "");
  if (nodeName === undefined || !local?.path.endsWith(`/${directory}`)) return undefined;
  return { nodeName, path: local.path };
}

/** Whether the volume is released, or is being deleted while unbound. */
export function isReleasedOrDeleting({ metadata, status }: Observed<PersistentVolume>): boolean {
  return status.phase === "Released" || (metadata.deletionTimestamp !== undefined && status.phase !== "Bound");
}
