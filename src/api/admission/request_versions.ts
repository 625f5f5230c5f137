import type { AnyKind } from "../../kinds/kind.ts";
import { type ApiObject, copyJson, type StoredObject } from "../registry/object.ts";
import type { AdmissionRequest } from "./admission.ts";
import { replaceObject } from "./replace_object.ts";

/** Converts requests for webhooks and policies that match another version of the resource (matchPolicy Equivalent). */

/**
 * Returns the request with its new and old objects converted to the API version of `kind`. Throws if the conversion
 * fails.
 */
export async function convertRequest(request: AdmissionRequest, kind: AnyKind): Promise<AdmissionRequest> {
  if (kind === request.kind) return request;
  const versionedRequest = { ...request, kind, requestKind: request.kind };
  // A subresource with its own kind (`objectKind`), such as Scale, needs no conversion, because it does not depend on
  // the parent's API version.
  if (request.objectKind !== undefined) return versionedRequest;
  const { object, old } = request;
  const [convertedObject, convertedOld] = await Promise.all([
    object && convertToVersion(object, kind),
    old && convertToVersion(old, kind),
  ]);
  return { ...versionedRequest, object: convertedObject, old: convertedOld as StoredObject | undefined };
}

/**
 * Replaces the object of `convertedRequest` with `patched`, then converts the result back and stores it in the original
 * `request`. Returns true if the object changed.
 */
export async function replaceAndConvertBack(
  request: AdmissionRequest,
  convertedRequest: AdmissionRequest,
  patched: unknown,
): Promise<boolean> {
  const changed = replaceObject(convertedRequest, patched);
  if (changed && convertedRequest !== request && convertedRequest.object !== undefined)
    replaceObject(
      request,
      convertedRequest.objectKind
        ? convertedRequest.object
        : await convertToVersion(convertedRequest.object, request.kind),
    );
  return changed;
}

/** Returns a mutable copy in the version of `kind`. */
async function convertToVersion(object: ApiObject | StoredObject, kind: AnyKind): Promise<ApiObject> {
  const [result] = (await kind.versions?.convert([object], kind.apiVersion)) ?? [];
  if (result === undefined) throw new Error("a conversion returned no object");
  return copyJson(result) as ApiObject;
}
