/**
 * The ports on which this host's processes listen, from the kernel's socket tables. Implements the interface in
 * proxy/rules.ts.
 */

import { readFile } from "node:fs/promises";
import { listeningSockets } from "../../../lib/socket_table.ts";

interface ListeningPort {
  readonly protocol: "TCP" | "UDP";
  readonly address: string;
  readonly port: number;
}

/** The start of Linux's ephemeral port range. A UDP socket in that range is a client, not a server. */
const firstEphemeralPort = 32_768;
const tcpListenState = "0A";
const udpUnconnectedState = "07";

/** A network device that listens on a UDP port in the ephemeral range, where the socket table cannot show a server. */
export interface Tunnel {
  readonly device: string;
  readonly port: number;
}

/** The IPv6 tables are missing if the kernel has no IPv6. */
const readTable = (name: string) => readFile(`/proc/self/net/${name}`, "latin1").catch(() => "");

/** Includes the port of `tunnel` while its device exists. */
export async function readListeningPorts(tunnel?: Tunnel): Promise<readonly ListeningPort[]> {
  const read = async (name: string, protocol: ListeningPort["protocol"]) =>
    parseSockets(await readTable(name), protocol);
  const found = await Promise.all([read("tcp", "TCP"), read("tcp6", "TCP"), read("udp", "UDP"), read("udp6", "UDP")]);
  return [...found.flat(), ...(tunnel === undefined ? [] : await portsOfTunnel(tunnel))];
}

async function portsOfTunnel({ device, port }: Tunnel): Promise<ListeningPort[]> {
  const exists = (await readTable("dev")).split("\n").some((line) => line.trim().startsWith(`${device}:`));
  return exists ? [{ protocol: "UDP", address: "0.0.0.0", port }] : [];
}

/** Parses /proc/net/tcp, tcp6, udp or udp6. Returns only sockets that are reachable over IPv4. */
export function parseSockets(table: string, protocol: ListeningPort["protocol"]): ListeningPort[] {
  const state = protocol === "TCP" ? tcpListenState : udpUnconnectedState;
  return listeningSockets(table, state).flatMap(({ address, port }) =>
    address === "::1" || (protocol === "UDP" && port >= firstEphemeralPort) ? [] : [{ protocol, address, port }],
  );
}
