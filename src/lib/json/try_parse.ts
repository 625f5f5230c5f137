/** Reads JSON that may be missing or damaged, such as an annotation that any user can edit. */

/** Returns undefined if `text` is missing or is not JSON. */
export function tryParseJson(text: string | undefined): unknown {
  return tryParseJsonAs({ parse: (value) => value }, text);
}

/** Returns undefined if `text` is missing, is not JSON, or does not match the schema. */
export function tryParseJsonAs<T>(schema: { parse(value: unknown): T }, text: string | undefined): T | undefined {
  try {
    return text === undefined ? undefined : schema.parse(JSON.parse(text));
  } catch {
    return undefined;
  }
}
