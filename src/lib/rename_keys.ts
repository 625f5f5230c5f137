/** Returns a copy of a JSON value with its keys renamed at every depth. The order of the keys is preserved. */
export function renameKeys(value: unknown, rename: (key: string) => string): unknown {
  if (Array.isArray(value)) return value.map((item) => renameKeys(item, rename));
  if (typeof value !== "object" || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([key, member]) => [rename(key), renameKeys(member, rename)]));
}

/**
 * Returns `parse` and `stringify` functions for JSON whose stored keys differ from the field names in memory.
 * `storedKeys` maps each such field name to its stored key, and applies at every depth.
 */
export function jsonWithStoredKeys(storedKeys: Readonly<Record<string, string>>) {
  const keyByField = new Map(Object.entries(storedKeys));
  const fieldByKey = new Map([...keyByField].map(([field, key]) => [key, field]));
  return {
    parse: (text: string): unknown => renameKeys(JSON.parse(text), (key) => fieldByKey.get(key) ?? key),
    stringify: (value: object): string => JSON.stringify(renameKeys(value, (field) => keyByField.get(field) ?? field)),
  };
}
