/** Volumes that are directories on a node's disk: the definitions that the controllers and the nodes share. */
import type { PersistentVolume } from "../core/persistent_volume.ts";
import type { PersistentVolumeClaim } from "../core/persistent_volume_claim.ts";
import type { Observed } from "../kind.ts";
import type { DeepReadonly } from "../schema.ts";
import type { StorageClass } from "./storage_class.ts";
import { volumeAnnotations } from "./volume_annotations.ts";

/** As on k3s, so that classes which were written for it work here. */
export const localPathProvisioner = "rancher.io/local-path";

export const localPathClass: StorageClass = {
  metadata: { name: "local-path", annotations: { "storageclass.kubernetes.io/is-default-class": "true" } },
  provisioner: localPathProvisioner,
  reclaimPolicy: "Delete",
  volumeBindingMode: "WaitForFirstConsumer",
  allowVolumeExpansion: true,
};

/** Keeps a volume's object until its directory is gone, or was given up. */
export const localPathFinalizer = "wherry.io/local-path";

/**
 * The path of a hostPath volume that a person made for a try: below /tmp, with the policy Delete. Kubernetes removes those itself, and no others
 * of that type.
 */
export function deletableHostPath({ metadata, spec }: Observed<PersistentVolume>): string | undefined {
  const isProvisioned = metadata.annotations?.[volumeAnnotations.provisionedBy] !== undefined;
  const path = spec.hostPath?.path ?? "";
  const isPassing = /^\/tmp\/[^/]/.test(path) && !path.split("/").includes("..");
  return isPassing && !isProvisioned && spec.persistentVolumeReclaimPolicy === "Delete" ? path : undefined;
}

const hostName = "kubernetes.io/hostname";

/** The volume for a claim, in a directory of its own below `baseDirectory`. One claim has one name: two nodes can never both make it. */
export function localPathVolume(
  claim: Observed<PersistentVolumeClaim>,
  storageClass: DeepReadonly<StorageClass>,
  nodeName: string,
  baseDirectory: string,
): PersistentVolume & { readonly metadata: { readonly name: string } } {
  const { namespace = "", name, uid, resourceVersion } = claim.metadata;
  const volumeName = `pvc-${uid}`;
  const requirement = { key: hostName, operator: "In", values: [nodeName] };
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

/** Node and directory of a volume that `localPathVolume` made; undefined for any other, also one that only says so. */
export function localPathLocation({
  metadata,
  spec,
}: Observed<PersistentVolume>): { readonly nodeName: string; readonly path: string } | undefined {
  const { claimRef, local, nodeAffinity } = spec;
  if (metadata.annotations?.[volumeAnnotations.provisionedBy] !== localPathProvisioner) return undefined;
  const [term] = nodeAffinity?.required?.nodeSelectorTerms ?? [];
  const nodeName = term?.matchExpressions?.find(({ key }) => key === hostName)?.values?.[0];
  const directory = directoryName(metadata.name, claimRef?.namespace ?? "", claimRef?.name ?? "");
  if (nodeName === undefined || !local?.path.endsWith(`/${directory}`)) return undefined;
  return { nodeName, path: local.path };
}
