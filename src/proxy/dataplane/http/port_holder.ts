import { Buffer } from "node:buffer";
import { readdirSync, readFileSync, readlinkSync, writeFileSync } from "node:fs";

/** Another process that listens on a port of this network. */
export interface PortHolder {
  readonly pid: number;
  /** Of its program, "nginx"; "" when it cannot be told. */
  readonly program: string;
  /** Its command's words. */
  readonly command: readonly string[];
}

/** A socket that listens. */
interface ListeningSocket {
  /** As /proc names it: "socket:[4711]". */
  readonly name: string;
  /** "0.0.0.0" is every one; undefined: of IPv6 alone. */
  readonly address: string | undefined;
}

export const everyAddress = "0.0.0.0";

function listeningOn(port: number, tables = ["tcp", "tcp6"]): readonly ListeningSocket[] {
  const wanted = port.toString(16).toUpperCase().padStart(4, "0");
  return tables.flatMap((table) =>
    read(`/proc/self/net/${table}`)
      .split("\n")
      .flatMap((line) => {
        // The inode is the tenth field; 0A is a socket that listens.
        const fields = line.trim().split(/\s+/);
        const [hexAddress = "", portText] = (fields[1] ?? "").split(":");
        if (fields[3] !== "0A" || portText !== wanted) return [];
        return [{ name: `socket:[${fields[9]}]`, address: addressOf(hexAddress) }];
      }),
  );
}

/** Each word of four bytes stands in the machine's order. A socket on every address of IPv6 takes IPv4 too, as a rule. */
function addressOf(hex: string): string | undefined {
  if (/^0+$/.test(hex)) return everyAddress;
  const [, last] = /^(?:0{16}FFFF0000)?([0-9A-F]{8})$/.exec(hex) ?? [];
  return last === undefined ? undefined : [...Buffer.from(last, "hex").reverse()].join(".");
}

/** How many IPv4 sockets listen on exactly this address and port. */
export function countSockets(address: string, port: number): number {
  return listeningOn(port, ["tcp"]).filter((socket) => socket.address === address).length;
}

/** Who is in the way of listening there, besides this process. Empty also where the machine does not tell. */
export function holdersOf(address: string, port: number): readonly PortHolder[] {
  const isInTheWay = ({ address: theirs }: ListeningSocket) =>
    theirs === address || theirs === everyAddress || (theirs !== undefined && address === everyAddress);
  const sockets = new Set(
    listeningOn(port)
      .filter(isInTheWay)
      .map(({ name }) => name),
  );
  if (sockets.size === 0) return [];
  const holders: PortHolder[] = [];
  for (const name of list("/proc")) {
    if (!/^\d+$/.test(name) || !list(`/proc/${name}/fd`).some((fd) => sockets.has(link(`/proc/${name}/fd/${fd}`))))
      continue;
    const pid = Number(name);
    if (pid === process.pid) continue;
    const command = read(`/proc/${name}/cmdline`).split("\0").slice(0, -1);
    holders.push({ pid, program: read(`/proc/${name}/comm`).trim(), command });
  }
  return holders;
}

/**
 * Connections that wait to be accepted at a socket that is closed go to another one of the same port, instead of being reset (Linux 5.14; a setting of
 * the network, which concerns nobody who does not share ports).
 */
export function enableAcceptQueueMigration(): void {
  try {
    writeFileSync("/proc/sys/net/ipv4/tcp_migrate_req", "1");
  } catch {
    // An older kernel, or no right to: some connections of that moment may be reset.
  }
}

function read(path: string): string {
  try {
    return readFileSync(path, "latin1");
  } catch {
    return "";
  }
}

function list(path: string): string[] {
  try {
    return readdirSync(path);
  } catch {
    return [];
  }
}

function link(path: string): string {
  try {
    return readlinkSync(path);
  } catch {
    return "";
  }
}
