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

/** From here on Linux gives out ports to clients: a UDP socket there waits for an answer, and serves nobody. */
const firstClientPort = 32_768;
const [listening, unconnected] = ["0A", "07"];

export async function readListeningPorts(): Promise<readonly ListeningPort[]> {
  const read = async (name: string, protocol: ListeningPort["protocol"]) =>
    // A kernel without IPv6 has no tables of it.
    parseSockets(await readFile(`/proc/self/net/${name}`, "latin1").catch(() => ""), protocol);
  const found = await Promise.all([read("tcp", "TCP"), read("tcp6", "TCP"), read("udp", "UDP"), read("udp6", "UDP")]);
  return found.flat();
}

/** `table`: of /proc/net/tcp, tcp6, udp or udp6. Only what is reached by IPv4. */
export function parseSockets(table: string, protocol: ListeningPort["protocol"]): ListeningPort[] {
  const state = protocol === "TCP" ? listening : unconnected;
  return [...table.matchAll(/^ *\d+: ([0-9A-F]+):([0-9A-F]{4}) \S+ ([0-9A-F]{2}) /gm)].flatMap(
    ([, hex = "", portHex = "", found]) => {
      const port = Number.parseInt(portHex, 16);
      const address = addressOf(hex);
      if (found !== state || address === undefined || (protocol === "UDP" && port >= firstClientPort)) return [];
      return [{ protocol, address, port }];
    },
  );
}

/** Each word of four bytes stands in the machine's order. A socket on every address of IPv6 takes IPv4 too, as a rule. */
function addressOf(hex: string): string | undefined {
  if (/^0+$/.test(hex)) return "0.0.0.0";
  const [, last] = /^(?:0{16}FFFF0000)?([0-9A-F]{8})$/.exec(hex) ?? [];
  return last === undefined ? undefined : [...Buffer.from(last, "hex").reverse()].join(".");
}
