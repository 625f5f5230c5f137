import { rfc3339 } from "../../../env/clock.ts";
import type { AnyKind } from "../../../kinds/kind.ts";
import { checkObject } from "../../../kinds/machinery/check.ts";
import {
  badRequest,
  conflict,
  invalid,
  isAlreadyExists,
  isNotFound,
  requiredValue,
  StatusError,
} from "../../../kinds/meta/status_error.ts";
import { isRecord } from "../../../lib/record.ts";
import { authorize } from "../../authorization.ts";
import type { CoreRequest } from "../../core.ts";
import { ApplyConflict, type ApplyRequest, serverSideApply } from "../../fields/apply.ts";
import { changesOf } from "../../fields/changes.ts";
import { ConfigurationError } from "../../fields/configuration.ts";
import { difference, emptySet, type FieldSet, isEmptySet, leafMember, pathsOf } from "../../fields/field_set.ts";
import {
  isSameManager,
  type Manager,
  type ManagerEntry,
  parseManagedFields,
  toManagedFields,
} from "../../fields/managers.ts";
import { type ApiObject, copyJson, type Fields, type StoredObject, setField } from "../object.ts";
import type { Registry, RequestScope } from "../registry.ts";
import { statusMetadataRule } from "../subresources/status_metadata.ts";
import { createObject } from "./create.ts";
import { checkBody } from "./incoming.ts";
import { conflictsNotInLastApplied, updateLastApplied } from "./last_applied.ts";
import { creatorEntries, managedFieldsOf, statusField, versionsOf } from "./managed_fields.ts";
import { isTrue, parseWriteOptions } from "./query.ts";
import { yamlDuplicateKeyError } from "./strict_decoding.ts";
import { type AdmissionView, updateObject } from "./update.ts";

interface ApplyOptions {
  /** The part of the object that the request can change. "main" is everything except the status. */
  readonly part: "main" | "status";
  /** Discards the changes that the subresource does not allow. */
  readonly discardDisallowedChanges?: ((old: StoredObject, desired: ApiObject) => ApiObject) | undefined;
  /** Set if admission must see a different kind of object, such as a Scale. */
  readonly view?: AdmissionView;
}

/** Handles a PATCH of type application/apply-patch+yaml. */
export async function applyConfiguration(
  registry: Registry,
  scope: RequestScope,
  request: CoreRequest,
  warnings: string[],
  { part, discardDisallowedChanges = (_, desired) => desired, view }: ApplyOptions,
): Promise<{ readonly object: StoredObject; readonly created: boolean }> {
  const { kind } = scope;
  const { name = "", query, subresource } = request;
  const options = parseWriteOptions(query, "PatchOptions", undefined);
  const manager = query.fieldManager ?? "";
  if (manager === "")
    throw invalid({ group: "meta.k8s.io", kind: "PatchOptions" }, "", [
      requiredValue("fieldManager", "is required for apply patch"),
    ]);
  const config = parseConfiguration(kind, request, options.fieldValidation, warnings);
  const applyRequest: ObjectApplyRequest = {
    versions: versionsOf(registry, kind),
    applier: { manager, operation: "Apply", apiVersion: kind.apiVersion, subresource },
    config,
    force: isTrue(query.force),
    ignoredFields: ignoredFieldsOf(kind, part),
    time: rfc3339(registry.clock.now()),
  };
  for (;;) {
    try {
      const { object } = await updateObject(registry, scope, {
        name,
        subresource,
        dryRun: options.dryRun,
        options,
        part,
        // "precomputed" tells updateObject to keep the managedFields that the apply has computed.
        manager: "precomputed",
        ...(view ? { view } : {}),
        warnings,
        desiredFrom: async (old) => {
          const applied = await applyToStored(kind, applyRequest, old);
          const desired = discardDisallowedChanges(old, applied);
          if (desired !== applied)
            desired.metadata.managedFields = managedFieldsWithoutDiscarded(
              kind,
              applyRequest.applier,
              applied,
              desired,
            );
          return desired;
        },
      });
      return { object, created: false };
    } catch (error) {
      if (!isNotFound(error) || subresource !== undefined) throw error;
    }
    // The object does not exist, so the apply will create it. That needs the "create" permission, and only "patch" has
    // been checked so far.
    const { identity, namespace } = scope;
    const { group, plural: resource } = kind;
    authorize(registry.authorizer, { identity, verb: "create", group, resource, namespace, name });
    const { uid } = config.metadata;
    if (uid !== undefined && uid !== "")
      throw conflict(
        kind,
        name,
        `uid mismatch: the provided object specified uid ${uid}, and no existing object was found`,
      );
    try {
      const { object, managerEntries } = await apply(kind, applyRequest, { apiVersion: kind.apiVersion }, []);
      const body = checkBody(kind, copyJson(object), "Ignore", [], []);
      body.metadata.name = name;
      body.metadata.managedFields = toManagedFields(managerEntries);
      return {
        object: await createObject(registry, scope, body, options, warnings, /* keepsBodyManagedFields */ true),
        created: true,
      };
    } catch (error) {
      // Another request created the object concurrently, so retry as an update.
      if (!isAlreadyExists(error)) throw error;
    }
  }
}

/**
 * Computes the managedFields for an apply to a subresource. `applied` is the object with all requested changes, and
 * `desired` has only the changes that the subresource allows. If the change to a field was discarded, the applier does
 * not own that field.
 */
function managedFieldsWithoutDiscarded(kind: AnyKind, applier: Manager, applied: ApiObject, desired: ApiObject) {
  const { changed, removed } = changesOf(kind.schema, applied, desired);
  const managerEntries = (parseManagedFields(applied.metadata.managedFields) ?? []).map((entry) =>
    isSameManager(entry, applier) ? { ...entry, set: difference(difference(entry.set, changed), removed) } : entry,
  );
  return toManagedFields(managerEntries.filter(({ set }) => !isEmptySet(set)));
}

interface ObjectApplyRequest extends ApplyRequest {
  readonly config: ApiObject;
}

function parseConfiguration(
  kind: AnyKind,
  request: CoreRequest,
  fieldValidation: "Strict" | "Warn" | "Ignore",
  warnings: string[],
): ApiObject {
  const { body, name, namespace = "" } = request;
  if (!isRecord(body)) throw badRequest("error decoding YAML: the configuration must be an object");
  const { apiVersion = "", kind: bodyKind = "" } = body;
  if (apiVersion !== kind.apiVersion)
    throw badRequest(
      `Incorrect version specified in apply patch. Specified patch version: ${String(apiVersion)}, expected: ${kind.apiVersion}`,
    );
  if (bodyKind !== kind.kind)
    throw badRequest(`the configuration has kind ${JSON.stringify(bodyKind)}, but the request is for a ${kind.kind}`);
  if (isRecord(body.metadata) && (body.metadata.managedFields ?? undefined) !== undefined)
    throw badRequest("metadata.managedFields must be nil");
  const { object, problems, droppedFieldWarnings = [] } = checkObject(kind, body, { fillRequired: false });
  if (problems.length > 0) {
    const unknownFieldErrors = problems.map(
      (problem) => `.${/"(.*)"/.exec(problem)?.[1] ?? problem}: field not declared in schema`,
    );
    throw typedPatchError(kind, namespace, name, unknownFieldErrors);
  }
  const duplicateKeyProblems = request.decodeProblems ?? [];
  if (duplicateKeyProblems.length > 0 && fieldValidation === "Strict")
    throw badRequest(
      `error strict decoding YAML: error converting YAML to JSON: ${yamlDuplicateKeyError(duplicateKeyProblems)}`,
    );
  if (fieldValidation === "Warn") warnings.push(...duplicateKeyProblems);
  warnings.push(...droppedFieldWarnings);
  const metadata = { ...object.metadata };
  if (metadata.name !== undefined && metadata.name !== "" && metadata.name !== name)
    throw badRequest(`the name of the object (${metadata.name}) does not match the name on the URL (${name})`);
  const config: ApiObject = { ...object, apiVersion: kind.apiVersion, kind: kind.kind, metadata };
  restoreNulls(config, body);
  return config;
}

function typedPatchError(
  kind: AnyKind,
  namespace: string,
  name: string | undefined,
  details: readonly string[],
): StatusError {
  const version = kind.group === "" ? `/${kind.version}` : kind.apiVersion;
  const objectDescription = `${namespace}/${name}; ${version}, Kind=${kind.kind}`;
  const list = details.length === 1 ? details[0] : `errors:\n${details.map((detail) => `  ${detail}`).join("\n")}`;
  return new StatusError(500, "", `failed to create typed patch object (${objectDescription}): ${list}`);
}

/**
 * Copies null values from the request body into `checked`, because the type check drops them. In server-side apply,
 * null takes ownership of a field and removes its value.
 */
function restoreNulls(checked: unknown, body: unknown): void {
  if (Array.isArray(checked) && Array.isArray(body))
    for (const [at, item] of checked.entries()) restoreNulls(item, body[at]);
  if (!isRecord(checked) || !isRecord(body)) return;
  for (const [field, value] of Object.entries(body))
    if (value === null) setField(checked, field, null);
    else if (Object.hasOwn(checked, field)) restoreNulls(checked[field], value);
}

/**
 * Returns the fields that this request cannot change. The applier does not own them, even if its configuration sets
 * them.
 */
function ignoredFieldsOf(kind: AnyKind, part: "main" | "status"): FieldSet {
  if (part === "main") return kind.status ? statusField : emptySet;
  const ignored: Record<string, FieldSet> = {};
  for (const field of Object.keys(kind.schema.fields))
    if (field !== "status" && field !== "metadata") ignored[`f:${field}`] = leafMember;
  const unownedMetadata = ["generateName", ...statusMetadataRule(kind).unownedFields];
  return { ...ignored, "f:metadata": Object.fromEntries(unownedMetadata.map((field) => [`f:${field}`, leafMember])) };
}

async function applyToStored(kind: AnyKind, applyRequest: ObjectApplyRequest, old: StoredObject): Promise<ApiObject> {
  const { applier, config, ignoredFields, time } = applyRequest;
  let managerEntries: readonly ManagerEntry[] = parseManagedFields(managedFieldsOf(old)) ?? [];
  if (managerEntries.length === 0) {
    // No managers are recorded, so assign the existing fields to a placeholder manager.
    const placeholderManager: Manager = { ...applier, manager: "before-first-apply", operation: "Update" };
    managerEntries = creatorEntries(kind, old, placeholderManager, ignoredFields, time);
  }
  const { managedFields: _, ...metadata } = old.metadata;
  const live = { ...old, metadata };
  let result: Awaited<ReturnType<typeof serverSideApply>>;
  try {
    result = await apply(kind, applyRequest, live, managerEntries);
  } catch (error) {
    if (!(error instanceof ApplyConflict)) throw error;
    // If the applier is kubectl, take over the fields that were set by an earlier client-side `kubectl apply`, instead
    // of reporting them as conflicts.
    const conflicts =
      applier.manager === "kubectl" ? conflictsNotInLastApplied(kind, live, error.conflicts) : error.conflicts;
    if (conflicts.length > 0) throw applyConflictError(conflicts);
    result = await apply(kind, { ...applyRequest, force: true }, live, managerEntries);
  }
  const object = checkBody(kind, copyJson(result.object), "Ignore", [], []);
  if (applier.manager === "kubectl") updateLastApplied(object, config);
  object.metadata.managedFields = toManagedFields(result.managerEntries);
  // The configuration's resourceVersion, if any, is a precondition.
  object.metadata.resourceVersion = config.metadata.resourceVersion;
  return object;
}

async function apply(
  kind: AnyKind,
  applyRequest: ObjectApplyRequest,
  live: Readonly<Fields>,
  managerEntries: readonly ManagerEntry[],
) {
  try {
    return await serverSideApply(applyRequest, live, managerEntries);
  } catch (error) {
    if (!(error instanceof ConfigurationError)) throw error;
    const { namespace = "", name } = applyRequest.config.metadata;
    throw typedPatchError(kind, namespace, name, [error.message]);
  }
}

/** Builds the 409 for apply conflicts, with Kubernetes' message and one cause per field. */
function applyConflictError(conflicts: readonly ManagerEntry[]): StatusError {
  const conflictsByOwner = conflicts.map((entry) => ({ owner: describeManager(entry), paths: pathsOf(entry.set) }));
  conflictsByOwner.sort((a, b) => (a.owner < b.owner ? -1 : 1));
  const causes = conflictsByOwner.flatMap(({ owner, paths }) =>
    paths.map((field) => ({ reason: "FieldManagerConflict", message: `conflict with ${owner}`, field })),
  );
  const [firstCause] = causes;
  const message =
    causes.length === 1 && firstCause
      ? `Apply failed with 1 conflict: ${firstCause.message}: ${firstCause.field}`
      : `Apply failed with ${causes.length} conflicts: ${conflictsByOwner
          .map(({ owner, paths }) => [`conflicts with ${owner}:`, ...paths.map((path) => `- ${path}`)].join("\n"))
          .join("\n")}`;
  return new StatusError(409, "Conflict", message, { causes });
}

function describeManager({ manager, operation, apiVersion, subresource }: Manager): string {
  const subresourceText = subresource === undefined ? "" : ` with subresource ${JSON.stringify(subresource)}`;
  return `${JSON.stringify(manager)}${subresourceText}${operation === "Update" ? ` using ${apiVersion}` : ""}`;
}
