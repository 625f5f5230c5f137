import { copyJson, type Fields, ownField, setField } from "../../../lib/json/fields.ts";
import { isRecord } from "../../../lib/record.ts";

/** Applies an RFC 7386 patch. Neither argument is modified, and the result may share parts with `target`. */
export function mergePatch(target: unknown, patch: unknown): unknown {
  if (!isRecord(patch)) return copyJson(patch);
  const result: Fields = {};
  if (isRecord(target)) for (const [key, value] of Object.entries(target)) setField(result, key, value);
  for (const [key, value] of Object.entries(patch))
    if (value === null) delete result[key];
    else setField(result, key, mergePatch(ownField(result, key), value));
  return result;
}
