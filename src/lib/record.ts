/** Whether the value is an object with named fields, such as a JSON object. Null and arrays are not. */
export function isRecord(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

/** The value at a path of keys, or undefined. */
export function fieldOf(value: unknown, ...path: readonly string[]): unknown {
  return path.reduce((parent, key) => (isRecord(parent) ? parent[key] : undefined), value);
}

/**
 * Returns the list at a path of keys. Returns an empty list if the value is missing, and wraps any other value in a
 * one-element list.
 */
export const listAt = (value: unknown, ...path: readonly string[]): unknown[] => [fieldOf(value, ...path) ?? []].flat();
