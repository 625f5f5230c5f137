import { CelError, fitsInt, maxUint, Uint } from "./values.ts";

export const intOverflow = new CelError("integer overflow");
export const uintOverflow = new CelError("unsigned integer overflow");

export const checkedInt = (value: bigint): bigint | CelError => (fitsInt(value) ? value : intOverflow);
export const checkedUint = (value: bigint): Uint | CelError =>
  value < 0n || value > maxUint ? uintOverflow : new Uint(value);

/** Go's strconv.ParseFloat without the hexadecimal form. Returns undefined if the text is not a number. */
export function parseDouble(text: string): number | undefined {
  if (/^[+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:[eE][+-]?\d+)?$/.test(text)) {
    const value = Number(text);
    return Number.isFinite(value) ? value : undefined;
  }
  const special = /^([+-]?)(nan|inf(?:inity)?)$/i.exec(text);
  if (special === null) return undefined;
  if (special[2]?.toLowerCase() === "nan") return Number.NaN;
  return special[1] === "-" ? Number.NEGATIVE_INFINITY : Number.POSITIVE_INFINITY;
}
