import { type AnyObject, anyObject } from "../../client/rest/object.ts";
import type { AnyKind } from "../../kinds/kind.ts";
import { jsonPatch } from "../../kinds/machinery/patch/json_patch.ts";
import { mergePatch } from "../../kinds/machinery/patch/merge_patch.ts";
import { PatchError } from "../../kinds/machinery/patch/patch_error.ts";
import { strategicMerge } from "../../kinds/machinery/patch/strategic_merge.ts";
import { copyJson } from "../../lib/json/fields.ts";
import { isRecord } from "../../lib/record.ts";
import { UsageError } from "../errors.ts";

/** Applies a patch as the server would, but without defaulting or validation. */
export function patchLocally(
  kind: AnyKind,
  object: AnyObject,
  type: "json" | "merge" | "strategic",
  patch: unknown,
): AnyObject {
  const copy = copyJson<Record<string, unknown>>({ ...object });
  try {
    if (type === "json") return anyObject(jsonPatch(copy, patch));
    if (!isRecord(patch)) throw new UsageError("the patch must be an object");
    if (type === "merge") return anyObject(mergePatch(copy, patch));
    if (kind.custom)
      throw new UsageError(
        `a ${kind.kind} is a custom resource: strategic merge is not supported, so use --type=merge or --type=json`,
      );
    return anyObject(strategicMerge(kind.schema, copy, patch));
  } catch (error) {
    throw error instanceof PatchError ? new Error(error.message, { cause: error }) : error;
  }
}
