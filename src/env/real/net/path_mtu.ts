/**
 * Measures the path MTU to another host, by sending ICMP echo requests of different sizes with the Don't Fragment bit
 * set (like `ping -M do`; see also RFC 8899). Probing is needed because a router with a smaller MTU may drop large
 * packets without reporting an error.
 */
import { setTimeout as pause } from "node:timers/promises";
import { ipv4Octets } from "../../../lib/ipv4.ts";
import { abi } from "../linux_abi.ts";
import { type Libc, loadLibc } from "./libc.ts";

const echoRequest = 8;
const echoReply = 0;
const destinationUnreachable = 3;
const fragmentationNeeded = 4;
const ipHeaderBytes = 20;
/** The packet size that every IPv4 host must accept. */
const minMtu = 576;
const replyTimeoutMs = 250;
const maxAttempts = 2;

/** Computes the Internet checksum (RFC 1071). */
function checksum(bytes: Uint8Array): number {
  let sum = 0;
  for (let at = 0; at < bytes.length; at += 2) sum += ((bytes[at] ?? 0) << 8) | (bytes[at + 1] ?? 0);
  while (sum > 0xffff) sum = (sum & 0xffff) + (sum >>> 16);
  return ~sum & 0xffff;
}

export function encodeEcho(id: number, sequence: number, byteLength: number): Uint8Array {
  const message = Buffer.alloc(byteLength);
  message[0] = echoRequest;
  message.writeUInt16BE(id, 4);
  message.writeUInt16BE(sequence, 6);
  message.writeUInt16BE(checksum(message), 2);
  return message;
}

/**
 * Interprets a packet as a response to the echo request with this `id` and `sequence`. Returns "arrived" for an echo
 * reply, the next hop's MTU for an ICMP Fragmentation Needed error, and undefined for any other packet.
 */
export function parseEchoReply(
  packet: Uint8Array,
  id: number,
  sequence: number,
): "arrived" | { mtu: number } | undefined {
  const view = Buffer.from(packet);
  const at = ((view[0] ?? 0) & 15) * 4;
  if (view.length < at + 8) return undefined;
  const matchesProbe = (echoOffset: number) =>
    view.length >= echoOffset + 8 &&
    view.readUInt16BE(echoOffset + 4) === id &&
    view.readUInt16BE(echoOffset + 6) === sequence;
  if (view[at] === echoReply) return matchesProbe(at) ? "arrived" : undefined;
  if (view[at] !== destinationUnreachable || view[at + 1] !== fragmentationNeeded) return undefined;
  // An ICMP error quotes the start of the dropped packet, which identifies the probe.
  const quotedOffset = at + 8;
  return matchesProbe(quotedOffset + ((view[quotedOffset] ?? 0) & 15) * 4)
    ? { mtu: view.readUInt16BE(at + 6) }
    : undefined;
}

/** The largest packet size that reaches the host, up to `linkMtu`. Undefined if no probe gets a reply. */
export async function measurePathMtu(address: string, linkMtu: number): Promise<number | undefined> {
  const libc = await loadLibc();
  const fd = libc.socket(abi.AF_INET, abi.SOCK_RAW | abi.SOCK_CLOEXEC, abi.IPPROTO_ICMP);
  if (fd < 0) throw new Error("Cannot open a socket for ICMP: this requires root or CAP_NET_RAW");
  try {
    // Never fragment, and ignore the cached path MTU.
    libc.setsockopt(fd, abi.IPPROTO_IP, abi.IP_MTU_DISCOVER, Uint8Array.from([abi.IP_PMTUDISC_PROBE, 0, 0, 0]), 4);
    const probe = (size: number) => sendProbe(libc, fd, address, size);
    let largestArrived = minMtu;
    let smallestLost = linkMtu + 1;
    for (let probeSize = linkMtu; smallestLost - largestArrived > 1;) {
      const result = await probe(probeSize);
      if (result === true) largestArrived = probeSize;
      // If a router reported its MTU, treat every larger size as lost. The next probe then tries exactly that MTU.
      else
        smallestLost =
          typeof result === "number" && result > largestArrived && result < probeSize ? result + 1 : probeSize;
      // If the host ignores even the smallest probe, the path MTU cannot be measured.
      if (probeSize === linkMtu && result === false && (await probe(minMtu)) !== true) return undefined;
      probeSize = typeof result === "number" ? smallestLost - 1 : Math.floor((largestArrived + smallestLost) / 2);
    }
    return largestArrived;
  } finally {
    libc.close(fd);
  }
}

let sequence = 0;

/**
 * Sends a probe of `size` bytes. Returns true if it arrives and false if it is lost. If a router rejects it as too
 * large, returns the MTU that the router reported.
 */
async function sendProbe(libc: Libc, fd: number, address: string, size: number): Promise<boolean | number> {
  const to = Uint8Array.from([abi.AF_INET, 0, 0, 0, ...ipv4Octets(address), 0, 0, 0, 0, 0, 0, 0, 0]);
  const id = process.pid & 0xffff;
  const packet = new Uint8Array(2048);
  const from = new Uint8Array(16);
  for (let attempt = 0; attempt < maxAttempts; attempt++) {
    sequence = (sequence + 1) & 0xffff;
    const probeSequence = sequence;
    const message = encodeEcho(id, probeSequence, size - ipHeaderBytes);
    // A failed send means that the packet exceeds the local link's MTU.
    if (libc.sendto(fd, message, message.length, 0, to, to.length) < 0) return false;
    const endMs = performance.now() + replyTimeoutMs;
    while (performance.now() < endMs) {
      const length = libc.recvfrom(fd, packet, packet.length, abi.MSG_DONTWAIT, from, Uint8Array.from([16, 0, 0, 0]));
      if (length < 0) {
        await pause(2);
        continue;
      }
      const result = parseEchoReply(packet.subarray(0, length), id, probeSequence);
      if (result === "arrived") return true;
      if (result !== undefined) return result.mtu || false;
    }
  }
  return false;
}
