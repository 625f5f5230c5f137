/**
 * The ports on which this host's processes listen, from the kernel's socket tables. Implements the interface in
 * proxy/rules.ts.
 */
import { readFile } from "node:fs/promises";

interface ListeningPort {
  readonly protocol: "TCP" | "UDP";
  readonly address: string;
  readonly port: number;
}

/** The start of Linux's ephemeral port range. A UDP socket in that range is a client, not a server. */
const firstEphemeralPort = 32_768;
const [tcpListenState, udpUnconnectedState] = ["0A", "07"];

export async function readListeningPorts(): Promise<readonly ListeningPort[]> {
  const read = async (name: string, protocol: ListeningPort["protocol"]) =>
    // The IPv6 tables are missing if the kernel has no IPv6.
    parseSockets(await readFile(`/proc/self/net/${name}`, "latin1").catch(() => ""), protocol);
  const found = await Promise.all([read("tcp", "TCP"), read("tcp6", "TCP"), read("udp", "UDP"), read("udp6", "UDP")]);
  return found.flat();
}

/** Parses /proc/net/tcp, tcp6, udp or udp6. Returns only sockets that are reachable over IPv4. */
export function parseSockets(table: string, protocol: ListeningPort["protocol"]): ListeningPort[] {
  const state = protocol === "TCP" ? tcpListenState : udpUnconnectedState;
  return [...table.matchAll(/^ *\d+: ([0-9A-F]+):([0-9A-F]{4}) \S+ ([0-9A-F]{2}) /gm)].flatMap(
    ([, hex = "", portHex = "", socketState]) => {
      const port = Number.parseInt(portHex, 16);
      const address = addressOf(hex);
      if (socketState !== state || address === undefined || (protocol === "UDP" && port >= firstEphemeralPort))
        return [];
      return [{ protocol, address, port }];
    },
  );
}

/**
 * Converts a hex address from a socket table to IPv4, or returns undefined if it is IPv6-only. Each 32-bit word is in
 * host byte order. "::" becomes "0.0.0.0", because such a socket usually accepts IPv4 too.
 */
function addressOf(hex: string): string | undefined {
  if (/^0+$/.test(hex)) return "0.0.0.0";
  const [, ipv4Hex] = /^(?:0{16}FFFF0000)?([0-9A-F]{8})$/.exec(hex) ?? [];
  return ipv4Hex === undefined ? undefined : [...Buffer.from(ipv4Hex, "hex").reverse()].join(".");
}
