import { rfc3339 } from "../../../env/clock.ts";
import { Scale } from "../../../kinds/autoscaling/scale.ts";
import type { AnyKind } from "../../../kinds/kind.ts";
import { badRequest, forbiddenValue, invalid, isNotFound, StatusError } from "../../../kinds/meta/status_error.ts";
import { isRecord } from "../../../lib/record.ts";
import type { CoreRequest, CoreResponse } from "../../core.ts";
import { readComponentStatus } from "../component_status.ts";
import { type ApiObject, copyJson, deepFreeze, draftOf, type StoredObject } from "../object.ts";
import type { Registry, RequestScope } from "../registry.ts";
import { isMetricsKind, readResourceUsage } from "../resource_usage.ts";
import { approvalUpdateFilter, csrStatusUpdateFilter } from "../subresources/certificate_status.ts";
import { evictPod } from "../subresources/eviction.ts";
import { bindPod, withEphemeralContainers, withResources } from "../subresources/pod.ts";
import {
  scaleOf,
  scaleView,
  toParentApplyConfiguration,
  withReplicasFromScale,
  withStoredMetadata,
} from "../subresources/scale.ts";
import { applyConfiguration } from "./apply.ts";
import { createObject } from "./create.ts";
import { type DeleteRequest, deleteObject, parseDeleteOptions } from "./delete.ts";
import { checkBody } from "./incoming.ts";
import { applyPatch, type Patch, patchedObject } from "./patch.ts";
import { parseWriteOptions, type WriteOptions } from "./query.ts";
import { getObject, listObjects, listWithStreaming } from "./read.ts";
import { successStatus } from "./success.ts";
import { copyPreconditions, type UpdateRequest, updateObject } from "./update.ts";

/** Executes an authorized request. Throws StatusError or StoreError. */
export function dispatch(registry: Registry, scope: RequestScope, request: CoreRequest): Promise<CoreResponse> {
  const { kind } = scope;
  if (request.verb === "create") {
    // Some create requests store nothing, such as a TokenReview. Their handlers are called procedures.
    const procedureKey = `${kind.plural}.${kind.group}${request.subresource === undefined ? "" : `/${request.subresource}`}`;
    const procedure = registry.procedures.get(procedureKey);
    if (procedure) return procedureResponse(procedure(registry, scope, request));
  }
  // `builtIn` is set for a CRD that ships with Wherry. The validation code of such a CRD is loaded on demand.
  const { builtIn } = kind.custom ?? {};
  const isWrite = request.verb === "create" || request.verb === "update" || request.verb === "patch";
  if (builtIn && isWrite) return builtIn.prepareValidation().then(() => handleResource(registry, scope, request));
  return handleResource(registry, scope, request);
}

function handleResource(registry: Registry, scope: RequestScope, request: CoreRequest): Promise<CoreResponse> {
  const { kind } = scope;
  const call: CallContext = {
    registry,
    scope,
    request,
    name: request.name ?? "",
    warnings: kind.deprecationWarning ? [kind.deprecationWarning] : [],
  };
  if (request.subresource !== undefined) return handleSubresource(call, request.subresource);
  if (kind.verbs && !kind.verbs.includes(request.verb)) throw methodNotAllowedError();
  return handleMainResource(call);
}

async function procedureResponse(pendingResult: Promise<object>): Promise<CoreResponse> {
  return { code: 201, object: await pendingResult, warnings: [] };
}

interface CallContext {
  readonly registry: Registry;
  readonly scope: RequestScope;
  readonly request: CoreRequest;
  readonly name: string;
  readonly warnings: string[];
}

async function handleMainResource(call: CallContext): Promise<CoreResponse> {
  const { registry, scope, request, name, warnings } = call;
  const { kind } = scope;
  if (kind.group === "" && kind.plural === "componentstatuses")
    return respond(call, await readComponentStatus(registry, scope, request.name));
  if (isMetricsKind(kind)) return respond(call, await readResourceUsage(registry, scope, request));
  switch (request.verb) {
    case "get":
      return respond(call, await getObject(registry, scope, name, request.query));
    case "list": {
      if (request.allowsStreaming !== true) return respond(call, await listObjects(registry, scope, request.query));
      const { list, remainingPages } = await listWithStreaming(registry, scope, request.query);
      return { ...respond(call, list), ...(remainingPages ? { remainingPages } : {}) };
    }
    case "create": {
      if (kind.group === "" && kind.plural === "bindings")
        return bindPod(registry, podScopeOf(registry, scope), request);
      if (kind.namespaced && scope.namespace === undefined)
        throw badRequest("an empty namespace may not be set during creation");
      const options = parseWriteOptions(request.query, "CreateOptions", request.userAgent);
      const body = bodyOf(call, options);
      return respond(call, await createObject(registry, scope, body, options, warnings), 201);
    }
    case "update":
    case "patch":
      if (isApply(request)) return apply(call, "main");
      return respond(call, await updateOrPatch(call, "main"));
    case "delete": {
      const deletion = await deleteObject(registry, scope, name, deleteRequestOf(call));
      if (!deletion.isRemoved || kind.returnsDeletedObject) return respond(call, deletion.object);
      const group = kind.group === "" ? {} : { group: kind.group };
      return respond(call, successStatus({ name, ...group, kind: kind.plural, uid: deletion.object.metadata.uid }));
    }
    case "deletecollection":
      return respond(call, await deleteCollection(call));
  }
}

function handleSubresource(call: CallContext, subresource: string): Promise<CoreResponse> {
  const { registry, scope, request } = call;
  const { kind } = scope;
  const { verb } = request;
  const subresourceKey = `${kind.plural}.${kind.group}/${subresource}`;
  const csrResource = "certificatesigningrequests.certificates.k8s.io";
  const now = rfc3339(registry.clock.now());
  if (subresourceKey === `${csrResource}/approval`)
    return handlePartialUpdate(call, "status", approvalUpdateFilter(now));
  if (subresourceKey === `${csrResource}/status`)
    return handlePartialUpdate(call, "status", csrStatusUpdateFilter(now));
  if (subresource === "status" && kind.status) return handlePartialUpdate(call, "status", (_, desired) => desired);
  if (subresource === "scale" && kind.scale) return handleScale(call, kind.scale);
  if (subresourceKey === "pods./ephemeralcontainers") return handlePartialUpdate(call, "main", withEphemeralContainers);
  if (subresourceKey === "pods./resize") return handlePartialUpdate(call, "main", withResources);
  if (subresourceKey === "namespaces./finalize" && verb === "update")
    return handlePartialUpdate(call, "verbatim", withFinalizers);
  if (subresourceKey === "pods./binding" && verb === "create") return bindPod(registry, scope, request);
  if (subresourceKey === "pods./eviction" && verb === "create") return evictPod(registry, scope, request);
  if (kind.subresources?.some(({ name }) => name === subresource)) throw methodNotAllowedError();
  throw unknownResourceError();
}

/**
 * Handles a subresource whose requests contain the full object, but may change only some of its fields.
 * `discardDisallowedChanges` filters the request's changes. `part` selects how the result is stored:
 * - "status": only the status is updated.
 * - "main": everything except the status is updated.
 * - "verbatim": the result is stored as it is, without validation.
 */
async function handlePartialUpdate(
  call: CallContext,
  part: UpdateRequest["part"],
  discardDisallowedChanges: (old: StoredObject, desired: ApiObject) => ApiObject,
): Promise<CoreResponse> {
  const { registry, scope, request, name } = call;
  if (request.verb === "get") return respond(call, await getObject(registry, scope, name, request.query));
  if (request.verb !== "update" && request.verb !== "patch") throw methodNotAllowedError();
  if (part !== "verbatim" && isApply(request)) return apply(call, part, discardDisallowedChanges);
  return respond(call, await updateOrPatch(call, part, discardDisallowedChanges));
}

function isApply({ verb, patchType }: CoreRequest): boolean {
  return verb === "patch" && patchType === "application/apply-patch+yaml";
}

async function apply(
  call: CallContext,
  part: "main" | "status",
  discardDisallowedChanges?: (old: StoredObject, desired: ApiObject) => ApiObject,
): Promise<CoreResponse> {
  const { registry, scope, request, warnings } = call;
  const { object, created } = await applyConfiguration(registry, scope, request, warnings, {
    part,
    discardDisallowedChanges,
  });
  return respond(call, object, created ? 201 : 200);
}

async function updateOrPatch(
  call: CallContext,
  part: UpdateRequest["part"],
  discardDisallowedChanges: (old: StoredObject, desired: ApiObject) => ApiObject = (_, desired) => desired,
): Promise<StoredObject> {
  const { registry, scope, request, name, warnings } = call;
  const options = parseWriteOptions(request.query, optionsKind(request), request.userAgent);
  const { subresource } = request;
  const manager = { name: options.fieldManager, subresource };
  const common = { name, subresource, dryRun: options.dryRun, options, part, manager, warnings };
  let desiredFrom: UpdateRequest["desiredFrom"];
  if (request.verb === "patch") {
    const patch = patchOf(request, options);
    desiredFrom = (old) => discardDisallowedChanges(old, patchedObject(scope.kind, old, patch, warnings));
  } else {
    const body = bodyOf(call, options);
    // Copy the body for each attempt, because the update mutates it.
    desiredFrom = (old) => discardDisallowedChanges(old, copyJson(body));
  }
  return (await updateObject(registry, scope, { ...common, desiredFrom })).object;
}

async function handleScale(call: CallContext, scaleAccessor: NonNullable<AnyKind["scale"]>): Promise<CoreResponse> {
  const { registry, scope, request, name, warnings } = call;
  if (request.verb === "get")
    return respond(call, scaleOf(scaleAccessor, await getObject(registry, scope, name, request.query)));
  if (request.verb !== "update" && request.verb !== "patch") throw methodNotAllowedError();
  if (isApply(request)) {
    const body = toParentApplyConfiguration(scope.kind, scaleAccessor, request.body);
    const { object } = await applyConfiguration(registry, scope, { ...request, body }, warnings, {
      part: "main",
      discardDisallowedChanges: withStoredMetadata,
      view: scaleView(scaleAccessor),
    });
    return respond(call, scaleOf(scaleAccessor, object));
  }
  const options = parseWriteOptions(request.query, optionsKind(request), request.userAgent);
  const patch = patchOf(request, options);
  const { object } = await updateObject(registry, scope, {
    name,
    subresource: "scale",
    dryRun: options.dryRun,
    options,
    part: "main",
    manager: { name: options.fieldManager, subresource: "scale" },
    view: scaleView(scaleAccessor),
    warnings,
    desiredFrom: (old) => {
      if (request.verb === "update") return withReplicasFromScale(scaleAccessor, old, request.body);
      const draft = withReplicasFromScale(
        scaleAccessor,
        old,
        applyPatch(Scale, copyJson(scaleOf(scaleAccessor, old)), patch),
      );
      if (draft.metadata.resourceVersion === old.metadata.resourceVersion) delete draft.metadata.resourceVersion;
      return draft;
    },
  });
  return respond(call, scaleOf(scaleAccessor, object));
}

function deleteRequestOf({ scope, request, warnings }: CallContext): DeleteRequest {
  const deleteRequest = parseDeleteOptions(request.body, request.query);
  const { orphanByDefaultWarning: orphanWarning } = scope.kind;
  if (orphanWarning && deleteRequest.propagationPolicy === undefined) warnings.push(orphanWarning);
  return deleteRequest;
}

async function deleteCollection(call: CallContext): Promise<unknown> {
  const { registry, scope, request } = call;
  const deleteRequest = deleteRequestOf(call);
  const list = await listObjects(registry, scope, request.query);
  const items: StoredObject[] = [];
  for (const { metadata } of list.items) {
    const itemScope = { ...scope, namespace: scope.kind.namespaced ? metadata.namespace : undefined };
    try {
      items.push((await deleteObject(registry, itemScope, metadata.name, deleteRequest)).object);
    } catch (error) {
      // Another request deleted the object first.
      if (!isNotFound(error)) throw error;
    }
  }
  return deepFreeze({ ...list, items });
}

function respond(call: CallContext, object: unknown, code = 200): CoreResponse {
  // Deduplicate the warnings, because a patch that is retried after a conflict adds them again.
  return { code, object, warnings: [...new Set(call.warnings)] };
}

function bodyOf({ scope, request, warnings }: CallContext, { fieldValidation }: WriteOptions): ApiObject {
  return checkBody(scope.kind, request.body, fieldValidation, request.decodeProblems ?? [], warnings);
}

function patchOf(request: CoreRequest, { fieldValidation }: WriteOptions): Patch {
  if (request.verb === "patch" && request.query.force !== undefined)
    throw invalid({ group: "meta.k8s.io", kind: "PatchOptions" }, "", [
      forbiddenValue("force", "may not be specified for non-apply patch"),
    ]);
  return { type: request.patchType, body: request.body, fieldValidation, decodeProblems: request.decodeProblems ?? [] };
}

function optionsKind({ verb }: CoreRequest): string {
  return verb === "patch" ? "PatchOptions" : "UpdateOptions";
}

/** Handles namespaces/NAME/finalize, which changes only spec.finalizers. */
function withFinalizers(old: StoredObject, desired: ApiObject): ApiObject {
  const draft = draftOf(old);
  const spec = isRecord(desired.spec) ? desired.spec : {};
  draft.spec = { ...(isRecord(draft.spec) ? draft.spec : {}), finalizers: spec.finalizers };
  copyPreconditions(draft, desired);
  return draft;
}

function podScopeOf(registry: Registry, scope: RequestScope): RequestScope {
  const kind = registry.kinds.byResource("", "v1", "pods");
  if (kind === undefined) throw unknownResourceError();
  return { ...scope, kind };
}

export function unknownResourceError(): StatusError {
  return new StatusError(404, "NotFound", "the server could not find the requested resource");
}

export function methodNotAllowedError(): StatusError {
  return new StatusError(405, "MethodNotAllowed", "the server does not allow this method on the requested resource");
}
