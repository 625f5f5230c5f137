import type { AnyObject } from "../../../client/rest/object.ts";
import { fieldOf, isRecord } from "../../../lib/record.ts";

const keysAt = (object: unknown, field: string) => {
  const map = fieldOf(object, field);
  return isRecord(map) ? Object.keys(map) : [];
};

/**
 * The server moves a Secret's `stringData` into `data`, so a three-way patch does not remove a key that left it.
 * Returns `patch` with those removals.
 */
export function withRemovedStringData(
  patch: unknown,
  original: unknown,
  modified: AnyObject,
  live: AnyObject,
): unknown {
  if (live.kind !== "Secret" || fieldOf(patch, "data") === null) return patch;
  const wanted = [...keysAt(modified, "data"), ...keysAt(modified, "stringData")];
  const removed = keysAt(original, "stringData").filter(
    (key) => !wanted.includes(key) && keysAt(live, "data").includes(key),
  );
  if (removed.length === 0) return patch;
  const { data, ...rest } = isRecord(patch) ? patch : {};
  return {
    ...rest,
    data: { ...(isRecord(data) ? data : {}), ...Object.fromEntries(removed.map((key) => [key, null])) },
  };
}
