/**
 * Tests the first hop of a route as traceroute does: a packet with a TTL of 1 makes the next router return ICMP Time
 * Exceeded. Unlike a ping, that packet never reaches the router's firewall, and needs no host behind it.
 */
import { setTimeout as pause } from "node:timers/promises";
import { ipv4Octets } from "../../../lib/ipv4.ts";
import { abi } from "../linux_abi.ts";
import { loadLibc } from "./libc.ts";
import { encodeEcho } from "./path_mtu.ts";

const timeExceeded = 11;
const ipHeaderBytes = 20;
const attemptMs = 350;

export interface FirstHopProbe {
  /** An address of this host. */
  readonly from: string;
  /** An address behind the router. */
  readonly to: string;
  readonly bytes: number;
  /** Linux sends at most one such error a second, so four attempts outlast its rate limit. */
  readonly attempts: number;
}

const socketAddress = (address: string) =>
  Uint8Array.from([abi.AF_INET, 0, 0, 0, ...ipv4Octets(address), 0, 0, 0, 0, 0, 0, 0, 0]);

/** Whether `packet` is a Time Exceeded error that quotes the ICMP header of `sent`. */
function isResponseTo(sent: Uint8Array, packet: Buffer): boolean {
  const afterHeader = (at: number) => at + ((packet[at] ?? 0) & 15) * 4;
  const quoted = afterHeader(afterHeader(0) + 8);
  return packet[afterHeader(0)] === timeExceeded && packet.subarray(quoted + 4, quoted + 8).equals(sent.subarray(4, 8));
}

let sequence = 0;

/** Whether the router got the packet, and its response came back. Throws if this host cannot send the packet. */
export async function reachesFirstHop({ from, to, bytes, attempts }: FirstHopProbe): Promise<boolean> {
  const libc = await loadLibc();
  const fd = libc.socket(abi.AF_INET, abi.SOCK_RAW | abi.SOCK_CLOEXEC, abi.IPPROTO_ICMP);
  if (fd < 0) throw new Error("Cannot open a socket for ICMP: this requires root or CAP_NET_RAW");
  try {
    const setOption = (name: number, value: number) =>
      libc.setsockopt(fd, abi.IPPROTO_IP, name, Uint8Array.from([value, 0, 0, 0]), 4);
    setOption(abi.IP_MTU_DISCOVER, abi.IP_PMTUDISC_PROBE);
    setOption(abi.IP_TTL, 1);
    if (libc.bind(fd, socketAddress(from), 16) < 0) throw new Error(`Cannot send from ${from}`);
    sequence = (sequence + 1) & 0xffff;
    const message = encodeEcho(process.pid & 0xffff, sequence, bytes - ipHeaderBytes);
    const packet = Buffer.alloc(128);
    const sender = new Uint8Array(16);
    const receive = () =>
      libc.recvfrom(fd, packet, packet.length, abi.MSG_DONTWAIT, sender, Uint8Array.from([16, 0, 0, 0]));
    for (let attempt = 0; attempt < attempts; attempt++) {
      if (libc.sendto(fd, message, message.length, 0, socketAddress(to), 16) < 0)
        throw new Error(`Cannot send ${bytes} bytes to ${to}`);
      for (const endMs = performance.now() + attemptMs; performance.now() < endMs;) {
        await pause(10);
        for (let length = receive(); length >= 0; length = receive())
          if (isResponseTo(message, packet.subarray(0, length))) return true;
      }
    }
    return false;
  } finally {
    libc.close(fd);
  }
}
