import { PersistentVolumeSpec } from "../core/persistent_volume_spec.ts";
import { defineKind } from "../kind.ts";
import { ageColumn, nameColumn } from "../machinery/columns.ts";
import { byteLength } from "../machinery/names.ts";
import { checkDnsSubdomain, checkDriverName, checkImmutable, type Errors } from "../machinery/validation.ts";
import { ObjectMeta } from "../meta/meta.ts";
import { forbiddenValue, requiredValue, tooLongValue } from "../meta/status_error.ts";
import { boolean, type Infer, int32, map, message, optional, required, string, time } from "../schema.ts";

export const VolumeAttachmentSource = message("io.k8s.api.storage.v1.VolumeAttachmentSource", {
  inlineVolumeSpec: optional(2, PersistentVolumeSpec),
  persistentVolumeName: optional(1, string),
});
export type VolumeAttachmentSource = Infer<typeof VolumeAttachmentSource>;

export const VolumeAttachmentSpec = message("io.k8s.api.storage.v1.VolumeAttachmentSpec", {
  attacher: required(1, string),
  nodeName: required(3, string),
  source: required(2, VolumeAttachmentSource),
});
export type VolumeAttachmentSpec = Infer<typeof VolumeAttachmentSpec>;

export const VolumeError = message("io.k8s.api.storage.v1.VolumeError", {
  errorCode: optional(3, int32),
  message: optional(2, string),
  time: optional(1, time),
});
export type VolumeError = Infer<typeof VolumeError>;

export const VolumeAttachmentStatus = message("io.k8s.api.storage.v1.VolumeAttachmentStatus", {
  attachError: optional(3, VolumeError),
  attached: required(1, boolean),
  attachmentMetadata: optional(2, map(string)),
  detachError: optional(4, VolumeError),
});
export type VolumeAttachmentStatus = Infer<typeof VolumeAttachmentStatus>;

export const VolumeAttachment = message("io.k8s.api.storage.v1.VolumeAttachment", {
  apiVersion: optional([], string),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
  spec: required(2, VolumeAttachmentSpec),
  status: optional(3, VolumeAttachmentStatus),
});
export type VolumeAttachment = Infer<typeof VolumeAttachment>;

const maxMessageBytes = 1024;
const maxMetadataBytes = 256 * 1024;

function validateSource({ inlineVolumeSpec, persistentVolumeName: name }: VolumeAttachmentSource): Errors {
  const path = "spec.source";
  const exactlyOneMessage = "must specify exactly one of inlineVolumeSpec and persistentVolumeName";
  if (inlineVolumeSpec === undefined && name === undefined) return [requiredValue(path, exactlyOneMessage)];
  if (inlineVolumeSpec !== undefined && name !== undefined) return [forbiddenValue(path, exactlyOneMessage)];
  if (name === "")
    return [requiredValue(`${path}.persistentVolumeName`, "must specify non empty persistentVolumeName")];
  return name === undefined ? [] : checkDnsSubdomain(name, `${path}.persistentVolumeName`);
}

function validateStatus({ status }: VolumeAttachment): Errors {
  const { attachmentMetadata = {}, attachError, detachError } = status ?? {};
  const errors: Errors = [];
  const size = Object.entries(attachmentMetadata).reduce(
    (sum, [key, value]) => sum + byteLength(key) + byteLength(value),
    0,
  );
  if (size > maxMetadataBytes) errors.push(tooLongValue("status.attachmentMetadata", maxMetadataBytes));
  for (const [field, error] of Object.entries({ attachError, detachError }))
    if (byteLength(error?.message ?? "") > maxMessageBytes)
      errors.push(tooLongValue(`status.${field}.message`, maxMessageBytes));
  return errors;
}

export const volumeAttachmentKind = defineKind<typeof VolumeAttachment>({
  group: "storage.k8s.io",
  version: "v1",
  kind: "VolumeAttachment",
  plural: "volumeattachments",
  singular: "volumeattachment",
  returnsDeletedObject: true,
  namespaced: false,
  schema: VolumeAttachment,
  status: true,
  columns: [
    nameColumn,
    {
      name: "Attacher",
      type: "string",
      format: "name",
      description: "The CSI driver that attaches the volume.",
      cell: ({ spec }) => spec.attacher,
    },
    {
      name: "PV",
      type: "string",
      description: "The PersistentVolume.",
      cell: ({ spec }) => spec.source.persistentVolumeName ?? "",
    },
    {
      name: "Node",
      type: "string",
      description: "The node that it is attached to.",
      cell: ({ spec }) => spec.nodeName,
    },
    {
      name: "Attached",
      type: "boolean",
      description: "Whether it is attached.",
      cell: ({ status }) => status.attached ?? false,
    },
    ageColumn,
  ],
  defaults({ status }) {
    if (status !== undefined) status.attached ??= false;
  },
  validate({ spec }, { old }) {
    if (old !== undefined) return checkImmutable(spec, old.spec, "spec");
    return [
      ...checkDriverName(spec.attacher, "spec.attacher"),
      ...validateSource(spec.source),
      ...checkDnsSubdomain(spec.nodeName, "spec.nodeName"),
    ];
  },
  validateStatus,
});
