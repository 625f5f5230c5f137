/**
 * resource.Quantity: an exact fixed-point number that remembers its suffix format. Values are rounded away from zero to
 * whole nano units, so arithmetic is exact.
 */
export type QuantityFormat = "DecimalSI" | "BinarySI" | "DecimalExponent";

export interface Quantity {
  /** The value times 10^9. */
  readonly nanos: bigint;
  readonly format: QuantityFormat;
}

/** The error for an invalid quantity. Its message matches Kubernetes, and is returned to clients. */
export class QuantityError extends Error {
  override readonly name = "QuantityError";
}

const invalidFormatMessage =
  "quantities must match the regular expression '^([+-]?[0-9.]+)([eEinumkKMGTP]*[-+]?[0-9]*)$'";
const invalidNumberMessage = "unable to parse numeric part of quantity";
const invalidSuffixMessage = "unable to parse quantity's suffix";

const billion = 1_000_000_000n;
/** The cap for binary quantities: 2^63-1. */
const maxBinaryNanos = (2n ** 63n - 1n) * billion;
const decimalExponents: ReadonlyMap<string, number> = new Map([
  ["n", -9],
  ["u", -6],
  ["m", -3],
  ["", 0],
  ["k", 3],
  ["M", 6],
  ["G", 9],
  ["T", 12],
  ["P", 15],
  ["E", 18],
]);
const decimalSuffixes: ReadonlyMap<number, string> = new Map([...decimalExponents].map(([s, e]) => [e, s]));
const binarySuffixes = ["", "Ki", "Mi", "Gi", "Ti", "Pi", "Ei"];
/** Limits on the exponent and on the length of the text. Both are far beyond any real quantity. */
const maxExponent = 1000;
const maxTextLength = 2 * maxExponent;

interface Scale {
  readonly numerator: bigint;
  readonly denominator: bigint;
  readonly format: QuantityFormat;
}

function scaleOf(suffix: string): Scale | undefined {
  const decimalExponent = decimalExponents.get(suffix);
  if (decimalExponent !== undefined) return powerOfTen(decimalExponent, "DecimalSI");
  const binaryPower = binarySuffixes.indexOf(suffix);
  if (binaryPower > 0) return { numerator: 1024n ** BigInt(binaryPower), denominator: 1n, format: "BinarySI" };
  if (/^[eE][+-]?\d+$/.test(suffix)) {
    const exponent = Number(suffix.slice(1));
    return Math.abs(exponent) <= maxExponent ? powerOfTen(exponent, "DecimalExponent") : undefined;
  }
  return undefined;
}

function powerOfTen(exponent: number, format: QuantityFormat): Scale {
  const power = 10n ** BigInt(Math.abs(exponent));
  return exponent < 0 ? { numerator: 1n, denominator: power, format } : { numerator: power, denominator: 1n, format };
}

/**
 * A cache of parsed quantities, because a cluster uses the same few values repeatedly. The cache is cleared when full.
 */
const parseCache = new Map<string, Quantity>();
const parseCacheLimit = 2048;

/** Parses a quantity such as "100m" or "1Gi". Throws QuantityError if it is invalid. */
export function parseQuantity(text: string): Quantity {
  const cached = parseCache.get(text);
  if (cached !== undefined) return cached;
  const quantity = parseUncached(text);
  if (parseCache.size >= parseCacheLimit) parseCache.clear();
  parseCache.set(text, quantity);
  return quantity;
}

function parseUncached(text: string): Quantity {
  // Reject overlong input, because parsing a huge number takes superlinear time and the result would stay in the cache.
  if (text.length > maxTextLength) throw new QuantityError(invalidNumberMessage);
  // The pattern allows digits in the suffix only after a letter or a sign. A digit can therefore never match both the
  // number and the suffix, which prevents slow backtracking.
  const match = /^([+-]?)([0-9.]*)((?:[eEinumkKMGTP]+[-+]?|[-+])[0-9]*)?$/.exec(text);
  if (match === null || text === "") throw new QuantityError(invalidFormatMessage);
  const [, sign = "", digits = "", suffix = ""] = match;
  if (digits.indexOf(".") !== digits.lastIndexOf(".")) throw new QuantityError(invalidFormatMessage);
  if (!/\d/.test(digits)) throw new QuantityError(invalidNumberMessage);
  const scale = scaleOf(suffix);
  if (scale === undefined) throw new QuantityError(invalidSuffixMessage);

  const [whole = "", fraction = ""] = digits.split(".");
  const mantissa = BigInt(`${whole}${fraction}`);
  const dividend = mantissa * scale.numerator * billion;
  const divisor = scale.denominator * 10n ** BigInt(fraction.length);
  let nanos = (dividend + divisor - 1n) / divisor;
  let { format } = scale;
  if (format === "BinarySI") {
    if (nanos > maxBinaryNanos) nanos = maxBinaryNanos;
    if (nanos > 0n && nanos < billion) format = "DecimalSI";
  }
  return { nanos: sign === "-" ? -nanos : nanos, format };
}

/** Returns undefined if the text is not a quantity. */
export function tryParseQuantity(text: string): Quantity | undefined {
  try {
    return parseQuantity(text);
  } catch (error) {
    if (error instanceof QuantityError) return undefined;
    throw error;
  }
}

/**
 * Formats a quantity in canonical form, using the largest suffix that needs no fraction: "0.5" becomes "500m", and
 * "1024Mi" becomes "1Gi".
 */
export function formatQuantity({ nanos, format }: Quantity): string {
  if (nanos === 0n) return "0";
  const negative = nanos < 0n;
  const magnitude = negative ? -nanos : nanos;
  const sign = negative ? "-" : "";
  if (format === "BinarySI" && magnitude >= 1024n * billion && magnitude % billion === 0n) {
    let value = magnitude / billion;
    let power = 0;
    while (power < binarySuffixes.length - 1 && value % 1024n === 0n) {
      value /= 1024n;
      power++;
    }
    return `${sign}${value}${binarySuffixes[power]}`;
  }
  let value = magnitude;
  let exponent = -9;
  while (value % 1000n === 0n) {
    value /= 1000n;
    exponent += 3;
  }
  const suffix = format === "DecimalExponent" ? undefined : decimalSuffixes.get(exponent);
  if (suffix !== undefined) return `${sign}${value}${suffix}`;
  return exponent === 0 ? `${sign}${value}` : `${sign}${value}e${exponent}`;
}

const canonicalPattern = /^(0|[1-9]\d{0,2}(n|u|m|k|M|G|T|P|E|Ki|Mi|Gi|Ti|Pi)?)$/;

/**
 * Returns the quantity as Kubernetes would store it. That is usually the canonical form, but some spellings are left
 * unchanged (see `keepsOriginalSpelling`). Throws QuantityError if `text` is invalid.
 */
export function canonicalQuantity(text: string): string {
  if (canonicalPattern.test(text)) return text;
  const quantity = parseQuantity(text);
  return keepsOriginalSpelling(text) ? text : formatQuantity(quantity);
}

/**
 * Whether Kubernetes keeps this spelling instead of canonicalizing it. Kubernetes does so if the significant digits
 * already match the canonical form, as in "+1", "5.", "1E3" and "0100m". The spelling matters because clients compare
 * what they sent with what they read back.
 */
function keepsOriginalSpelling(text: string): boolean {
  const [, whole = "", fraction = "", suffix = ""] = /^[+-]?0*(\d*)\.?(\d*)(.*)$/.exec(text) ?? [];
  const digits = `${whole || "0"}${fraction}`;
  const binaryPower = binarySuffixes.indexOf(suffix);
  if (binaryPower > 0) {
    // The conditions and constants below mirror the fast path of Kubernetes' ParseQuantity.
    const isExact = fraction === "" && digits.length + Math.trunc(binaryPower * 3) <= 14;
    return isExact && Number(digits) % 8 !== 0;
  }
  const exponent = decimalExponents.get(suffix) ?? Number(suffix.slice(1));
  const scale = exponent - fraction.length;
  return digits.length <= 18 && scale >= -9 && scale % 3 === 0 && !digits.endsWith("000") && !digits.startsWith("0");
}

/** Returns -1 if `a` is less than `b`, 0 if they are equal, and 1 if `a` is greater. */
export function compareQuantities(a: Quantity, b: Quantity): number {
  return a.nanos < b.nanos ? -1 : a.nanos > b.nanos ? 1 : 0;
}

/** Adds two quantities. As in Kubernetes, the result has the format of `a`, unless `a` is zero. */
export function addQuantities(a: Quantity, b: Quantity): Quantity {
  return { nanos: a.nanos + b.nanos, format: a.nanos === 0n ? b.format : a.format };
}

export function subtractQuantities(a: Quantity, b: Quantity): Quantity {
  return { nanos: a.nanos - b.nanos, format: a.nanos === 0n ? b.format : a.format };
}

export function quantityOf(value: number, format: QuantityFormat = "DecimalSI"): Quantity {
  return { nanos: BigInt(value) * billion, format };
}

/** The value in thousandths (100 for "100m"), rounded away from zero. Saturates at 2^53-1. */
export function milliValue(quantity: Quantity): number {
  return clampToSafeInteger(divideAwayFromZero(quantity.nanos, 1_000_000n));
}

/** The value in whole units (such as bytes of memory), rounded away from zero. Saturates at 2^53-1. */
export function integerValue(quantity: Quantity): number {
  return clampToSafeInteger(divideAwayFromZero(quantity.nanos, billion));
}

function divideAwayFromZero(dividend: bigint, divisor: bigint): bigint {
  const magnitude = dividend < 0n ? -dividend : dividend;
  const quotient = (magnitude + divisor - 1n) / divisor;
  return dividend < 0n ? -quotient : quotient;
}

function clampToSafeInteger(value: bigint): number {
  const limit = BigInt(Number.MAX_SAFE_INTEGER);
  return Number(value > limit ? limit : value < -limit ? -limit : value);
}
