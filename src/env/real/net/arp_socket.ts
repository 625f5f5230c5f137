/** ARP over a packet socket (RFC 826, RFC 5227). */

import { ipv4Octets } from "../../../lib/ipv4.ts";
import { abi } from "../linux_abi.ts";
import { type Libc, loadLibc } from "./libc.ts";

const sockaddrLength = abi["sizeof(struct sockaddr_ll)"];
const arpProtocol = 0x0806;
const arpPacketLength = 28;
const requestOperation = 1;
const replyOperation = 2;
const broadcastMac = [255, 255, 255, 255, 255, 255];

export interface NetworkInterface {
  readonly name: string;
  /** The MAC address, such as "02:fc:00:00:00:01". */
  readonly mac: string;
}

export interface ArpMessage {
  /** The sender's MAC address. */
  readonly mac: string;
  /** The sender's IP address, which is 0.0.0.0 in a probe. */
  readonly address: string;
}

const macOctets = (mac: string) => mac.split(":").map((part) => Number.parseInt(part, 16));

/** Encodes an ARP packet without the Ethernet header. */
export function encodeArp(operation: number, mac: string, sender: string, target: string): Uint8Array {
  const header = [0, 1, 8, 0, 6, 4, 0, operation];
  return Uint8Array.from([
    ...header,
    ...macOctets(mac),
    ...ipv4Octets(sender),
    0,
    0,
    0,
    0,
    0,
    0,
    ...ipv4Octets(target),
  ]);
}

/** Decodes an ARP packet. Returns undefined unless it is ARP for Ethernet and IPv4. */
export function decodeArp(bytes: Uint8Array): ArpMessage | undefined {
  if (bytes.length < arpPacketLength || bytes[1] !== 1 || bytes[2] !== 8 || bytes[4] !== 6 || bytes[5] !== 4)
    return undefined;
  const mac = [...bytes.subarray(8, 14)].map((byte) => byte.toString(16).padStart(2, "0")).join(":");
  return { mac, address: bytes.subarray(14, 18).join(".") };
}

export class ArpSocket {
  readonly #libc: Libc;
  readonly #fd: number;
  readonly #frame = new Uint8Array(64);
  readonly #senderSockaddr = new Uint8Array(sockaddrLength);

  private constructor(libc: Libc, fd: number) {
    this.#libc = libc;
    this.#fd = fd;
  }

  /** Opens the socket. Throws if the process lacks CAP_NET_RAW. */
  static async open(): Promise<ArpSocket> {
    const libc = await loadLibc();
    const protocolInNetworkOrder = ((arpProtocol & 255) << 8) | (arpProtocol >> 8);
    const fd = libc.socket(abi.AF_PACKET, abi.SOCK_DGRAM | abi.SOCK_CLOEXEC, protocolInNetworkOrder);
    if (fd < 0) throw new Error("Cannot open a packet socket for ARP: this requires root or CAP_NET_RAW");
    return new ArpSocket(libc, fd);
  }

  /** Sends a gratuitous ARP as both a request and a reply, because some hosts accept only one form. */
  announce(networkInterface: NetworkInterface, address: string): void {
    for (const operation of [requestOperation, replyOperation])
      this.#send(networkInterface, encodeArp(operation, networkInterface.mac, address, address));
  }

  /**
   * Sends an ARP probe (sender IP 0.0.0.0), which does not change any neighbour's ARP cache. Returns false if the
   * interface is missing or down.
   */
  probe(networkInterface: NetworkInterface, address: string): boolean {
    return this.#send(networkInterface, encodeArp(requestOperation, networkInterface.mac, "0.0.0.0", address));
  }

  #send({ name }: NetworkInterface, message: Uint8Array): boolean {
    const index = this.#libc.if_nametoindex(Buffer.from(`${name}\0`));
    if (index === 0) return false;
    const to = Buffer.alloc(sockaddrLength);
    to.writeUInt16LE(abi.AF_PACKET, 0);
    to.writeUInt16BE(arpProtocol, abi["offsetof(struct sockaddr_ll, sll_protocol)"]);
    to.writeInt32LE(index, abi["offsetof(struct sockaddr_ll, sll_ifindex)"]);
    to[abi["offsetof(struct sockaddr_ll, sll_halen)"]] = broadcastMac.length;
    to.set(broadcastMac, abi["offsetof(struct sockaddr_ll, sll_addr)"]);
    return this.#libc.sendto(this.#fd, message, message.length, 0, to, to.length) >= 0;
  }

  /** Returns the messages received since the last call. */
  read(): ArpMessage[] {
    const messages: ArpMessage[] = [];
    const fromLength = Uint8Array.from([this.#senderSockaddr.length, 0, 0, 0]);
    for (let count = 0; count < 1000; count++) {
      const length = this.#libc.recvfrom(
        this.#fd,
        this.#frame,
        this.#frame.length,
        abi.MSG_DONTWAIT,
        this.#senderSockaddr,
        fromLength,
      );
      if (length < 0) break;
      const message = decodeArp(this.#frame.subarray(0, length));
      if (message !== undefined) messages.push(message);
    }
    return messages;
  }

  close(): void {
    this.#libc.close(this.#fd);
  }
}
