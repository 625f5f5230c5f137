/** Decides how a deleted claim gets its data back. Pure; undelete.ts applies the plans. */
import { z } from "zod";
import type { PersistentVolume } from "../../kinds/core/persistent_volume.ts";
import { editable, type Observed } from "../../kinds/kind.ts";
import { compareQuantities, parseQuantity } from "../../kinds/machinery/quantity.ts";
import { imageVolumeOf } from "../../kinds/storage/image_volumes.ts";
import { localPathLocation } from "../../kinds/storage/local_path.ts";
import { replicaRecordOf } from "../../kinds/storage/replicated.ts";
import { volumeAnnotations } from "../../kinds/storage/volume_annotations.ts";
import { holdAnnotation } from "../../kinds/storage/volume_hold.ts";
import type { NodeEntry, TrashContents } from "./deletions.ts";
import type { Claim } from "./undeleted_objects.ts";

export type Volume = Observed<PersistentVolume>;

/** On a re-created PersistentVolume until its data is back, so that an interrupted undelete can be finished. */
export const recoveryAnnotation = "wherry.io/undeleting";
const Recovery = z.object({ nodeName: z.string(), id: z.string(), path: z.string() });
export type Recovery = z.infer<typeof Recovery>;

export type DataPlan =
  /** The data is in a node's trash. `volume` is to be created. */
  | { readonly action: "recover"; readonly volume: PersistentVolume; readonly recovery: Recovery }
  /** The PersistentVolume exists: it was retained, or an earlier undelete created it. */
  | { readonly action: "rebind"; readonly volume: Volume; readonly recovery: Recovery | undefined }
  /** The volume is on its way to the trash. */
  | { readonly action: "wait"; readonly why: string }
  | { readonly action: "missing"; readonly why: string };

export interface ClaimState {
  /** The deleted claim, with the name of the volume that it is to get. */
  readonly claim: Claim;
  /** Its volume at the time of the deletion. */
  readonly oldVolume: Volume | undefined;
  readonly entry: NodeEntry | undefined;
  /** The claim and the volume that have those names now. */
  readonly current: Claim | undefined;
  readonly present: Volume | undefined;
}

/** The node whose trash a volume goes to; undefined if it does not go to one. */
export const nodeOf = (volume: Volume) =>
  localPathLocation(volume)?.nodeName ?? replicaRecordOf(volume)?.holder ?? imageVolumeOf(volume)?.node;

export function planData(state: ClaimState, trash: TrashContents): DataPlan {
  const { claim, entry, present, current } = state;
  const name = claim.spec.volumeName ?? "";
  if (present === undefined) return entry === undefined ? missing(state, trash) : recover(claim, entry);
  const { claimRef, persistentVolumeReclaimPolicy: policy } = present.spec;
  if (
    claimRef !== undefined &&
    (claimRef.namespace !== claim.metadata.namespace || claimRef.name !== claim.metadata.name)
  )
    return { action: "missing", why: `its volume ${name} now belongs to ${claimRef.namespace}/${claimRef.name}` };
  const isReleased = claimRef?.uid !== undefined && claimRef.uid !== "" && claimRef.uid !== current?.metadata.uid;
  const isDeleted = isReleased && policy === "Delete" && present.status.phase !== "Failed";
  const recovery = recoveryOf(present);
  const nodeName = recovery?.nodeName ?? nodeOf(present) ?? "";
  if ((isDeleted || recovery !== undefined) && trash.unreachable.has(nodeName)) return unreachable(nodeName);
  if (isDeleted || present.metadata.deletionTimestamp !== undefined)
    return { action: "wait", why: `its volume ${name} is still being deleted` };
  if (current?.spec.volumeName === name && current.metadata.deletionTimestamp !== undefined)
    return { action: "wait", why: "it is still being deleted, which finishes when no pod uses it" };
  return { action: "rebind", volume: present, recovery };
}

function recoveryOf({ metadata }: Volume): Recovery | undefined {
  const text = metadata.annotations?.[recoveryAnnotation];
  return text === undefined ? undefined : Recovery.parse(JSON.parse(text));
}

const unreachable = (nodeName: string): DataPlan => ({
  action: "missing",
  why: `its data is on node ${nodeName}, which is unreachable`,
});

function missing({ claim, oldVolume }: ClaimState, trash: TrashContents): DataPlan {
  const because = (why: string): DataPlan => ({ action: "missing", why });
  const volume = `its volume ${claim.spec.volumeName}`;
  const nodeName = oldVolume && nodeOf(oldVolume);
  if (oldVolume?.spec.persistentVolumeReclaimPolicy === "Retain")
    return because(`${volume} was retained, but the PersistentVolume was deleted; create it again`);
  if (nodeName === undefined) {
    const down = [...trash.unreachable.keys()].join(", ");
    return because(`${volume} is not in the trash${down === "" ? "" : ` of a reachable node (unreachable: ${down})`}`);
  }
  if (trash.unreachable.has(nodeName)) return unreachable(nodeName);
  if (!trash.retentionMs.has(nodeName)) return because(`its data was on node ${nodeName}, which was removed`);
  return because(
    `${volume} is not in the trash of node ${nodeName}: it expired, was purged or was removed under disk pressure`,
  );
}

/** Replaced data gets a new volume, because the volume that it belonged to may still exist. */
export const volumeNameFor = ({ id, reason, volume }: NodeEntry) =>
  reason === "deleted" ? volume.metadata.name : `pvc-${id}`;

function recover(claim: Claim, entry: NodeEntry): DataPlan {
  const { id, nodeName, originalPath } = entry;
  const { namespace = "", name } = claim.metadata;
  const volumeName = volumeNameFor(entry);
  const { metadata, spec } = editable(entry.volume);
  let path = originalPath;
  if (entry.storage === undefined && localPathLocation(entry.volume) !== undefined) {
    path = `${originalPath.slice(0, originalPath.lastIndexOf("/"))}/${volumeName}_${namespace}_${name}`;
    spec.local = { ...spec.local, path };
    // The node may have been renamed since.
    const matchExpressions = [{ key: "kubernetes.io/hostname", operator: "In", values: [nodeName] }];
    spec.nodeAffinity = { required: { nodeSelectorTerms: [{ matchExpressions }] } };
  } else if (entry.reason !== "deleted")
    return {
      action: "missing",
      why: `this data cannot be bound again; copy it from ${entry.path} on node ${nodeName}`,
    };
  const recovery = { nodeName, id, path };
  const { [holdAnnotation]: _, [volumeAnnotations.boundByController]: __, ...annotations } = metadata.annotations ?? {};
  const volume = {
    metadata: {
      name: volumeName,
      labels: metadata.labels ?? {},
      annotations: { ...annotations, [recoveryAnnotation]: JSON.stringify(recovery) },
      finalizers: metadata.finalizers ?? [],
    },
    spec: { ...spec, claimRef: { apiVersion: "v1", kind: "PersistentVolumeClaim", namespace, name } },
  };
  return { action: "recover", volume, recovery };
}

/** The claim of a volume whose objects were not kept. */
export function claimFor(entry: NodeEntry): Claim {
  const { claimRef, accessModes, capacity, storageClassName = "", volumeMode } = entry.volume.spec;
  const metadata = { namespace: claimRef?.namespace, name: claimRef?.name, uid: claimRef?.uid };
  const resources = { requests: { storage: capacity?.storage } };
  const spec = { accessModes, resources, storageClassName, volumeMode, volumeName: volumeNameFor(entry) };
  // Sound: only the name, the namespace and the spec of this claim are used.
  return { apiVersion: "v1", kind: "PersistentVolumeClaim", metadata, spec, status: {} } as unknown as Claim;
}

/** Whether a claim like `current`, which a StatefulSet may create again, would bind to the volume. */
export function fits(current: Claim, { spec }: PersistentVolume | Volume): boolean {
  const requested = parseQuantity(current.spec.resources?.requests?.storage ?? "0");
  return (
    compareQuantities(requested, parseQuantity(spec?.capacity?.storage ?? "0")) <= 0 &&
    (current.spec.accessModes ?? []).every((mode) => spec?.accessModes?.includes(mode)) &&
    (current.spec.volumeMode ?? "Filesystem") === (spec?.volumeMode ?? "Filesystem")
  );
}
