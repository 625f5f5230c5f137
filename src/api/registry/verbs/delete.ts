import { rfc3339 } from "../../../env/clock.ts";
import type { AnyKind } from "../../../kinds/kind.ts";
import { checkMessage, TypeMismatch } from "../../../kinds/machinery/check.ts";
import { DeleteOptions } from "../../../kinds/meta/meta.ts";
import {
  badRequest,
  conflict,
  type FieldError,
  invalid,
  invalidValue,
  notFound,
  notSupportedValue,
  qualifiedResource,
  StatusError,
} from "../../../kinds/meta/status_error.ts";
import { isRecord } from "../../../lib/record.ts";
import { admissionRequest, validate } from "../../admission/admission.ts";
import { type ApiObject, deepFreeze, draftOf, equalJson, type StoredObject } from "../object.ts";
import { allocatorFor, type Registry, type RequestScope } from "../registry.ts";
import { objectKey } from "../storage/keys.ts";
import { commitObject, findObject } from "./commit.ts";
import { isTrue, type Query } from "./query.ts";
import { completesDeletion, isNamespace } from "./update.ts";

/** The parsed options of a DELETE. */
export interface DeleteRequest {
  readonly gracePeriodSeconds: number | undefined;
  readonly propagationPolicy: "Orphan" | "Background" | "Foreground" | undefined;
  readonly uid: string | undefined;
  readonly resourceVersion: string | undefined;
  readonly dryRun: boolean;
}

export interface DeleteResult {
  /**
   * If `isRemoved` is true, this is the object's last state, with the resourceVersion of the deletion. Otherwise, this
   * is the terminating object, which is waiting for its grace period or finalizers.
   */
  readonly object: StoredObject;
  readonly isRemoved: boolean;
}

const maxAttempts = 50;
/**
 * The maximum grace period, 100 years. A deletionTimestamp much further in the future could not be formatted as RFC
 * 3339.
 */
const maxGraceSeconds = 100 * 365 * 86_400;
const orphanFinalizer = "orphan";
const foregroundFinalizer = "foregroundDeletion";

/**
 * Reads DeleteOptions from the request body and the query string. The body may omit `kind`. Throws StatusError 400 or
 * 422.
 */
export function parseDeleteOptions(body: unknown, query: Query): DeleteRequest {
  const options = parseBodyOptions(body);
  const dryRun = options.dryRun?.[0] ?? query.dryRun ?? "";
  const policy = options.propagationPolicy ?? query.propagationPolicy;
  const requestedGrace = options.gracePeriodSeconds ?? parseGracePeriod(query.gracePeriodSeconds);
  const grace = requestedGrace === undefined ? undefined : Number(requestedGrace);
  const orphanDependents =
    options.orphanDependents ?? (query.orphanDependents ? isTrue(query.orphanDependents) : undefined);
  const errors: FieldError[] = [];
  if (dryRun !== "" && dryRun !== "All") errors.push(notSupportedValue("dryRun", dryRun, ["All"]));
  if (policy !== undefined && policy !== "Orphan" && policy !== "Background" && policy !== "Foreground")
    errors.push(notSupportedValue("propagationPolicy", policy, ["Background", "Foreground", "Orphan"]));
  if (policy !== undefined && orphanDependents !== undefined)
    errors.push(
      invalidValue("propagationPolicy", policy, "orphanDependents and deletionPropagation cannot be both set"),
    );
  if (errors.length > 0) throw invalid({ group: "meta.k8s.io", kind: "DeleteOptions" }, "", errors);
  return {
    // As in Kubernetes, a negative grace period means one second.
    gracePeriodSeconds: grace === undefined || grace >= 0 ? grace : 1,
    propagationPolicy:
      policy === "Orphan" || policy === "Background" || policy === "Foreground"
        ? policy
        : orphanDependents === undefined
          ? undefined
          : orphanDependents
            ? "Orphan"
            : "Background",
    uid: options.preconditions?.uid,
    resourceVersion: options.preconditions?.resourceVersion,
    dryRun: dryRun === "All",
  };
}

function parseBodyOptions(body: unknown): DeleteOptions {
  if (body === undefined || body === null) return {};
  if (isRecord(body) && body.kind !== undefined && body.kind !== "DeleteOptions" && body.kind !== "")
    throw badRequest(`the body of a DELETE must be DeleteOptions, not ${JSON.stringify(body.kind)}`);
  try {
    return checkMessage(DeleteOptions, body).object;
  } catch (error) {
    if (error instanceof TypeMismatch) throw badRequest(`DeleteOptions cannot be read: ${error.message}`, error);
    throw error;
  }
}

function parseGracePeriod(text: string | undefined): number | undefined {
  if (text === undefined || text === "") return undefined;
  if (!/^-?\d+$/.test(text)) throw badRequest(`gracePeriodSeconds: ${JSON.stringify(text)} is not an integer`);
  return Number(text);
}

/**
 * Deletes the object, or marks it for deletion if it has a grace period or finalizers. Throws NotFound, Forbidden, or
 * Conflict (for a failed precondition). An eviction sets `skipsAdmission`, because the eviction has already passed
 * admission.
 */
export async function deleteObject(
  registry: Registry,
  scope: RequestScope,
  name: string,
  deleteRequest: DeleteRequest,
  skipsAdmission = false,
): Promise<DeleteResult> {
  const { kind, namespace } = scope;
  const key = objectKey(kind, namespace, name);
  let stored = await findObject(registry, kind, key);
  for (let attempt = 1; ; attempt++) {
    if (stored === undefined) throw notFound(kind, name);
    const old = registry.leaseRenewals.withRenewal(stored).object;
    checkPreconditions(scope, name, deleteRequest, old);
    const forbiddenReason = kind.deleteForbiddenReason?.(old);
    if (forbiddenReason !== undefined)
      throw new StatusError(403, "Forbidden", `${qualifiedResource(kind)} "${name}" is forbidden: ${forbiddenReason}`, {
        name,
        group: kind.group,
        kind: kind.plural,
      });
    const admission = admissionRequest(scope, {
      kind,
      operation: "DELETE",
      subresource: undefined,
      name,
      dryRun: deleteRequest.dryRun,
      options: admissionDeleteOptions(deleteRequest),
      object: undefined,
      old,
    });
    if (!skipsAdmission) await validate(registry.admission, admission);
    const markedObject = markForDeletion(registry, scope, deleteRequest, old);
    const isRemoved = markedObject === undefined || completesDeletion(kind, markedObject);
    if (!isRemoved && equalJson(markedObject, old)) return { object: old, isRemoved: false };
    // Safe cast: the UID and the other server-assigned metadata were copied from the stored object.
    const terminatingObject = markedObject as StoredObject | undefined;
    if (deleteRequest.dryRun) return { object: deepFreeze(terminatingObject ?? old), isRemoved };

    const allocation = await allocatorFor(registry, kind)?.plan(isRemoved ? undefined : markedObject, old);
    const commitResult = await commitObject(registry, kind, {
      key,
      expectedModRevision: stored.modRevision,
      old,
      ...(isRemoved || markedObject === undefined ? {} : { put: markedObject }),
      compare: [...admission.storeComparisons, ...(allocation?.compare ?? [])],
      extraOperations: allocation?.extraOperations ?? [],
    });
    if (commitResult.isCommitted) {
      if (commitResult.entry) {
        registry.leaseRenewals.recordPersisted(commitResult.entry);
        return { object: commitResult.entry.object, isRemoved: false };
      }
      registry.leaseRenewals.remove(key);
      const lastState = terminatingObject ?? old;
      const metadata = { ...lastState.metadata, resourceVersion: String(commitResult.revision) };
      return { object: deepFreeze({ ...lastState, metadata }), isRemoved: true };
    }
    stored = commitResult.currentEntry;
    if (attempt >= maxAttempts)
      throw conflict(kind, name, `the object was modified concurrently ${maxAttempts} times; please try again`);
  }
}

function admissionDeleteOptions({
  dryRun,
  uid,
  resourceVersion,
  ...deleteRequest
}: DeleteRequest): Readonly<Record<string, unknown>> {
  const preconditions = uid === undefined && resourceVersion === undefined ? undefined : { uid, resourceVersion };
  return { ...deleteRequest, preconditions, ...(dryRun ? { dryRun: ["All"] } : {}) };
}

function checkPreconditions(
  { kind }: RequestScope,
  name: string,
  deleteRequest: DeleteRequest,
  old: StoredObject,
): void {
  const { uid, resourceVersion } = deleteRequest;
  const { metadata } = old;
  if (uid !== undefined && uid !== metadata.uid)
    throw conflict(kind, name, `Precondition failed: UID in precondition: ${uid}, UID in object meta: ${metadata.uid}`);
  if (resourceVersion !== undefined && resourceVersion !== metadata.resourceVersion)
    throw conflict(
      kind,
      name,
      `Precondition failed: ResourceVersion in precondition: ${resourceVersion}, ResourceVersion in object meta: ${metadata.resourceVersion}`,
    );
}

/** Returns the object marked for deletion, or undefined if it can be deleted immediately. */
function markForDeletion(
  registry: Registry,
  { kind }: RequestScope,
  deleteRequest: DeleteRequest,
  old: StoredObject,
): ApiObject | undefined {
  const draft = draftOf(old);
  const { metadata } = draft;
  const now = registry.clock.now();
  setPropagationFinalizers(metadata, deleteRequest, kind);
  if (metadata.deletionTimestamp === undefined) kind.prepareForDelete?.(draft, now);
  const hasFinalizers = (metadata.finalizers ?? []).length > 0;
  if (isNamespace(kind)) {
    if (metadata.deletionTimestamp !== undefined) return draft;
    metadata.deletionTimestamp = rfc3339(now);
    draft.status = { ...(isRecord(draft.status) ? draft.status : {}), phase: "Terminating" };
    return draft;
  }

  const defaultGrace = kind.gracePeriodSeconds?.(old);
  const grace =
    defaultGrace === undefined ? 0 : Math.min(deleteRequest.gracePeriodSeconds ?? defaultGrace, maxGraceSeconds);
  const currentGraceSeconds =
    metadata.deletionTimestamp !== undefined ? Number(metadata.deletionGracePeriodSeconds ?? 0) : undefined;
  if (currentGraceSeconds === undefined) {
    if (grace === 0 && !hasFinalizers) return undefined;
    metadata.deletionTimestamp = rfc3339(now + grace * 1000);
    metadata.deletionGracePeriodSeconds = grace;
    if (metadata.generation !== undefined) metadata.generation++;
    return draft;
  }
  // The grace period of a deletion in progress can only be shortened.
  const requestedGraceSeconds = defaultGrace === undefined ? 0 : deleteRequest.gracePeriodSeconds;
  if (requestedGraceSeconds !== undefined && requestedGraceSeconds < currentGraceSeconds) {
    const deletionStartMs = Date.parse(metadata.deletionTimestamp ?? "") - currentGraceSeconds * 1000;
    metadata.deletionTimestamp = rfc3339(deletionStartMs + requestedGraceSeconds * 1000);
    metadata.deletionGracePeriodSeconds = requestedGraceSeconds;
  }
  if ((metadata.deletionGracePeriodSeconds ?? 0) === 0 && !hasFinalizers) return undefined;
  return draft;
}

/**
 * Sets the "orphan" or "foregroundDeletion" finalizer according to the request's propagation policy. If the request has
 * no policy, an object that already has one of these finalizers keeps it. Any other object gets the default policy of
 * its kind.
 */
function setPropagationFinalizers(
  metadata: ApiObject["metadata"],
  { propagationPolicy }: DeleteRequest,
  kind: AnyKind,
): void {
  const currentFinalizers = metadata.finalizers ?? [];
  const finalizers = currentFinalizers.filter(
    (finalizer) => finalizer !== orphanFinalizer && finalizer !== foregroundFinalizer,
  );
  // `orphanByDefaultWarning` is set only for kinds whose default policy is Orphan.
  const keepsCurrentFinalizers =
    finalizers.length < currentFinalizers.length || kind.orphanByDefaultWarning === undefined;
  const policy = propagationPolicy ?? (keepsCurrentFinalizers ? undefined : "Orphan");
  if (policy === undefined) return;
  if (policy === "Orphan") finalizers.push(orphanFinalizer);
  if (policy === "Foreground") finalizers.push(foregroundFinalizer);
  if (finalizers.length > 0) metadata.finalizers = finalizers;
  else delete metadata.finalizers;
}
