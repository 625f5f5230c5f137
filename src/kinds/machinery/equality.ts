import { isRecord } from "../../lib/record.ts";

/**
 * Semantic equality of JSON, as in Kubernetes: absent, null and empty (list or map) are equal. Strings, numbers and
 * booleans are compared directly, because quantities and times are already canonical.
 */
export function sameValue(a: unknown, b: unknown): boolean {
  return a === b || firstDifference(a, b, "") === undefined;
}

function isEmpty(value: unknown): boolean {
  if (value === undefined || value === null) return true;
  return Array.isArray(value)
    ? value.length === 0
    : isRecord(value) && Object.values(value).every((member) => member === undefined);
}

/** Returns the path of the first difference, prefixed with `path`, or undefined if the values are equal. */
export function firstDifference(a: unknown, b: unknown, path: string): string | undefined {
  if (a === b || (isEmpty(a) && isEmpty(b))) return undefined;
  if (Array.isArray(a) && Array.isArray(b)) {
    if (a.length !== b.length) return path;
    for (let index = 0; index < a.length; index++) {
      const found = firstDifference(a[index], b[index], `${path}[${index}]`);
      if (found !== undefined) return found;
    }
    return undefined;
  }
  if (isRecord(a) && isRecord(b)) {
    for (const key of new Set([...Object.keys(a), ...Object.keys(b)])) {
      const found = firstDifference(a[key], b[key], path === "" ? key : `${path}.${key}`);
      if (found !== undefined) return found;
    }
    return undefined;
  }
  return path;
}
