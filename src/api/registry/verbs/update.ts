import type { AnyKind } from "../../../kinds/kind.ts";
import { errorsOfUpdate } from "../../../kinds/machinery/ratchet.ts";
import { metadataWarnings, validateMetadataUpdate } from "../../../kinds/meta/metadata_validation.ts";
import { badRequest, conflict, fieldErrors, invalid, notFound } from "../../../kinds/meta/status_error.ts";
import { isRecord } from "../../../lib/record.ts";
import {
  type AdmissionRequest,
  admissionRequest,
  type GroupVersionKind,
  mutate,
  validate,
} from "../../admission/admission.ts";
import { type ApiObject, deepFreeze, draftOf, equalJson, type StoredObject } from "../object.ts";
import { claimsOf, type Registry, type Subject } from "../registry.ts";
import { objectKey } from "../storage/keys.ts";
import type { Entry } from "../storage/object_storage.ts";
import { copyMetadata, statusMetadataRule, writableMetadata } from "../subresources/status_metadata.ts";
import { commitObject, findObject } from "./commit.ts";
import { ensureSpecAndStatus, resolveNamespace } from "./incoming.ts";
import { entriesOf, type FieldManager, isUnchanged, ownersAfter } from "./managed_fields.ts";
import { admissionOptions, type WriteOptions } from "./query.ts";

/** Unconditional changes start again on the newest object this often before they give up. */
const attempts = 50;
export const modified = "the object has been modified; please apply your changes to the latest version and try again";

export interface Change {
  readonly name: string;
  readonly subresource: string | undefined;
  readonly dryRun: boolean;
  /** What the client said beside the object, for admission. */
  readonly options?: WriteOptions;
  /**
   * What the object shall become. Called again on the newest object after a conflict, unless the wish names a
   * resourceVersion. What it may not change is put back afterwards.
   */
  desiredFrom(old: StoredObject): ApiObject | Promise<ApiObject>;
  /**
   * Which part the caller may change. "main": all but status. "status": status, and the metadata that
   * status_metadata.ts allows. "exact": the registry's own change of metadata or spec, which the kind does not validate.
   */
  readonly part: "main" | "status" | "exact";
  /** Owns what it changes. "wish": the wish's managedFields say all (apply). Absent: a change that nobody owns (a binding). */
  readonly manager?: FieldManager | "wish";
  readonly view?: AdmissionView;
  /** Admission was asked about the request that this is a part of (a binding). */
  readonly admitted?: boolean;
  readonly warnings: string[];
}

/** What admission sees in place of the object, where the subresource has a kind of its own. */
export interface AdmissionView {
  readonly kind: GroupVersionKind;
  show(object: StoredObject): StoredObject;
  /** Puts what became of the shown object into the real one. */
  take(object: ApiObject, shown: ApiObject): void;
}

export interface Changed {
  readonly object: StoredObject;
  /** The change took the last finalizer of an object that was being deleted. */
  readonly removed: boolean;
}

/** Every change of an existing object. Rejects with NotFound, Conflict, Invalid, or what admission says. */
export async function updateObject(registry: Registry, subject: Subject, change: Change): Promise<Changed> {
  const { kind, namespace } = subject;
  const key = objectKey(kind, namespace, change.name);
  let stored = await findObject(registry, kind, key);
  for (let attempt = 1; ; attempt++) {
    if (stored === undefined) throw notFound(kind, change.name);
    const old = registry.renewals.current(stored).object;
    const object = await change.desiredFrom(old);
    const versioned = checkPreconditions(kind, change.name, object, old);
    resolveNamespace(kind, object, namespace);
    if ((object.metadata.name ?? "") === "") object.metadata.name = change.name;
    if (object.metadata.name !== change.name)
      throw badRequest(
        `the name of the object (${object.metadata.name}) does not match the name on the URL (${change.name})`,
      );
    const desired = change.part === "status" ? withStatusOf(kind, object, old) : object;
    if (change.manager === "wish") desired.metadata.managedFields = object.metadata.managedFields;
    const conditions = await prepare(registry, subject, change, desired, old, attempt === 1);
    if (isUnchanged(desired, old) && !stored.outdated && !(await registry.storage.needsNewKey(key)))
      return { object: old, removed: false };

    const removed = completesDeletion(kind, desired);
    // Identity was put back from the stored object.
    const result = desired as StoredObject;
    if (change.dryRun) {
      await registry.quotas.check(kind, { key, put: desired, old });
      return { object: deepFreeze(result), removed };
    }
    const renewal = removed ? undefined : registry.renewals.take(stored, result);
    if (renewal) return { object: renewal.object, removed: false };

    const plan = await claimsOf(registry, kind)?.plan(removed ? undefined : desired, old);
    const outcome = await commitObject(registry, kind, {
      key,
      basis: stored.modRevision,
      old,
      ...(removed ? {} : { put: desired }),
      compare: [...conditions, ...(plan?.compare ?? [])],
      also: plan?.also ?? [],
    });
    if (outcome.done) {
      registry.changed?.(subject, old, result);
      return settled(registry, key, outcome.entry, result);
    }
    const itself = outcome.present?.modRevision !== stored.modRevision;
    stored = outcome.present;
    if (stored && ((versioned && itself) || attempt >= attempts)) throw conflict(kind, change.name, modified);
  }
}

function settled(registry: Registry, key: string, entry: Entry | undefined, last: StoredObject): Changed {
  if (entry) {
    registry.renewals.persisted(entry);
    return { object: entry.object, removed: false };
  }
  registry.renewals.forget(key);
  return { object: deepFreeze(last), removed: true };
}

/** True when the wish names a resourceVersion, so that only that revision may be changed. */
function checkPreconditions(kind: AnyKind, name: string, object: ApiObject, old: StoredObject): boolean {
  const { uid = "", resourceVersion = "" } = object.metadata;
  if (uid !== "" && uid !== old.metadata.uid)
    throw conflict(
      kind,
      name,
      `Precondition failed: UID in precondition: ${uid}, UID in object meta: ${old.metadata.uid}`,
    );
  if (resourceVersion === "" || resourceVersion === "0") return false;
  if (resourceVersion !== old.metadata.resourceVersion) throw conflict(kind, name, modified);
  return true;
}

/** Metadata put back, defaults, admission, strategy, validation: `desired` becomes what may be stored. */
async function prepare(
  registry: Registry,
  subject: Subject,
  change: Change,
  desired: ApiObject,
  old: StoredObject,
  first: boolean,
): Promise<AdmissionRequest["conditions"]> {
  const { kind } = subject;
  const { view } = change;
  const asked = desired.metadata.managedFields;
  preserveIdentity(desired, old);
  if (change.part === "main" && kind.status) desired.status = draftOf(old).status;
  ensureSpecAndStatus(kind, desired);
  kind.defaults?.(desired);
  const { manager } = change;
  if (manager === "wish") desired.metadata.managedFields = asked;
  else if (manager)
    desired.metadata.managedFields = await ownersAfter(registry, kind, { old, desired, asked }, manager);
  if (change.admitted) return [];
  const admission = admissionRequest(subject, {
    kind,
    operation: "UPDATE",
    subresource: change.subresource,
    name: change.name,
    dryRun: change.dryRun,
    ...(change.options ? { options: admissionOptions(change.options) } : {}),
    ...(view ? { objectKind: view.kind } : {}),
    // Identity was put back above, which is all that a StoredObject promises beyond an ApiObject.
    object: view ? draftOf(view.show(desired as StoredObject)) : desired,
    old: view ? view.show(old) : old,
    warnings: first ? change.warnings : [],
  });
  await mutate(registry.admission, admission);
  if (view && admission.object) view.take(desired, admission.object);
  if (change.part === "status") copyMetadata(desired, old, statusMetadataRule(kind).reset);
  if (change.part === "exact") {
    await validate(registry.admission, admission);
    return admission.conditions;
  }
  if (change.part === "main") kind.prepareForUpdate?.(desired, old, registry.clock.now());
  else kind.prepareForStatusUpdate?.(desired, old, registry.clock.now());
  settleGeneration(kind, desired, old);
  const context = { old, subresource: change.subresource, nowMs: registry.clock.now() };
  const errorsOf = (object: ApiObject) =>
    fieldErrors(() => [
      ...validateMetadataUpdate(object.metadata, old.metadata),
      ...((change.part === "main" ? kind.validate?.(object, context) : kind.validateStatus?.(object, context)) ?? []),
    ]);
  const errors = errorsOfUpdate(errorsOf(desired), () => errorsOf(draftOf(old)));
  if (errors.length > 0) throw invalid(kind, change.name, errors);
  await validate(registry.admission, admission);
  if (first && change.part === "main") {
    const ofMetadata = metadataWarnings(desired.metadata);
    // Who applies the same again has heard them.
    if (ofMetadata.length > 0 && !isUnchanged(desired, old)) change.warnings.push(...ofMetadata);
    if (!kind.warnsOfNewGenerationsOnly || desired.metadata.generation !== old.metadata.generation)
      change.warnings.push(...(kind.warnings?.(desired, old) ?? []));
  }
  return admission.conditions;
}

/** What nobody may change by an update. */
function preserveIdentity(desired: ApiObject, old: StoredObject): void {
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
  metadata.managedFields = entriesOf(old);
  for (const field of ["labels", "annotations"] as const)
    if (metadata[field] && Object.keys(metadata[field]).length === 0) delete metadata[field];
  for (const field of ["finalizers", "ownerReferences"] as const)
    if (metadata[field]?.length === 0) delete metadata[field];
}

/** metadata.generation counts the changes of everything but metadata and status. */
function settleGeneration(kind: AnyKind, desired: ApiObject, old: StoredObject): void {
  if (!kind.generation) return;
  const generation = Number(old.metadata.generation ?? 1);
  // Without a subresource of its own, status is a field like any other.
  const apart = kind.status ? { metadata: undefined, status: undefined } : { metadata: undefined };
  const changed = !equalJson({ ...desired, ...apart }, { ...old, ...apart });
  desired.metadata.generation = generation + (changed ? 1 : 0);
}

function withStatusOf(kind: AnyKind, object: ApiObject, old: StoredObject): ApiObject {
  const result = draftOf(old);
  result.status = kind.custom ? object.status : (object.status ?? {});
  copyMetadata(result, object, writableMetadata);
  return result;
}

/** An object on its way out, with no grace left, goes with its last finalizer; a namespace also waits for spec.finalizers. */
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
