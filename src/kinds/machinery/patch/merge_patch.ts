import { copyJson, type Fields, ownField, setField } from "../../../lib/json/fields.ts";
import { isRecord } from "../../../lib/record.ts";

/** RFC 7386. Neither argument is changed; the result may share with `target`. */
export function mergePatch(target: unknown, patch: unknown): unknown {
  if (!isRecord(patch)) return copyJson(patch);
  const result: Fields = {};
  if (isRecord(target)) for (const [key, value] of Object.entries(target)) setField(result, key, value);
  for (const [key, value] of Object.entries(patch))
    if (value === null) delete result[key];
    else setField(result, key, mergePatch(ownField(result, key), value));
  return result;
}
