import { Scale } from "../../../kinds/autoscaling/scale.ts";
import type { AnyKind } from "../../../kinds/kind.ts";
import { checkMessage, TypeMismatch } from "../../../kinds/machinery/check.ts";
import { badRequest, invalid, invalidValue } from "../../../kinds/meta/status_error.ts";
import { isRecord } from "../../../lib/record.ts";
import { type ApiObject, deepFreeze, draftOf, type StoredObject } from "../object.ts";
import { type AdmissionView, copyPreconditions } from "../verbs/update.ts";

type ScaleAccessor = NonNullable<AnyKind["scale"]>;

/**
 * The only metadata fields that are kept from a Scale in a server-side apply request. They are needed to identify the
 * object and to validate the request.
 */
const keptMetadataFields: ReadonlySet<string> = new Set([
  "name",
  "namespace",
  "uid",
  "resourceVersion",
  "managedFields",
]);

/** The object's autoscaling/v1 Scale. */
export function scaleOf(accessor: ScaleAccessor, object: StoredObject): StoredObject {
  const { name, namespace, uid, resourceVersion, creationTimestamp } = object.metadata;
  return deepFreeze({
    kind: "Scale",
    apiVersion: "autoscaling/v1",
    metadata: { name, namespace, uid, resourceVersion, creationTimestamp },
    spec: { replicas: accessor.replicas(object) },
    status: { replicas: accessor.statusReplicas(object), selector: accessor.selector(object) },
  });
}

/**
 * Converts a Scale's apply configuration to an apply configuration for the parent object, such as a Deployment. Only
 * the replicas and `keptMetadataFields` are copied.
 */
export function toParentApplyConfiguration(kind: AnyKind, accessor: ScaleAccessor, body: unknown): ApiObject {
  const { apiVersion, kind: bodyKind, metadata, spec } = isRecord(body) ? body : {};
  if (apiVersion !== "autoscaling/v1" || bodyKind !== "Scale")
    throw badRequest(
      `Incorrect version specified in apply patch. Specified patch version: ${String(apiVersion)}, expected: autoscaling/v1`,
    );
  // Drop labels, annotations and similar fields. Otherwise the applier would conflict with the field managers of the
  // parent's metadata, or take over their fields.
  const keptMetadata = Object.entries(isRecord(metadata) ? metadata : {}).filter(([field]) =>
    keptMetadataFields.has(field),
  );
  const config: ApiObject = {
    apiVersion: kind.apiVersion,
    kind: kind.kind,
    metadata: Object.fromEntries(keptMetadata),
  };
  const replicas = isRecord(spec) ? spec.replicas : undefined;
  if (replicas === undefined || replicas === null) return config;
  if (typeof replicas !== "number" || !Number.isInteger(replicas) || replicas < 0)
    throw invalid({ group: "autoscaling", kind: "Scale" }, "", [
      invalidValue("spec.replicas", replicas, "must be greater than or equal to 0"),
    ]);
  config.spec = {};
  accessor.setReplicas(config, replicas);
  return config;
}

/**
 * Replaces the metadata of `applied` with that of the stored object, keeping only its preconditions. Permission to
 * write /scale must not let a client change the parent's metadata.
 */
export function withStoredMetadata(old: StoredObject, applied: ApiObject): ApiObject {
  const desired = { ...applied, metadata: draftOf(old).metadata };
  copyPreconditions(desired, applied);
  return desired;
}

/** Returns a copy of `old` with the replicas from the Scale in `body`. Throws StatusError 400 or 422. */
export function withReplicasFromScale(accessor: ScaleAccessor, old: StoredObject, body: unknown): ApiObject {
  let scale: Scale;
  try {
    scale = checkMessage(Scale, body).object;
  } catch (error) {
    if (error instanceof TypeMismatch)
      throw badRequest(`Scale in version "v1" cannot be handled as a Scale: ${error.message}`, error);
    throw error;
  }
  const { name = "" } = scale.metadata ?? {};
  if (name !== "" && name !== old.metadata.name)
    throw badRequest(`the name of the object (${name}) does not match the name on the URL (${old.metadata.name})`);
  const replicas = scale.spec?.replicas ?? 0;
  if (replicas < 0)
    throw invalid({ group: "autoscaling", kind: "Scale" }, old.metadata.name, [
      invalidValue("spec.replicas", replicas, "must be greater than or equal to 0"),
    ]);
  const draft = draftOf(old);
  accessor.setReplicas(draft, replicas);
  for (const field of ["resourceVersion", "uid"] as const) {
    const value = scale.metadata?.[field];
    if (value === undefined || value === "") delete draft.metadata[field];
    else draft.metadata[field] = value;
  }
  return draft;
}

/**
 * Lets admission plugins see the parent object as a Scale. If a plugin changes the Scale's replicas, the change is
 * copied back to the parent.
 */
export function scaleView(accessor: ScaleAccessor): AdmissionView {
  return {
    kind: { group: "autoscaling", version: "v1", kind: "Scale" },
    toView: (object) => scaleOf(accessor, object),
    applyMutations: (object, scale) =>
      accessor.setReplicas(object, checkMessage(Scale, scale).object.spec?.replicas ?? 0),
  };
}
