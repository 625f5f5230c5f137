/** Parses the header of HAProxy's PROXY protocol, versions 1 and 2. Does no I/O. */
import { Buffer } from "node:buffer";
import { formatIp, parseIp } from "../../lib/ip.ts";

export type ProxyHeader =
  | "incomplete"
  | "invalid"
  /**
   * A complete header. `address` is the client's address. It is undefined if the header names no client, as in a load
   * balancer's own health check.
   */
  | { readonly length: number; readonly address: string | undefined };

const textSignature = Buffer.from("PROXY ");
const binarySignature = Buffer.from("\r\n\r\n\0\r\nQUIT\n");
const maxTextBytes = 107;
const binaryFixedBytes = 16;
/** The maximum size of a version 2 header. It leaves ample space for the extensions that load balancers add. */
const maxBinaryBytes = 8192;
const localCommand = 0x20;
const proxyCommand = 0x21;
/**
 * The size of one address, keyed by the header's protocol byte: 17 (0x11) is TCP over IPv4, and 33 (0x21) is TCP over
 * IPv6.
 */
const addressBytes: Readonly<Record<number, number>> = { 17: 4, 33: 16 };

export function parseProxyHeader(bytes: Buffer): ProxyHeader {
  const matches = (signature: Buffer) =>
    signature.subarray(0, bytes.length).equals(bytes.subarray(0, signature.length));
  if (matches(textSignature)) return parseText(bytes);
  return matches(binarySignature) ? parseBinary(bytes) : "invalid";
}

function parseText(bytes: Buffer): ProxyHeader {
  const end = bytes.subarray(0, maxTextBytes).indexOf("\r\n");
  if (end < 0) return bytes.length < maxTextBytes ? "incomplete" : "invalid";
  const [, protocol, source = "", destination = "", ...ports] = bytes.toString("latin1", 0, end).split(" ");
  if (protocol === "UNKNOWN") return { length: end + 2, address: undefined };
  const family = protocol === "TCP4" ? "IPv4" : protocol === "TCP6" ? "IPv6" : undefined;
  const ip = parseIp(source);
  const hasPorts = ports.length === 2 && ports.every((port) => /^\d{1,5}$/.test(port) && Number(port) <= 65_535);
  if (ip === undefined || ip.family !== family || parseIp(destination)?.family !== family || !hasPorts)
    return "invalid";
  return { length: end + 2, address: formatIp(ip) };
}

function parseBinary(bytes: Buffer): ProxyHeader {
  if (bytes.length < binaryFixedBytes) return "incomplete";
  const command = bytes[12];
  const length = binaryFixedBytes + bytes.readUInt16BE(14);
  if ((command !== localCommand && command !== proxyCommand) || length > maxBinaryBytes) return "invalid";
  if (bytes.length < length) return "incomplete";
  const size = addressBytes[bytes[13] ?? 0];
  if (command === localCommand || size === undefined) return { length, address: undefined };
  if (length < binaryFixedBytes + 2 * size + 4) return "invalid";
  const value = BigInt(`0x${bytes.toString("hex", binaryFixedBytes, binaryFixedBytes + size)}`);
  return { length, address: formatIp({ family: size === 4 ? "IPv4" : "IPv6", value }) };
}
