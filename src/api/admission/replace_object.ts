import { isRecord } from "../../lib/record.ts";
import { type ApiObject, copyJson, equalJson } from "../registry/object.ts";
import { checkedBody, ensureSpecAndStatus } from "../registry/verbs/incoming.ts";
import type { AdmissionRequest } from "./admission.ts";

/**
 * Puts what a webhook or policy made of the object in the object's place. It can change neither its identity nor the part that the
 * request is not about. True when that made a difference. Throws an Error, or a StatusError 400, for what is no object of the kind.
 */
export function replaceObject(request: AdmissionRequest, patched: unknown): boolean {
  const { object, kind, objectKind } = request;
  if (object === undefined || !isRecord(patched)) throw new Error("the patch result is not an object");
  const result = objectKind
    ? patched
    : settled(request, object, checkedBody(kind, patched, "Ignore", [], request.warnings));
  const before = copyJson(object);
  for (const key of Object.keys(object)) delete object[key];
  Object.assign(object, result);
  return !equalJson(before, object);
}

function settled({ kind, subresource }: AdmissionRequest, object: ApiObject, patched: ApiObject): ApiObject {
  const { labels, annotations, finalizers, ownerReferences } = patched.metadata;
  const metadata = { ...object.metadata, labels, annotations, finalizers, ownerReferences };
  const result: ApiObject =
    subresource === "status" ? { ...object, metadata, status: patched.status } : { ...patched, metadata };
  if (kind.status && subresource !== "status" && subresource !== "approval") result.status = object.status;
  ensureSpecAndStatus(kind, result);
  kind.defaults?.(result);
  return result;
}
