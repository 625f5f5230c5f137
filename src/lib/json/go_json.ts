import { stringifyJson } from "./text.ts";

/** Returns a deep copy with sorted keys, the order in which Go's encoder writes maps. */
export function withSortedKeys(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(withSortedKeys);
  if (typeof value !== "object" || value === null) return value;
  return Object.fromEntries(
    Object.entries(value)
      .filter(([, member]) => member !== undefined)
      .sort(([a], [b]) => (a < b ? -1 : 1))
      .map(([key, member]) => [key, withSortedKeys(member)]),
  );
}

/** Serializes JSON exactly as kubectl does: with sorted keys, and with <, >, &, U+2028 and U+2029 escaped. */
export function goJson(value: unknown, indent?: string): string {
  return withGoEscapes(stringifyJson(withSortedKeys(value), indent));
}

/** Escapes the characters of a JSON text that only Go's encoder escapes. */
export function withGoEscapes(json: string): string {
  return json.replace(/[<>&\u2028\u2029]/g, (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, "0")}`);
}
