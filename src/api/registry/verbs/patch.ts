import type { AnyKind } from "../../../kinds/kind.ts";
import { checkObject } from "../../../kinds/machinery/check.ts";
import { jsonPatch } from "../../../kinds/machinery/patch/json_patch.ts";
import { mergePatch } from "../../../kinds/machinery/patch/merge_patch.ts";
import { PatchError } from "../../../kinds/machinery/patch/patch_error.ts";
import { strategicMerge } from "../../../kinds/machinery/patch/strategic_merge.ts";
import { badRequest, invalid, invalidValue, StatusError } from "../../../kinds/meta/status_error.ts";
import type { Message } from "../../../kinds/schema.ts";
import { isRecord } from "../../../lib/record.ts";
import { type ApiObject, copyJson, draftOf, type Fields, type StoredObject } from "../object.ts";
import { checkBody } from "./incoming.ts";
import type { WriteOptions } from "./query.ts";

export interface Patch {
  readonly type: string | undefined;
  readonly body: unknown;
  readonly fieldValidation: WriteOptions["fieldValidation"];
  /** The problems that were found while decoding the request body, such as duplicate keys. */
  readonly decodeProblems: readonly string[];
}

/** Applies the patch to `old` and checks the result's types. Throws StatusError 400, 415 or 422. */
export function patchedObject(kind: AnyKind, old: StoredObject, patch: Patch, warnings: string[]): ApiObject {
  if (kind.custom && patch.type === "application/strategic-merge-patch+json") throw unknownPatchTypeError(false);
  // Copy the stored object before patching it. A JSON patch gets a full copy, because it mutates nested values in
  // place. The other patch types get a cheaper copy, which shares the large managedFields with the stored object.
  const document = patch.type === "application/json-patch+json" ? copyJson<unknown>(old) : draftOf(old);
  const result = applyPatch(kind.schema, document, patch);
  let object: ApiObject;
  try {
    object = checkBody(kind, result, patch.fieldValidation, patch.decodeProblems, warnings);
  } catch (error) {
    if (!(error instanceof StatusError)) throw error;
    // The check may have failed because a newer release stored fields that this release does not recognize. That is not
    // the client's fault, so drop those fields from the stored object and apply the patch again.
    const checkedOld = kind.custom ? undefined : checkObject(kind, old);
    // Safe cast: the check removes only unknown fields.
    if (checkedOld?.problems.length) return patchedObject(kind, checkedOld.object as StoredObject, patch, warnings);
    throw invalid(kind, old.metadata.name, [invalidValue("patch", patch.body, error.message)]);
  }
  // The patched object inherits the stored resourceVersion. Remove it, so that a concurrent write makes the server
  // retry the patch instead of returning a conflict.
  //
  // A resourceVersion that the patch sets as a precondition still works. On the retry, it no longer equals the stored
  // value, so it is kept and causes a conflict.
  if (object.metadata.resourceVersion === old.metadata.resourceVersion) delete object.metadata.resourceVersion;
  return object;
}

/** Applies a JSON, merge or strategic merge patch to `document`, which may be mutated. */
export function applyPatch(schema: Message, document: unknown, { type, body }: Patch): unknown {
  if (!isRecord(document)) throw badRequest("only an object can be patched");
  try {
    switch (type) {
      case "application/json-patch+json":
        return jsonPatch(document, body);
      case "application/merge-patch+json":
        return mergePatch(document, requireObjectBody(body));
      case "application/strategic-merge-patch+json":
        return strategicMerge(schema, document, requireObjectBody(body));
      default:
        throw unknownPatchTypeError();
    }
  } catch (error) {
    if (!(error instanceof PatchError)) throw error;
    if (error.isMalformed) throw badRequest(error.message, error);
    throw new StatusError(
      422,
      "Invalid",
      `the server rejected our request due to an error in our request: ${error.message}`,
      undefined,
      error,
    );
  }
}

function requireObjectBody(body: unknown): Fields {
  // `true` marks the patch as malformed, which results in a 400.
  if (!isRecord(body)) throw new PatchError("the patch must be a JSON object", true);
  return body;
}

/**
 * Builds the 415 for an unsupported patch type. Pass false for a custom resource, which does not accept strategic merge
 * patches.
 */
function unknownPatchTypeError(acceptsStrategicMerge = true): StatusError {
  const mergePatchTypes = [
    "application/merge-patch+json",
    ...(acceptsStrategicMerge ? ["application/strategic-merge-patch+json"] : []),
  ];
  return new StatusError(
    415,
    "UnsupportedMediaType",
    `the body of the request was in an unknown format - accepted media types include: ${["application/json-patch+json", ...mergePatchTypes, "application/apply-patch+yaml"].join(", ")}`,
  );
}
