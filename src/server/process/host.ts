/** Reads the host's name and address, and locks the data directory and the network namespace. */
import { existsSync, readFileSync, realpathSync } from "node:fs";
import { mkdir, readdir, readFile, readlink, rename, rm, stat, symlink } from "node:fs/promises";
import { connect, createServer } from "node:net";
import { hostname, networkInterfaces } from "node:os";
import { join, resolve as resolveRelative } from "node:path";
import { type Clock, nextAlignedTick, sleep } from "../../env/clock.ts";
import { isReachable } from "./reachable_address.ts";
import { NoAddressYet } from "./settings.ts";

/** Makes a path absolute, and follows symbolic links if it exists. */
export function resolvePath(path: string): string {
  return existsSync(path) ? realpathSync(path) : resolveRelative(path);
}

export function hostName(): string {
  return hostname();
}

/**
 * The IPv4 address of the interface that the default route leaves by; without one the first that others can reach. Undefined while there is none: the
 * network is not up yet.
 */
export function hostAddress(): string | undefined {
  const interfaces = networkInterfaces();
  const ipv4Of = (name: string) =>
    interfaces[name]?.find(({ family, address }) => family === "IPv4" && isReachable(address))?.address;
  const rows = readFileSync("/proc/net/route", "utf8").split("\n").slice(1);
  for (const row of rows) {
    const [name = "", destination] = row.split("\t");
    const address = ipv4Of(name);
    if (destination === "00000000" && address !== undefined) return address;
  }
  return Object.keys(interfaces)
    .filter((name) => !/^(docker|wherry|veth|br-)|:(lb|api)$/.test(name))
    .map(ipv4Of)
    .find((address) => address !== undefined);
}

/** Calls `read` until the machine has an address; says once that it waits. A signal ends the process meanwhile. */
export async function waitForAddress<T>(read: () => T, clock: Clock, say: (line: string) => void): Promise<T> {
  for (let told = false; ; told = true) {
    try {
      return read();
    } catch (error) {
      if (!(error instanceof NoAddressYet)) throw error;
      if (!told) say(`waiting for the network: ${error.message} (check with "ip -4 address")`);
      await sleep(clock, addressCheckMs);
    }
  }
}

const addressCheckMs = 500;

/**
 * Resolves with another address once `present` has left its interface for that (DHCP, another router). A link that is down for a while, or another
 * interface beside it, changes nothing.
 */
export async function waitForAddressChange(
  present: string,
  clock: Clock,
  interfaces: typeof networkInterfaces,
): Promise<string> {
  let device: string | undefined;
  for (let gone = 0; ; ) {
    const now = interfaces();
    device ??= Object.keys(now).find((name) => now[name]?.some(({ address }) => address === present));
    const there = (device === undefined ? undefined : now[device]) ?? [];
    const others = there.flatMap(({ family, address }) => (family === "IPv4" && isReachable(address) ? address : []));
    gone = others.includes(present) ? 0 : gone + 1;
    // Between the two it may have a third one for a moment.
    if (gone > 1 && others[0] !== undefined) return others[0];
    await nextAlignedTick(clock, followAddressMs);
  }
}

const followAddressMs = 5000;

/** A data directory is in use by another process; the message says which. */
export class DataDirectoryInUse extends Error {
  override readonly name = "DataDirectoryInUse";
}

/** When a process started, in clock ticks since boot: with the pid it names a process for good. Undefined: none. */
async function startOf(pid: number): Promise<string | undefined> {
  try {
    const stat = await readFile(`/proc/${pid}/stat`, "utf8");
    const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
    // Dead, and waited for by nobody yet: it holds nothing any more.
    return fields[0] === "Z" || fields[0] === "X" ? undefined : fields[19];
  } catch {
    // No such process.
    return undefined;
  }
}

/**
 * Takes the data directory for this process. A lock left by a process that is gone (power cut, kill -9) is taken over.
 * Rejects with DataDirectoryInUse. The returned function gives it back.
 *
 * The lock is a symbolic link whose target names the holder: made in one step with what it says, so that nobody reads half a
 * lock, and without a block of its own, so that a node also starts on a full disk.
 */
export async function lockDataDirectory(dataDir: string): Promise<() => Promise<void>> {
  await mkdir(dataDir, { recursive: true, mode: 0o700 });
  const path = join(dataDir, "lock");
  const mine = `${process.pid} ${(await startOf(process.pid)) ?? ""}`;
  for (let tries = 0; tries < 10; tries++) {
    try {
      await symlink(mine, path);
      return () => rm(path, { force: true });
    } catch (error) {
      if (!hasCode(error, "EEXIST")) throw error;
    }
    const holder = await holderOf(path);
    const [pid = "", start = ""] = holder.split(" ");
    const running = pid === "" ? undefined : await startOf(Number(pid));
    if (running !== undefined && running === start && pid !== String(process.pid)) {
      throw new DataDirectoryInUse(
        `cannot use the data directory ${dataDir}: process ${pid} is using it; stop that process, or choose another directory with --data-dir`,
      );
    }
    await removeStale(path, holder);
  }
  throw new DataDirectoryInUse(
    `cannot lock the data directory ${dataDir}: other processes are competing for the lock; try again`,
  );
}

function hasCode(error: unknown, code: string): boolean {
  return error instanceof Error && "code" in error && error.code === code;
}

/** What a lock says; "" when it is gone or says nothing. */
async function holderOf(path: string): Promise<string> {
  const said = await readlink(path).catch(() => readFile(path, "utf8").catch(() => ""));
  return said.trim();
}

/** Takes a lock away that says `holder`; another one, which somebody took meanwhile, is put back. */
async function removeStale(path: string, holder: string): Promise<void> {
  const aside = `${path}.${process.pid}`;
  try {
    await rename(path, aside);
  } catch (error) {
    if (hasCode(error, "ENOENT")) return;
    throw error;
  }
  if ((await holderOf(aside)) === holder) await rm(aside, { force: true });
  else await rename(aside, path);
}

/** The network namespace belongs to another node; the message says which. */
export class NetworkInUse extends Error {
  override readonly name = "NetworkInUse";
}

/** An abstract socket: it lives in the network namespace, and vanishes with the process that holds it. */
const networkLock = "\0wherry-node";

/**
 * Takes this network namespace for one node: its bridge and its rules are the namespace's, and two nodes would take them from
 * each other. Rejects with NetworkInUse. The returned function gives it back.
 */
export async function lockNetwork(dataDir: string, name = networkLock): Promise<() => Promise<void>> {
  const server = createServer((socket) => {
    socket.on("error", () => socket.destroy());
    socket.end(`process ${process.pid} with the data directory ${dataDir}`);
  });
  const taken = await new Promise<boolean>((resolve, reject) => {
    server.once("error", (error) => ("code" in error && error.code === "EADDRINUSE" ? resolve(true) : reject(error)));
    server.listen({ path: name }, () => resolve(false));
  });
  if (taken) {
    const holder = (await greetingOf(name, 1000)) || "another process";
    const advice = "stop that node, start this one in a separate network namespace, or add --disable kubelet,proxy";
    throw new NetworkInUse(
      `cannot run a second node in this network namespace: ${holder} is already running one; ${advice}`,
    );
  }
  // It alone keeps no process alive.
  server.unref();
  return () => new Promise((resolve) => server.close(() => resolve()));
}

/**
 * The data directory of the node that has this network namespace. Undefined: there is none, or it is neither root's nor this user's, whose word would
 * lead this user's commands, and the Secrets in them, to a cluster of theirs.
 */
export async function runningNode(name = networkLock): Promise<string | undefined> {
  // A busy node must not pass for none: commands do other things on a laptop than on a server.
  const greeting = await greetingOf(name, 20_000);
  const [, pid, dataDir] = /^process (\d+) with the data directory (.+)$/s.exec(greeting) ?? [];
  if (pid === undefined || dataDir === undefined) return undefined;
  try {
    // The directory too: a program like su runs as root, and may have got the socket from somebody else who started it.
    for (const path of [`/proc/${pid}`, dataDir]) {
      const { uid } = await stat(path);
      if (uid !== 0 && uid !== process.getuid?.()) return undefined;
    }
    return (await holdsSocket(pid, name)) ? dataDir : undefined;
  } catch {
    // The process or the directory has gone, or is none of ours to look into.
    return undefined;
  }
}

/** Whoever took the name could say any pid. */
async function holdsSocket(pid: string, name: string): Promise<boolean> {
  const shown = ` ${name.replace("\0", "@")}`;
  const rows = (await readFile("/proc/net/unix", "utf8")).split("\n").filter((row) => row.endsWith(shown));
  const sockets = new Set(rows.map((row) => `socket:[${row.split(/\s+/)[6]}]`));
  const directory = `/proc/${pid}/fd`;
  const links = await Promise.all(
    (await readdir(directory)).map((fd) => readlink(`${directory}/${fd}`).catch(() => "")),
  );
  return links.some((link) => sockets.has(link));
}

/** What the holder of the lock says of itself; "" when it says nothing in time. */
function greetingOf(name: string, timeoutMs: number): Promise<string> {
  return new Promise((resolve) => {
    let text = "";
    const socket = connect({ path: name });
    socket.setTimeout(timeoutMs, () => socket.destroy());
    socket.on("data", (chunk) => {
      text += chunk.toString();
    });
    socket.on("error", () => socket.destroy());
    socket.on("close", () => resolve(text.slice(0, 500)));
  });
}
