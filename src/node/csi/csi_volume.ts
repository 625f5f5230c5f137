/**
 * Builds the description of a volume that is sent to its CSI driver, and computes the volume's paths on this node. The
 * paths match the Kubernetes kubelet's, because some drivers rely on them. Does no I/O.
 */
import type { PersistentVolumeSpec } from "../../kinds/core/persistent_volume_spec.ts";
import type { SecretReference } from "../../kinds/core/reference.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import { inlineVolumeHandle, stagingDirectoryName } from "../../kinds/storage/csi_names.ts";
import type { KubeletRoot } from "../kubelet_root.ts";
import type { VolumeRequest } from "../volumes/storage_plugin.ts";
import type { csiAccessModes, StringMap } from "./csi_messages.ts";

export interface SecretRef {
  readonly namespace: string;
  readonly name: string;
}

export interface CsiVolume {
  readonly driver: string;
  readonly handle: string;
  /** The PersistentVolume's name. For an inline volume, the volume's name in the pod spec. */
  readonly name: string;
  readonly isInline: boolean;
  readonly isBlock: boolean;
  readonly attributes: StringMap;
  readonly fsType: string;
  readonly mountOptions: readonly string[];
  /** The access mode that is sent to the driver: the first of `accessModes` (default: ReadWriteOnce). */
  readonly accessMode: string;
  readonly accessModes: readonly string[];
  readonly stageSecret: SecretRef | undefined;
  readonly publishSecret: SecretRef | undefined;
  readonly expandSecret: SecretRef | undefined;
}

function toSecretRef(reference: DeepReadonly<SecretReference> | undefined) {
  if (!reference?.name) return undefined;
  return { namespace: reference.namespace ?? "", name: reference.name };
}

function persistentCsiVolume(name: string, spec: DeepReadonly<PersistentVolumeSpec>): CsiVolume {
  const { csi, accessModes = [], mountOptions = [], volumeMode } = spec;
  if (csi === undefined) throw new Error(`the volume ${name} has no csi source`);
  return {
    driver: csi.driver,
    handle: csi.volumeHandle,
    name,
    isInline: false,
    isBlock: volumeMode === "Block",
    attributes: csi.volumeAttributes ?? {},
    fsType: csi.fsType ?? "",
    mountOptions,
    accessMode: accessModes[0] ?? "ReadWriteOnce",
    accessModes,
    stageSecret: toSecretRef(csi.nodeStageSecretRef),
    publishSecret: toSecretRef(csi.nodePublishSecretRef),
    expandSecret: toSecretRef(csi.nodeExpandSecretRef),
  };
}

export function csiVolumeOf({ pod, volume, name, persistent }: VolumeRequest): CsiVolume {
  if (persistent !== undefined) return persistentCsiVolume(name, persistent.volume.spec);
  const { csi } = volume;
  if (csi === undefined) throw new Error(`the volume ${name} has no csi source`);
  const { namespace = "" } = pod.metadata;
  return {
    driver: csi.driver,
    handle: inlineVolumeHandle(pod.metadata.uid, volume.name),
    name,
    isInline: true,
    isBlock: false,
    attributes: csi.volumeAttributes ?? {},
    fsType: csi.fsType ?? "",
    mountOptions: [],
    accessMode: "ReadWriteOnce",
    accessModes: [],
    stageSecret: undefined,
    publishSecret: toSecretRef({ namespace, name: csi.nodePublishSecretRef?.name ?? "" }),
    expandSecret: undefined,
  };
}

/**
 * Maps a Kubernetes access mode to a CSI access mode. `supportsSingleNodeMultiWriter` is true if the driver has the
 * SINGLE_NODE_MULTI_WRITER capability.
 */
export function driverAccessMode(mode: string, supportsSingleNodeMultiWriter: boolean): keyof typeof csiAccessModes {
  if (mode === "ReadOnlyMany") return "multiNodeReaderOnly";
  if (mode === "ReadWriteMany") return "multiNodeMultiWriter";
  if (!supportsSingleNodeMultiWriter) return "singleNodeWriter";
  return mode === "ReadWriteOncePod" ? "singleNodeSingleWriter" : "singleNodeMultiWriter";
}

/** Whether the kubelet applies the pod's fsGroup to the volume, according to the driver's `fsGroupPolicy`. */
export function kubeletAppliesFsGroup(
  { isInline, fsType, accessModes }: CsiVolume,
  policy: string | undefined,
): boolean {
  if (policy === "None" || policy === "File") return policy === "File";
  const isSingleNode = isInline || accessModes.some((mode) => mode === "ReadWriteOnce" || mode === "ReadWriteOncePod");
  return fsType !== "" && isSingleNode;
}

/** The path at which a volume is staged. All pods on the node share it. */
export function stagingPath(kubeletRoot: KubeletRoot, { driver, handle, name, isBlock }: CsiVolume): string {
  const base = `${kubeletRoot.pluginsDir}/kubernetes.io/csi`;
  return isBlock
    ? `${base}/volumeDevices/staging/${name}`
    : `${base}/${driver}/${stagingDirectoryName(handle)}/globalmount`;
}

/** The path at which a volume is published for one pod. */
export function targetPath(
  kubeletRoot: KubeletRoot,
  { name, isBlock }: CsiVolume,
  pod: { uid: string; podDirectory: string },
) {
  return isBlock
    ? `${kubeletRoot.pluginsDir}/kubernetes.io/csi/volumeDevices/publish/${name}/${pod.uid}`
    : `${pod.podDirectory}/volumes/kubernetes.io~csi/${name}/mount`;
}
