import { isRecord } from "../../lib/record.ts";
import { type ApiObject, copyJson, equalJson } from "../registry/object.ts";
import { checkBody, ensureSpecAndStatus } from "../registry/verbs/incoming.ts";
import type { AdmissionRequest } from "./admission.ts";

/**
 * Replaces the request's object, in place, with the result of a webhook or policy. Ignores changes to identity fields
 * (such as name and UID) and to parts that the request cannot write (such as the spec in a status update). Returns true
 * if the object changed. Throws an Error or StatusError 400 if the result is not a valid object of the kind.
 */
export function replaceObject(request: AdmissionRequest, patched: unknown): boolean {
  const { object, kind, objectKind } = request;
  if (object === undefined || !isRecord(patched)) throw new Error("the patch result is not an object");
  // `objectKind` is set if the request is for a subresource that has its own kind, such as Scale.
  const result = objectKind
    ? patched
    : withAllowedChanges(request, object, checkBody(kind, patched, "Ignore", [], request.warnings));
  const before = copyJson(object);
  for (const key of Object.keys(object)) delete object[key];
  Object.assign(object, result);
  return !equalJson(before, object);
}

function withAllowedChanges({ kind, subresource }: AdmissionRequest, object: ApiObject, patched: ApiObject): ApiObject {
  const { labels, annotations, finalizers, ownerReferences } = patched.metadata;
  const metadata = { ...object.metadata, labels, annotations, finalizers, ownerReferences };
  const result: ApiObject =
    subresource === "status" ? { ...object, metadata, status: patched.status } : { ...patched, metadata };
  if (kind.status && subresource !== "status" && subresource !== "approval") result.status = object.status;
  ensureSpecAndStatus(kind, result);
  kind.defaults?.(result);
  return result;
}
