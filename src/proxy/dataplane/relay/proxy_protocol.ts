/** Encodes the header of HAProxy's PROXY protocol, which gives the backend the client's address. */

import { parseIp } from "../../../lib/ip.ts";
import { ipv4Octets } from "../../../lib/ipv4.ts";
import type { EndpointAddress } from "../../state.ts";

const signature = [0x0d, 0x0a, 0x0d, 0x0a, 0x00, 0x0d, 0x0a, 0x51, 0x55, 0x49, 0x54, 0x0a];
/** The fixed fields of a version 2 header. 0x21 means version 2 and the PROXY command. */
const versionAndCommand = 0x21;
const tcpOverIpv4 = 0x11;
const tcpOverIpv6 = 0x21;

const ipv6Octets = (address: string) => [
  ...Buffer.from((parseIp(address)?.value ?? 0n).toString(16).padStart(32, "0"), "hex"),
];

export function proxyProtocolHeader(version: 1 | 2, client: EndpointAddress, server: EndpointAddress): Uint8Array {
  const isIpv6 = server.address.includes(":");
  if (version === 1)
    return Buffer.from(
      `PROXY TCP${isIpv6 ? 6 : 4} ${client.address} ${server.address} ${client.port} ${server.port}\r\n`,
    );
  const octets = ({ address }: EndpointAddress) => (isIpv6 ? ipv6Octets(address) : ipv4Octets(address));
  const portBytes = ({ port }: EndpointAddress) => [port >> 8, port & 255];
  return Uint8Array.from([
    ...signature,
    versionAndCommand,
    isIpv6 ? tcpOverIpv6 : tcpOverIpv4,
    0,
    2 * octets(server).length + 4,
    ...octets(client),
    ...octets(server),
    ...portBytes(client),
    ...portBytes(server),
  ]);
}
