import type { AnyKind } from "../../../kinds/kind.ts";
import { errorsBlockingUpdate } from "../../../kinds/machinery/ratchet.ts";
import { metadataWarnings, validateMetadataUpdate } from "../../../kinds/meta/metadata_validation.ts";
import { badRequest, conflict, invalid, notFound, validateWithErrorLimit } from "../../../kinds/meta/status_error.ts";
import { fieldOf, isRecord } from "../../../lib/record.ts";
import {
  type AdmissionRequest,
  admissionRequest,
  type GroupVersionKind,
  mutate,
  validate,
} from "../../admission/admission.ts";
import { restoreIdentity } from "../../admission/matching.ts";
import { type ApiObject, deepFreeze, draftOf, equalJson, type StoredObject } from "../object.ts";
import { allocatorFor, type Registry, type RequestScope } from "../registry.ts";
import { objectKey } from "../storage/keys.ts";
import type { Entry } from "../storage/object_storage.ts";
import { copyMetadata, statusMetadataRule, writableMetadata } from "../subresources/status_metadata.ts";
import { commitObject, findObject } from "./commit.ts";
import { ensureSpecAndStatus, resolveNamespace } from "./incoming.ts";
import { type FieldManager, isUnchanged, managedFieldsAfterUpdate, managedFieldsOf } from "./managed_fields.ts";
import { admissionOptions, type WriteOptions } from "./query.ts";

/**
 * The maximum number of attempts for an update. An update without a resourceVersion is retried if it conflicts with a
 * concurrent write.
 */
const maxAttempts = 50;
export const objectModifiedMessage =
  "the object has been modified; please apply your changes to the latest version and try again";

export interface UpdateRequest {
  readonly name: string;
  readonly subresource: string | undefined;
  readonly dryRun: boolean;
  /** The request's options, which are passed to admission. */
  readonly options?: WriteOptions;
  /**
   * Builds the desired object from the stored one. If the write conflicts and the desired object has no
   * resourceVersion, this function is called again with the latest stored object. The function may change any field,
   * but fields that the request is not allowed to change are then reset to their stored values.
   */
  desiredFrom(old: StoredObject): ApiObject | Promise<ApiObject>;
  /**
   * The part of the object that the request can change:
   * - "main": everything except status.
   * - "status": status, and the metadata that status_metadata.ts allows.
   * - "verbatim": whatever `desiredFrom` returns. Validation is skipped, so use this only for changes that the server
   *   builds itself.
   */
  readonly part: "main" | "status" | "verbatim";
  /**
   * The field manager that will own the changed fields. "precomputed" keeps the managedFields of the desired object, as
   * server-side apply requires. If absent, no manager is recorded, as for a pod binding.
   */
  readonly manager?: FieldManager | "precomputed";
  readonly view?: AdmissionView;
  /** True to skip admission. Set if the update is part of a request that was already admitted, such as a binding. */
  readonly skipsAdmission?: boolean;
  readonly warnings: string[];
}

/**
 * Converts between the stored object and the object that admission sees (the "view"). The two differ for a subresource
 * that has a separate kind, such as Scale.
 */
export interface AdmissionView {
  readonly kind: GroupVersionKind;
  /** Builds the view, such as a Scale, from the real object. */
  toView(object: StoredObject): StoredObject;
  /** Copies admission's mutations from the view to the real object. */
  applyMutations(object: ApiObject, view: ApiObject): void;
}

export interface UpdateResult {
  readonly object: StoredObject;
  /** True if the update removed the last finalizer and so completed a deletion. */
  readonly isRemoved: boolean;
}

/**
 * Updates an existing object. All updates and patches go through this function. Throws NotFound, Conflict, Invalid, or
 * an admission error.
 */
export async function updateObject(
  registry: Registry,
  scope: RequestScope,
  request: UpdateRequest,
): Promise<UpdateResult> {
  const { kind, namespace } = scope;
  const key = objectKey(kind, namespace, request.name);
  let stored = await findObject(registry, kind, key);
  for (let attempt = 1; ; attempt++) {
    if (stored === undefined) throw notFound(kind, request.name);
    const old = registry.leaseRenewals.withRenewal(stored).object;
    const object = await request.desiredFrom(old);
    const hasResourceVersion = checkPreconditions(kind, request.name, object, old);
    resolveNamespace(kind, object, namespace);
    if ((object.metadata.name ?? "") === "") object.metadata.name = request.name;
    if (object.metadata.name !== request.name)
      throw badRequest(
        `the name of the object (${object.metadata.name}) does not match the name on the URL (${request.name})`,
      );
    const desired = request.part === "status" ? withStatusOf(kind, object, old) : object;
    if (request.manager === "precomputed") desired.metadata.managedFields = object.metadata.managedFields;
    const storeComparisons = await admitAndValidate(registry, scope, request, desired, old, attempt === 1);
    if (isUnchanged(desired, old) && !stored.hasOldStorageVersion && !(await registry.storage.needsReencryption(key)))
      return { object: old, isRemoved: false };

    const isRemoved = completesDeletion(kind, desired);
    // Safe cast: the UID and the other server-assigned metadata were restored from the stored object.
    const updatedObject = desired as StoredObject;
    if (request.dryRun) {
      await registry.quotas.check(kind, { key, put: desired, old });
      return { object: deepFreeze(updatedObject), isRemoved };
    }
    // The renewal of a node Lease can be kept in memory, which saves a store write.
    const renewal = isRemoved ? undefined : registry.leaseRenewals.renewInMemory(stored, updatedObject);
    if (renewal) return { object: renewal.object, isRemoved: false };

    const allocation = await allocatorFor(registry, kind)?.plan(isRemoved ? undefined : desired, old);
    const outcome = await commitObject(registry, kind, {
      key,
      expectedModRevision: stored.modRevision,
      old,
      ...(isRemoved ? {} : { put: desired }),
      compare: [...storeComparisons, ...(allocation?.compare ?? [])],
      extraOperations: allocation?.extraOperations ?? [],
    });
    if (outcome.isCommitted) {
      registry.onUpdated?.(scope, old, updatedObject);
      return finishUpdate(registry, key, outcome.entry, updatedObject);
    }
    const objectChanged = outcome.currentEntry?.modRevision !== stored.modRevision;
    stored = outcome.currentEntry;
    if (stored && ((hasResourceVersion && objectChanged) || attempt >= maxAttempts))
      throw conflict(kind, request.name, objectModifiedMessage);
  }
}

function finishUpdate(
  registry: Registry,
  key: string,
  entry: Entry | undefined,
  lastObject: StoredObject,
): UpdateResult {
  if (entry) {
    registry.leaseRenewals.recordPersisted(entry);
    return { object: entry.object, isRemoved: false };
  }
  registry.leaseRenewals.remove(key);
  return { object: deepFreeze(lastObject), isRemoved: true };
}

/** Copies the name, UID and resourceVersion, which identify the object and revision that a request is meant for. */
export function copyPreconditions(target: ApiObject, { metadata }: ApiObject): void {
  const { name, uid, resourceVersion } = metadata;
  Object.assign(target.metadata, { name, uid, resourceVersion });
}

/**
 * Throws Conflict if the UID or resourceVersion in `object` does not match `old`. Returns true if `object` specifies a
 * resourceVersion, which makes the update conditional.
 */
function checkPreconditions(kind: AnyKind, name: string, object: ApiObject, old: StoredObject): boolean {
  const { uid = "", resourceVersion = "" } = object.metadata;
  if (uid !== "" && uid !== old.metadata.uid)
    throw conflict(
      kind,
      name,
      `Precondition failed: UID in precondition: ${uid}, UID in object meta: ${old.metadata.uid}`,
    );
  if (resourceVersion === "" || resourceVersion === "0") return false;
  if (resourceVersion !== old.metadata.resourceVersion) throw conflict(kind, name, objectModifiedMessage);
  return true;
}

/**
 * Prepares `desired` for storage. Restores immutable metadata, then runs defaulting, admission, the kind's update hooks
 * and validation. Returns the comparisons that admission adds to the store transaction.
 */
async function admitAndValidate(
  registry: Registry,
  scope: RequestScope,
  request: UpdateRequest,
  desired: ApiObject,
  old: StoredObject,
  isFirstAttempt: boolean,
): Promise<AdmissionRequest["storeComparisons"]> {
  const { kind } = scope;
  const { view } = request;
  const requestedManagedFields = desired.metadata.managedFields;
  restoreImmutableMetadata(desired, old);
  if (request.part === "main" && kind.status) desired.status = draftOf(old).status;
  ensureSpecAndStatus(kind, desired);
  kind.defaults?.(desired);
  const { manager } = request;
  if (manager === "precomputed") desired.metadata.managedFields = requestedManagedFields;
  else if (manager)
    desired.metadata.managedFields = await managedFieldsAfterUpdate(
      registry,
      kind,
      { old, desired, requested: requestedManagedFields },
      manager,
    );
  if (request.skipsAdmission) return [];
  const admission = admissionRequest(scope, {
    kind,
    operation: "UPDATE",
    subresource: request.subresource,
    name: request.name,
    dryRun: request.dryRun,
    ...(request.options ? { options: admissionOptions(request.options) } : {}),
    ...(view ? { objectKind: view.kind } : {}),
    // Safe cast: `restoreImmutableMetadata` has set the metadata that a StoredObject requires.
    object: view ? draftOf(view.toView(desired as StoredObject)) : desired,
    old: view ? view.toView(old) : old,
    warnings: isFirstAttempt ? request.warnings : [],
  });
  await mutate(registry.admission, admission);
  if (view && admission.object) view.applyMutations(desired, admission.object);
  if (request.part === "status") copyMetadata(desired, old, statusMetadataRule(kind).resetFields);
  if (request.part === "verbatim") {
    await validate(registry.admission, admission);
    return admission.storeComparisons;
  }
  if (request.part === "main") kind.prepareForUpdate?.(desired, old, registry.clock.now());
  else kind.prepareForStatusUpdate?.(desired, old, registry.clock.now());
  updateGeneration(kind, desired, old);
  const context = {
    old: scope.identity === restoreIdentity ? withPlacementOf(desired, old) : old,
    subresource: request.subresource,
    nowMs: registry.clock.now(),
    warnings: isFirstAttempt ? request.warnings : [],
  };
  const errorsOf = (object: ApiObject) =>
    validateWithErrorLimit(() => [
      ...validateMetadataUpdate(object.metadata, old.metadata),
      ...((request.part === "main" ? kind.validate?.(object, context) : kind.validateStatus?.(object, context)) ?? []),
    ]);
  const errors = errorsBlockingUpdate(errorsOf(desired), () => errorsOf(draftOf(old)));
  if (errors.length > 0) throw invalid(kind, request.name, errors);
  await validate(registry.admission, admission);
  if (isFirstAttempt && request.part === "main") {
    const warnings = metadataWarnings(desired.metadata);
    // Do not repeat the warnings for a no-op update.
    if (warnings.length > 0 && !isUnchanged(desired, old)) request.warnings.push(...warnings);
    // Some kinds return their warnings only if the generation has changed, which means that the spec has changed.
    if (!kind.warnsOnlyOnGenerationChange || desired.metadata.generation !== old.metadata.generation)
      request.warnings.push(...(kind.warnings?.(desired, old) ?? []));
  }
  return admission.storeComparisons;
}

/** Where a pod, a Job and a ControllerRevision have their immutable pod spec. */
const podSpecPaths = [["spec"], ["spec", "template", "spec"], ["data", "spec", "template", "spec"]];

/** Returns `old` with the node selection of `desired`, which a cluster restore changes if it renames a node. */
function withPlacementOf(desired: ApiObject, old: StoredObject): StoredObject {
  const result = draftOf(old);
  for (const path of podSpecPaths) {
    const from = fieldOf(desired, ...path);
    const to = fieldOf(result, ...path);
    if (!isRecord(from) || !isRecord(to) || !Array.isArray(to.containers)) continue;
    for (const field of ["nodeName", "nodeSelector", "affinity"]) if (field in from) to[field] = from[field];
  }
  // Safe cast: the metadata is that of the stored object.
  return result as StoredObject;
}

/** Restores the metadata that an update cannot change. */
function restoreImmutableMetadata(desired: ApiObject, old: StoredObject): void {
  const { metadata } = desired;
  metadata.uid = old.metadata.uid;
  metadata.creationTimestamp = old.metadata.creationTimestamp;
  metadata.resourceVersion = old.metadata.resourceVersion;
  for (const field of ["deletionTimestamp", "selfLink", "generateName"] as const) {
    const value = old.metadata[field];
    if (value === undefined) delete metadata[field];
    else metadata[field] = value;
  }
  for (const field of ["deletionGracePeriodSeconds", "generation"] as const) {
    const value = old.metadata[field];
    if (value === undefined) delete metadata[field];
    else metadata[field] = value;
  }
  metadata.managedFields = managedFieldsOf(old);
  for (const field of ["labels", "annotations"] as const)
    if (metadata[field] && Object.keys(metadata[field]).length === 0) delete metadata[field];
  for (const field of ["finalizers", "ownerReferences"] as const)
    if (metadata[field]?.length === 0) delete metadata[field];
}

/** Increments metadata.generation if anything other than metadata and status has changed. */
function updateGeneration(kind: AnyKind, desired: ApiObject, old: StoredObject): void {
  if (!kind.generation) return;
  const generation = Number(old.metadata.generation ?? 1);
  // Without a status subresource, status counts like any other field.
  const ignored = kind.status ? { metadata: undefined, status: undefined } : { metadata: undefined };
  const changed = !equalJson({ ...desired, ...ignored }, { ...old, ...ignored });
  desired.metadata.generation = generation + (changed ? 1 : 0);
}

function withStatusOf(kind: AnyKind, object: ApiObject, old: StoredObject): ApiObject {
  const result = draftOf(old);
  result.status = kind.custom ? object.status : (object.status ?? {});
  copyMetadata(result, object, writableMetadata);
  return result;
}

/**
 * Whether a terminating object can now be removed, because it has no grace period and no finalizers left. A namespace
 * also waits for spec.finalizers.
 */
export function completesDeletion(kind: AnyKind, desired: ApiObject): boolean {
  const { deletionTimestamp, deletionGracePeriodSeconds, finalizers = [] } = desired.metadata;
  if (deletionTimestamp === undefined || finalizers.length > 0) return false;
  return isNamespace(kind) ? namespaceFinalizers(desired).length === 0 : deletionGracePeriodSeconds === 0;
}

export function isNamespace(kind: AnyKind): boolean {
  return kind.group === "" && kind.plural === "namespaces";
}

export function namespaceFinalizers(namespace: { readonly [field: string]: unknown }): readonly unknown[] {
  const { spec } = namespace;
  const finalizers = isRecord(spec) ? spec.finalizers : undefined;
  return Array.isArray(finalizers) ? finalizers : [];
}
