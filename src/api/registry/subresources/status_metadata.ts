/**
 * Defines which metadata fields a write to a status subresource can change. In Kubernetes this differs by kind. The
 * rules here were determined by testing each kind against Kubernetes 1.34.
 */
import type { AnyKind } from "../../../kinds/kind.ts";
import { type ApiObject, copyJson, type StoredObject, setField } from "../object.ts";

export const writableMetadata = ["labels", "annotations", "finalizers", "ownerReferences"] as const;
type MetadataField = (typeof writableMetadata)[number];

interface StatusMetadataRule {
  /** Fields that keep their stored value regardless of the request. */
  readonly resetFields: readonly MetadataField[];
  /** Fields that are not attributed to the writer in managedFields. For a few kinds this differs from `resetFields`. */
  readonly unownedFields: readonly MetadataField[];
}

const allWritable: StatusMetadataRule = { resetFields: [], unownedFields: [] };
const noneWritable: StatusMetadataRule = { resetFields: writableMetadata, unownedFields: writableMetadata };
/**
 * A status write cannot change any metadata, but managedFields still records the writer as an owner of the metadata
 * fields that it sent.
 */
const noneWritableButOwned: StatusMetadataRule = { resetFields: writableMetadata, unownedFields: [] };

/**
 * The kinds with special rules, by "PLURAL.GROUP". For every other built-in kind, a status write can change every field
 * in `writableMetadata`.
 */
const exceptions: ReadonlyMap<string, StatusMetadataRule> = new Map([
  ["pods.", { resetFields: ["ownerReferences"], unownedFields: ["ownerReferences"] }],
  ["deployments.apps", { resetFields: ["labels"], unownedFields: ["labels"] }],
  ["customresourcedefinitions.apiextensions.k8s.io", { resetFields: [], unownedFields: writableMetadata }],
  ["apiservices.apiregistration.k8s.io", noneWritable],
  ["flowschemas.flowcontrol.apiserver.k8s.io", noneWritable],
  ["prioritylevelconfigurations.flowcontrol.apiserver.k8s.io", noneWritable],
  ["validatingadmissionpolicies.admissionregistration.k8s.io", noneWritable],
  ["csinodes.storage.k8s.io", noneWritable],
  ["volumeattachments.storage.k8s.io", noneWritable],
  ["resourceclaims.resource.k8s.io", noneWritableButOwned],
  ["servicecidrs.networking.k8s.io", noneWritable],
]);

export function statusMetadataRule(kind: AnyKind): StatusMetadataRule {
  return kind.custom ? noneWritableButOwned : (exceptions.get(`${kind.plural}.${kind.group}`) ?? allWritable);
}

/** Copies the given metadata fields from `source` to `target`. A field that `source` lacks is deleted from `target`. */
export function copyMetadata(
  target: ApiObject,
  source: ApiObject | StoredObject,
  fields: readonly MetadataField[],
): void {
  for (const field of fields) {
    const value = source.metadata[field];
    if (value === undefined) delete target.metadata[field];
    else setField(target.metadata, field, copyJson(value));
  }
}
