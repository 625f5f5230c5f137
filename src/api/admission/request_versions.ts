import type { AnyKind } from "../../kinds/kind.ts";
import { type ApiObject, copyJson, type StoredObject } from "../registry/object.ts";
import type { AdmissionRequest } from "./admission.ts";
import { replaceObject } from "./replace_object.ts";

/** Requests as webhooks and policies see them that are for another version of the resource (matchPolicy Equivalent). */

/** The request itself for its own version. Else its objects are converted; rejects as the conversion does. */
export async function convertRequest(request: AdmissionRequest, kind: AnyKind): Promise<AdmissionRequest> {
  if (kind === request.kind) return request;
  const seen = { ...request, kind, requestKind: request.kind };
  // Scale and its like are the same beside each version.
  if (request.objectKind !== undefined) return seen;
  const { object, old } = request;
  const [newer, older] = await Promise.all([object && inVersion(object, kind), old && inVersion(old, kind)]);
  return { ...seen, object: newer, old: older as StoredObject | undefined };
}

/** What replaceObject does, with the patched object in the version that was seen. Rejects as that throws. */
export async function replaceConverted(
  request: AdmissionRequest,
  seen: AdmissionRequest,
  patched: unknown,
): Promise<boolean> {
  const changed = replaceObject(seen, patched);
  if (changed && seen !== request && seen.object !== undefined)
    replaceObject(request, seen.objectKind ? seen.object : await inVersion(seen.object, request.kind));
  return changed;
}

/** The caller's own. */
async function inVersion(object: ApiObject | StoredObject, kind: AnyKind): Promise<ApiObject> {
  const [result] = (await kind.versions?.convert([object], kind.apiVersion)) ?? [];
  if (result === undefined) throw new Error("a conversion returned no object");
  return copyJson(result) as ApiObject;
}
