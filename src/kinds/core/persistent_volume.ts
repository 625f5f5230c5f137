import { defineKind, type Observed } from "../kind.ts";
import { ageColumn, nameColumn, wide } from "../machinery/columns.ts";
import { firstDifference, sameValue } from "../machinery/equality.ts";
import { checkImmutable, type Errors } from "../machinery/validation.ts";
import { ObjectMeta } from "../meta/meta.ts";
import { forbiddenValue, invalidValue } from "../meta/status_error.ts";
import { formatTime } from "../meta/timestamp.ts";
import { type Infer, message, optional, string, time } from "../schema.ts";
import { replicatedDriver } from "../storage/failover_setting.ts";
import { holdOf, isRelocating } from "../storage/volume_hold.ts";
import { nodeSelectorTermWarnings } from "./node_label_warnings.ts";
import { accessModesText, storageClassAnnotation } from "./persistent_volume_claim.ts";
import { PersistentVolumeSpec, validatePersistentVolumeSpec, volumeSourceOf } from "./persistent_volume_spec.ts";

export const PersistentVolumeStatus = message("io.k8s.api.core.v1.PersistentVolumeStatus", {
  lastPhaseTransitionTime: optional(4, time),
  message: optional(2, string),
  phase: optional(1, string),
  reason: optional(3, string),
});
export type PersistentVolumeStatus = Infer<typeof PersistentVolumeStatus>;

export const PersistentVolume = message("io.k8s.api.core.v1.PersistentVolume", {
  apiVersion: optional([], string),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
  spec: optional(2, PersistentVolumeSpec),
  status: optional(3, PersistentVolumeStatus),
});
export type PersistentVolume = Infer<typeof PersistentVolume>;

function validateVolumeUpdate(spec: PersistentVolumeSpec, old: Observed<PersistentVolume>["spec"]): Errors {
  const errors: Errors = [];
  // The volume source is immutable, except that controllerExpandSecretRef may be set if it was unset. In that case,
  // leave the field out of the comparison.
  const maySetExpandSecret = old.csi !== undefined && old.csi.controllerExpandSecretRef === undefined;
  const source = volumeSourceOf(
    maySetExpandSecret && spec.csi ? { ...spec, csi: { ...spec.csi, controllerExpandSecretRef: undefined } } : spec,
  );
  const difference = firstDifference(source, volumeSourceOf(old), "spec");
  if (difference !== undefined)
    errors.push(
      forbiddenValue(
        "spec.persistentvolumesource",
        `spec.persistentvolumesource is immutable after creation\n${difference} differs`,
      ),
    );
  errors.push(...checkImmutable(spec.volumeMode, old.volumeMode, "volumeMode"));
  if (old.nodeAffinity !== undefined && !sameValue(spec.nodeAffinity, old.nodeAffinity))
    errors.push(
      invalidValue(
        "nodeAffinity",
        spec.nodeAffinity ?? null,
        "field is immutable, except for updating from beta label to GA",
      ),
    );
  if (old.volumeAttributesClassName !== undefined && spec.volumeAttributesClassName === undefined)
    errors.push(forbiddenValue("spec.volumeAttributesClassName", "update from non-nil value to nil is forbidden"));
  return errors;
}

export const persistentVolumeKind = defineKind<typeof PersistentVolume>({
  group: "",
  version: "v1",
  kind: "PersistentVolume",
  plural: "persistentvolumes",
  singular: "persistentvolume",
  returnsDeletedObject: true,
  shortNames: ["pv"],
  namespaced: false,
  schema: PersistentVolume,
  status: true,
  columns: [
    nameColumn,
    {
      name: "Capacity",
      type: "string",
      description: "The volume's capacity.",
      cell: ({ spec }) => spec.capacity?.storage ?? "0",
    },
    {
      name: "Access Modes",
      type: "string",
      description: "The access modes.",
      cell: ({ spec }) => accessModesText(spec.accessModes),
    },
    {
      name: "Reclaim Policy",
      type: "string",
      description: "What happens to the volume when its claim is deleted.",
      cell: ({ spec }) => spec.persistentVolumeReclaimPolicy ?? "",
    },
    {
      name: "Status",
      type: "string",
      description: "Available, Bound, Released or Failed.",
      cell: ({ metadata, status }) => (metadata.deletionTimestamp === undefined ? (status.phase ?? "") : "Terminating"),
    },
    {
      name: "Claim",
      type: "string",
      description: "The claim that is bound to the volume.",
      cell: ({ spec: { claimRef } }) => (claimRef ? `${claimRef.namespace ?? ""}/${claimRef.name ?? ""}` : ""),
    },
    {
      name: "StorageClass",
      type: "string",
      description: "The StorageClass.",
      cell: ({ metadata, spec }) => metadata.annotations?.[storageClassAnnotation] ?? spec.storageClassName ?? "",
    },
    {
      name: "VolumeAttributesClass",
      type: "string",
      description: "The VolumeAttributesClass.",
      cell: ({ spec }) => spec.volumeAttributesClassName ?? "<unset>",
    },
    {
      name: "Reason",
      type: "string",
      description: "A one-word reason for the status.",
      cell: ({ status }) => status.reason ?? "",
    },
    ageColumn,
    wide({
      name: "VolumeMode",
      type: "string",
      description: "Filesystem or Block.",
      cell: ({ spec }) => spec.volumeMode ?? "<unset>",
    }),
  ],
  defaults({ spec }) {
    if (spec === undefined) return;
    spec.persistentVolumeReclaimPolicy ||= "Retain";
    spec.volumeMode ??= "Filesystem";
    if (spec.hostPath !== undefined) spec.hostPath.type ??= "";
    if (spec.iscsi !== undefined) spec.iscsi.iscsiInterface ||= "default";
    if (spec.rbd !== undefined) {
      spec.rbd.pool ||= "rbd";
      spec.rbd.user ||= "admin";
      spec.rbd.keyring ||= "/etc/ceph/keyring";
    }
    if (spec.scaleIO !== undefined) {
      spec.scaleIO.storageMode ||= "ThinProvisioned";
      spec.scaleIO.fsType ||= "xfs";
    }
  },
  prepareForCreate(volume) {
    volume.status = { phase: "Pending", lastPhaseTransitionTime: volume.metadata?.creationTimestamp };
  },
  prepareForStatusUpdate({ status }, old, nowMs) {
    if (status === undefined || status.phase === old.status.phase) return;
    const { lastPhaseTransitionTime } = old.status;
    // A transition time that the client sets takes precedence.
    if (status.lastPhaseTransitionTime === undefined || status.lastPhaseTransitionTime === lastPhaseTransitionTime)
      status.lastPhaseTransitionTime = formatTime(nowMs);
  },
  validate({ spec }, { old }) {
    const errors = validatePersistentVolumeSpec(spec ?? {}, "spec");
    if (old === undefined) return errors;
    // Allow the path and node affinity to change while Wherry moves a local volume to another node. The move then takes
    // one atomic update. The alternative, deleting and re-creating the PersistentVolume, could be interrupted halfway.
    // A conversion likewise replaces the directory with a replicated volume.
    if (
      holdOf(old)?.operation === "convert" &&
      old.spec.local !== undefined &&
      spec?.csi?.driver === replicatedDriver
    ) {
      const { local: _, nodeAffinity: _affinity, ...kept } = old.spec;
      return [...errors, ...validateVolumeUpdate(spec, { ...kept, csi: spec.csi })];
    }
    const relocatedSource = isRelocating(old) && old.spec.local !== undefined ? spec?.local : undefined;
    const baselineSpec =
      relocatedSource === undefined ? old.spec : { ...old.spec, local: relocatedSource, nodeAffinity: undefined };
    return [...errors, ...validateVolumeUpdate(spec ?? {}, baselineSpec)];
  },
  warnings({ metadata, spec }) {
    const warnings: string[] = [];
    if (metadata?.annotations?.[storageClassAnnotation] !== undefined)
      warnings.push(
        `metadata.annotations[${storageClassAnnotation}]: deprecated since v1.8; use "storageClassName" attribute instead`,
      );
    if (spec?.persistentVolumeReclaimPolicy === "Recycle")
      warnings.push(
        "spec.persistentVolumeReclaimPolicy: The Recycle reclaim policy is deprecated. Instead, the recommended approach is to use dynamic provisioning.",
      );
    for (const [index, term] of (spec?.nodeAffinity?.required?.nodeSelectorTerms ?? []).entries())
      warnings.push(...nodeSelectorTermWarnings(term, `spec.nodeAffinity.required.nodeSelectorTerms[${index}]`));
    return warnings;
  },
});
