/** Parsers for annotation values. Each returns undefined for a value that it cannot read. */

export const splitCommaSeparated = (text: string): string[] =>
  text
    .split(",")
    .map((item) => item.trim())
    .filter((item) => item !== "");

export const parseWholeNumber = (text: string): number | undefined =>
  /^\d{1,15}$/.test(text) ? Number(text) : undefined;

/** Parses an nginx size such as "8m", "512k" or "1g". "0" means no limit. */
export function parseSizeBytes(text: string): number | undefined {
  const [, digits, unit = ""] = /^(\d+)([kmg]?)$/i.exec(text) ?? [];
  const factor = { "": 1, k: 1024, m: 1024 ** 2, g: 1024 ** 3 }[unit.toLowerCase()];
  return digits === undefined || factor === undefined ? undefined : Number(digits) * factor;
}

/** Parses an nginx time such as "60", "60s" or "5m". */
export function parseTimeMs(text: string): number | undefined {
  const [, digits, unit = "s"] = /^(\d+)(ms|s|m|h)?$/.exec(text) ?? [];
  const factor = { ms: 1, s: 1000, m: 60_000, h: 3_600_000 }[unit];
  return digits === undefined || factor === undefined ? undefined : Number(digits) * factor;
}

/** Returns `{ [name]: value }`, or an empty object if the value is undefined. Spread it to set an optional property. */
export function optionalProperty<K extends string, T>(name: K, value: T | undefined): { readonly [P in K]?: T } {
  // Safe cast: the only key is K.
  return (value === undefined ? {} : { [name]: value }) as { readonly [P in K]?: T };
}

/** Returns a parser that accepts only text that matches `pattern`. */
export const patternParser =
  (pattern: RegExp) =>
  (text: string): string | undefined =>
    pattern.test(text) ? text : undefined;

/** Accepts an HTTP token, such as a header or cookie name (RFC 9110, 5.6.2). */
export const parseHttpToken = patternParser(/^[\w!#$%&'*+.^`|~-]+$/);
