/**
 * Parses and writes JSON without rounding large integers. JSON.parse turns every number into a double, which is exact
 * only up to 2^53. That would corrupt an ID or a nanosecond timestamp in a custom resource. `parseJson` therefore
 * returns a bigint for an integer that is beyond 2^53 but fits in an int64.
 *
 * JSON.stringify throws on a bigint, so use `stringifyJson` for any value that may come from a client.
 */

// JSON source text access, a 2025 language feature that TypeScript's library does not declare yet.
interface JsonWithSourceText {
  rawJSON(text: string): unknown;
  parse(
    text: string,
    reviver: (key: string, value: unknown, context: { readonly source?: string }) => unknown,
  ): unknown;
}
const json: JsonWithSourceText = JSON as typeof JSON & JsonWithSourceText;

/**
 * A quick first check. An integer above 2^53 has at least 16 digits, so a text without a match can use the fast parser.
 */
const manyDigits = /\d{16}/;
/**
 * Matches 16 digits at a position where a JSON number can start. This excludes digits inside a string such as a SHA-256
 * digest. The pattern is slower than `manyDigits`, so it is tested second.
 */
const longNumber = /(?:^|[\s:,[])-?\d{16}/;

function mayHoldLongIntegers(text: string): boolean {
  return manyDigits.test(text) && longNumber.test(text);
}

/** Like JSON.parse, but returns large integers as bigints. Throws SyntaxError for invalid JSON. */
export function parseJson(text: string): unknown {
  if (!mayHoldLongIntegers(text)) return JSON.parse(text);
  return json.parse(text, (_, value, { source = "" }) =>
    typeof value === "number" && !Number.isSafeInteger(value) && /^-?\d+$/.test(source)
      ? narrowInteger(BigInt(source))
      : value,
  );
}

/** Like JSON.stringify, but supports bigints. Values without bigints take the fast path. */
export function stringifyJson(value: unknown, indent?: string): string {
  try {
    return JSON.stringify(value, null, indent);
  } catch {
    // Retry with bigint support. If the cause was a circular structure instead, this call throws too.
    return JSON.stringify(
      value,
      (_, member: unknown) => (typeof member === "bigint" ? json.rawJSON(String(member)) : member),
      indent,
    );
  }
}

/**
 * Returns the integer as a number, unless it is beyond 2^53 and still fits in an int64. A value outside the int64 range
 * becomes a number even though that loses precision, because Go also reads it as a float.
 */
export function narrowInteger(integer: bigint): bigint | number {
  const number = Number(integer);
  return Number.isSafeInteger(number) || BigInt.asIntN(64, integer) !== integer ? number : integer;
}

/** Compares two numbers (including bigints) or two strings. Returns undefined for any other pair. */
export function compareScalars(a: unknown, b: unknown): number | undefined {
  const order = <T extends number | bigint | string>(left: T, right: T) => (left < right ? -1 : left > right ? 1 : 0);
  if (typeof a === "string" && typeof b === "string") return order(a, b);
  return isNumber(a) && isNumber(b) ? order(a, b) : undefined;
}

const isNumber = (value: unknown): value is number | bigint => typeof value === "number" || typeof value === "bigint";
