/**
 * Which metadata a write to a status subresource changes. Kubernetes decides this per kind; 1.34 was probed for each.
 */
import type { AnyKind } from "../../../kinds/kind.ts";
import { type ApiObject, copyJson, type StoredObject, setField } from "../object.ts";

export const writableMetadata = ["labels", "annotations", "finalizers", "ownerReferences"] as const;
type MetadataField = (typeof writableMetadata)[number];

interface StatusMetadataRule {
  /** Fields that keep their stored value regardless of the request. */
  readonly reset: readonly MetadataField[];
  /** Fields that the writer does not come to own in managedFields. For a few kinds this differs from `reset`. */
  readonly unowned: readonly MetadataField[];
}

const changesAll: StatusMetadataRule = { reset: [], unowned: [] };
const changesNone: StatusMetadataRule = { reset: writableMetadata, unowned: writableMetadata };
const changesNoneButOwns: StatusMetadataRule = { reset: writableMetadata, unowned: [] };

/** By "PLURAL.GROUP". Every other built-in kind changes all four fields. */
const exceptions: ReadonlyMap<string, StatusMetadataRule> = new Map([
  ["pods.", { reset: ["ownerReferences"], unowned: ["ownerReferences"] }],
  ["deployments.apps", { reset: ["labels"], unowned: ["labels"] }],
  ["customresourcedefinitions.apiextensions.k8s.io", { reset: [], unowned: writableMetadata }],
  ["apiservices.apiregistration.k8s.io", changesNone],
  ["flowschemas.flowcontrol.apiserver.k8s.io", changesNone],
  ["prioritylevelconfigurations.flowcontrol.apiserver.k8s.io", changesNone],
  ["validatingadmissionpolicies.admissionregistration.k8s.io", changesNone],
  ["csinodes.storage.k8s.io", changesNone],
  ["volumeattachments.storage.k8s.io", changesNone],
  ["resourceclaims.resource.k8s.io", changesNoneButOwns],
  ["servicecidrs.networking.k8s.io", changesNone],
]);

export function statusMetadataRule(kind: AnyKind): StatusMetadataRule {
  return kind.custom ? changesNoneButOwns : (exceptions.get(`${kind.plural}.${kind.group}`) ?? changesAll);
}

/** Gives `target` the values that `source` has for these fields. */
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
