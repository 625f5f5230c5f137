import { parseIpv4 } from "../../../lib/ipv4.ts";

/** The integers from `first` to `last`, inclusive. */
export interface NumberRange {
  readonly first: number;
  readonly last: number;
}

/** The addresses in an IPv4 CIDR that a Service can use: all except the network and broadcast addresses. */
export function serviceAddresses(cidr: string): NumberRange {
  const [address = "", length = "", ...more] = cidr.split("/");
  const bits = Number(length);
  const network = parseIpv4(address);
  if (network === undefined || more.length > 0 || !/^\d+$/.test(length) || bits < 8 || bits > 30)
    throw new Error(
      `Invalid Service CIDR ${JSON.stringify(cidr)}: expected an IPv4 network between /8 and /30, such as 10.43.0.0/16`,
    );
  const size = 2 ** (32 - bits);
  const base = network - (network % size);
  return { first: base + 1, last: base + size - 2 };
}

/**
 * Returns the upper part of a range, from which values are allocated automatically. The lower part is reserved for
 * values that users choose, and automatic allocation uses it only if the upper part is full. The lower part's size is
 * the range's size divided by `divisor`, but at least 16 and at most `maxLowerSize`.
 */
export function dynamicBand(range: NumberRange, divisor: number, maxLowerSize: number): NumberRange {
  const size = range.last - range.first + 1;
  if (size <= 16) return range;
  const lowerSize = Math.min(Math.max(16, Math.floor(size / divisor)), maxLowerSize);
  return lowerSize >= size ? range : { first: range.first + lowerSize, last: range.last };
}
