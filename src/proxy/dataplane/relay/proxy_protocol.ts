/** Encodes the header of HAProxy's PROXY protocol, which gives the backend the client's address. */

import { ipv4Octets } from "../../../lib/ipv4.ts";
import type { EndpointAddress } from "../../state.ts";

const signature = [0x0d, 0x0a, 0x0d, 0x0a, 0x00, 0x0d, 0x0a, 0x51, 0x55, 0x49, 0x54, 0x0a];
/** The fixed fields of a version 2 header. 0x21 means version 2 and the PROXY command. */
const [versionAndCommand, tcpOverIpv4, addressBlockLength] = [0x21, 0x11, 12];

export function proxyProtocolHeader(version: 1 | 2, client: EndpointAddress, server: EndpointAddress): Uint8Array {
  if (version === 1)
    return Buffer.from(`PROXY TCP4 ${client.address} ${server.address} ${client.port} ${server.port}\r\n`);
  const octets = ({ address }: EndpointAddress) => ipv4Octets(address);
  const portBytes = ({ port }: EndpointAddress) => [port >> 8, port & 255];
  return Uint8Array.from([
    ...signature,
    versionAndCommand,
    tcpOverIpv4,
    0,
    addressBlockLength,
    ...octets(client),
    ...octets(server),
    ...portBytes(client),
    ...portBytes(server),
  ]);
}
