/**
 * Helpers that validate control socket messages and the state file. They are written by hand, because zod would add 8
 * MB to the proxy's memory use. In each helper, `at` is the value's field path, for error messages.
 */

import { parseIpv4 } from "../../../lib/ipv4.ts";

/** An invalid message. The error names the offending field. */
export class ProtocolError extends Error {
  override readonly name = "ProtocolError";
}

export function checkObject(value: unknown, at: string): Readonly<Record<string, unknown>> {
  if (typeof value !== "object" || value === null || Array.isArray(value))
    throw new ProtocolError(`${at} is not an object`);
  // Safe cast: any non-null object can be read by string keys, and each value is checked before use.
  return value as Readonly<Record<string, unknown>>;
}

export function checkArray(value: unknown, at: string): readonly unknown[] {
  if (!Array.isArray(value)) throw new ProtocolError(`${at} is not a list`);
  return value;
}

export function checkString(value: unknown, at: string): string {
  if (typeof value !== "string") throw new ProtocolError(`${at} is not a string`);
  return value;
}

export function checkInteger(value: unknown, at: string, min: number): number {
  if (typeof value !== "number" || !Number.isSafeInteger(value) || value < min)
    throw new ProtocolError(`${at} is ${JSON.stringify(value)}, expected an integer of at least ${min}`);
  return value;
}

export function checkPortNumber(value: unknown, at: string): number {
  const number = checkInteger(value, at, 1);
  if (number > 65535) throw new ProtocolError(`${at} is ${number}, expected a port of at most 65535`);
  return number;
}

export function checkIpv4(value: unknown, at: string): string {
  const address = checkString(value, at);
  if (parseIpv4(address, { allowLeadingZeros: true }) === undefined)
    throw new ProtocolError(`${at} is ${JSON.stringify(address)}, expected an IPv4 address`);
  return address;
}

export function checkCidr(value: unknown, at: string): string {
  const network = checkString(value, at);
  const [address, prefix] = network.split("/");
  checkIpv4(address, at);
  if (prefix === undefined || !/^\d{1,2}$/.test(prefix) || Number(prefix) > 32)
    throw new ProtocolError(`${at} is ${JSON.stringify(network)}, expected an IPv4 network`);
  return network;
}

export function checkListOf<T>(value: unknown, at: string, check: (item: unknown, at: string) => T): T[] {
  return checkArray(value, at).map((item, index) => check(item, `${at}[${index}]`));
}
