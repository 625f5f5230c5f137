/**
 * JSON with exact integers. JSON.parse turns every number into a double, which is exact only up to 2^53, so an ID or a
 * nanosecond timestamp in a custom resource would change. Larger integers within Go's int64 range are parsed as
 * bigints, which `stringifyJson` writes back unchanged. JSON.stringify throws on a bigint, so use `stringifyJson` for
 * any value that may come from a client.
 */

// What the language has since 2025, and the compiler's library does not say yet.
interface SourceText {
  rawJSON(text: string): unknown;
  parse(
    text: string,
    reviver: (key: string, value: unknown, context: { readonly source?: string }) => unknown,
  ): unknown;
}
const json: SourceText = JSON as typeof JSON & SourceText;

/** Few texts have so many digits in a row, and only they take the slower way. */
const manyDigits = /\d{16}/;
/** In the middle of a hash they are no number. Slower to look for, so it is asked second. */
const longNumber = /(?:^|[\s:,[])-?\d{16}/;

function mayHoldLongIntegers(text: string): boolean {
  return manyDigits.test(text) && longNumber.test(text);
}

/** Throws SyntaxError, as JSON.parse does. */
export function parseJson(text: string): unknown {
  if (!mayHoldLongIntegers(text)) return JSON.parse(text);
  return json.parse(text, (_, value, { source = "" }) =>
    typeof value === "number" && !Number.isSafeInteger(value) && /^-?\d+$/.test(source)
      ? narrowInteger(BigInt(source))
      : value,
  );
}

/** As JSON.stringify, but for bigints. A value without them, which is nearly every one, costs nothing more. */
export function stringifyJson(value: unknown, indent?: string): string {
  try {
    return JSON.stringify(value, null, indent);
  } catch {
    // A circle fails here again.
    return JSON.stringify(
      value,
      (_, member: unknown) => (typeof member === "bigint" ? json.rawJSON(String(member)) : member),
      indent,
    );
  }
}

/** A number where that is exact, or where Go has no integer for it either. */
export function narrowInteger(integer: bigint): bigint | number {
  const number = Number(integer);
  return Number.isSafeInteger(number) || BigInt.asIntN(64, integer) !== integer ? number : integer;
}

/** Below, at or above 0, for two numbers, of whichever sort, or two texts; undefined: nothing orders them. */
export function compareScalars(a: unknown, b: unknown): number | undefined {
  const order = <T extends number | bigint | string>(left: T, right: T) => (left < right ? -1 : left > right ? 1 : 0);
  if (typeof a === "string" && typeof b === "string") return order(a, b);
  return isNumber(a) && isNumber(b) ? order(a, b) : undefined;
}

const isNumber = (value: unknown): value is number | bigint => typeof value === "number" || typeof value === "bigint";
