import type { AnyObject } from "../../../client/rest/object.ts";
import { fieldOf, isRecord } from "../../../lib/record.ts";

const keysAt = (object: unknown, field: string) => {
  const map = fieldOf(object, field);
  return isRecord(map) ? Object.keys(map) : [];
};

/**
 * Extends `patch` to delete the Secret keys that were removed from the manifest's `stringData`. A three-way patch
 * misses them, because the server moves `stringData` into `data`.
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
