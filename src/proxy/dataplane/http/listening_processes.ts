import { Buffer } from "node:buffer";
import { readdirSync, readFileSync, readlinkSync, writeFileSync } from "node:fs";

/** Another process that listens on a port in this network namespace. */
export interface ListeningProcess {
  readonly pid: number;
  /** The process name, such as "nginx", or "" if it is unknown. */
  readonly processName: string;
  /** The command line arguments. */
  readonly command: readonly string[];
}

interface ListeningSocket {
  /** The link target in /proc/PID/fd, such as "socket:[4711]". */
  readonly fdLinkTarget: string;
  /** "0.0.0.0" for all addresses. Undefined for a socket on a specific IPv6 address. */
  readonly address: string | undefined;
}

export const wildcardAddress = "0.0.0.0";

function listeningSockets(port: number, tables = ["tcp", "tcp6"]): readonly ListeningSocket[] {
  const hexPort = port.toString(16).toUpperCase().padStart(4, "0");
  return tables.flatMap((table) =>
    readFileOrEmpty(`/proc/self/net/${table}`)
      .split("\n")
      .flatMap((line) => {
        // The inode is the tenth field. State 0A is LISTEN.
        const fields = line.trim().split(/\s+/);
        const [hexAddress = "", portText] = (fields[1] ?? "").split(":");
        if (fields[3] !== "0A" || portText !== hexPort) return [];
        return [{ fdLinkTarget: `socket:[${fields[9]}]`, address: addressOf(hexAddress) }];
      }),
  );
}

/**
 * Parses a hexadecimal address from /proc/net/tcp or tcp6, where each 32-bit word is in host byte order. The IPv6
 * wildcard address is returned as 0.0.0.0, because such a socket usually accepts IPv4 too.
 */
function addressOf(hex: string): string | undefined {
  if (/^0+$/.test(hex)) return wildcardAddress;
  const [, ipv4Hex] = /^(?:0{16}FFFF0000)?([0-9A-F]{8})$/.exec(hex) ?? [];
  return ipv4Hex === undefined ? undefined : [...Buffer.from(ipv4Hex, "hex").reverse()].join(".");
}

/** How many IPv4 sockets listen on exactly this address and port. */
export function countSockets(address: string, port: number): number {
  return listeningSockets(port, ["tcp"]).filter((socket) => socket.address === address).length;
}

/**
 * Returns the other processes whose sockets conflict with this address and port. Omits processes that cannot be
 * inspected in /proc.
 */
export function conflictingProcesses(address: string, port: number): readonly ListeningProcess[] {
  const conflicts = ({ address: other }: ListeningSocket) =>
    other === address || other === wildcardAddress || (other !== undefined && address === wildcardAddress);
  const sockets = new Set(
    listeningSockets(port)
      .filter(conflicts)
      .map(({ fdLinkTarget }) => fdLinkTarget),
  );
  if (sockets.size === 0) return [];
  const processes: ListeningProcess[] = [];
  for (const name of readDirOrEmpty("/proc")) {
    if (
      !/^\d+$/.test(name) ||
      !readDirOrEmpty(`/proc/${name}/fd`).some((fd) => sockets.has(readLinkOrEmpty(`/proc/${name}/fd/${fd}`)))
    )
      continue;
    const pid = Number(name);
    if (pid === process.pid) continue;
    const command = readFileOrEmpty(`/proc/${name}/cmdline`).split("\0").slice(0, -1);
    processes.push({ pid, processName: readFileOrEmpty(`/proc/${name}/comm`).trim(), command });
  }
  return processes;
}

/**
 * Enables tcp_migrate_req (Linux 5.14). When a listening socket closes, the kernel then moves its queued connections to
 * another socket on the same port instead of resetting them. The setting applies to the network namespace, and affects
 * only SO_REUSEPORT sockets.
 */
export function enableAcceptQueueMigration(): void {
  try {
    writeFileSync("/proc/sys/net/ipv4/tcp_migrate_req", "1");
  } catch {
    // The kernel is too old, or permission was denied. Queued connections may then be reset when a new proxy process
    // takes over the port.
  }
}

function readFileOrEmpty(path: string): string {
  try {
    return readFileSync(path, "latin1");
  } catch {
    return "";
  }
}

function readDirOrEmpty(path: string): string[] {
  try {
    return readdirSync(path);
  } catch {
    return [];
  }
}

function readLinkOrEmpty(path: string): string {
  try {
    return readlinkSync(path);
  } catch {
    return "";
  }
}
