/** Reads the host's name and address, and locks the data directory and the network namespace. */
import { existsSync, readFileSync, realpathSync } from "node:fs";
import { chmod, lstat, mkdir, readdir, readFile, readlink, rm, stat, symlink } from "node:fs/promises";
import { connect, createServer } from "node:net";
import { hostname, type NetworkInterfaceInfo, networkInterfaces } from "node:os";
import { join, resolve as resolveRelative } from "node:path";
import { type Clock, sleep, sleepUntilNextTick } from "../../env/clock.ts";
import { hostLocalNodeIp } from "../../lib/node_ipv6.ts";
import { isValidEndpointAddress } from "../config/reachable_address.ts";
import { NoAddressYet } from "../config/settings.ts";

/** Makes a path absolute, and follows symbolic links if it exists. */
export function resolvePath(path: string): string {
  return existsSync(path) ? realpathSync(path) : resolveRelative(path);
}

export function hostName(): string {
  return hostname();
}

function ipv4Of(entries: readonly NetworkInterfaceInfo[] = []): string | undefined {
  return entries.find(({ family, address }) => family === "IPv4" && isValidEndpointAddress(address))?.address;
}

/** The IPv4 address of the default route's interface. */
export function defaultRouteAddress(): string | undefined {
  const rows = readFileSync("/proc/net/route", "utf8").split("\n").slice(1);
  return rows
    .map((row) => row.split("\t"))
    .flatMap(([name = "", destination]) => (destination === "00000000" && ipv4Of(networkInterfaces()[name])) || [])
    .at(0);
}

/**
 * The address of the default route, or else a guess: the first reachable address, which may be that of a VPN or a
 * bridge. Undefined if the network is not up yet.
 */
export function hostAddress(): string | undefined {
  const isOwn = (name: string) => /^(docker|wherry|veth|br-)|:(lb|api|node)$/.test(name);
  const guesses = () =>
    Object.entries(networkInterfaces()).flatMap(([name, entries]) => (!isOwn(name) && ipv4Of(entries)) || []);
  return defaultRouteAddress() ?? guesses()[0];
}

/**
 * Retries `readConfig` until it stops throwing NoAddressYet, which means that the host has an IP address. Prints one
 * message if it must wait. SIGTERM and SIGINT still exit the process meanwhile.
 */
export async function waitForAddress<T>(
  readConfig: () => T | Promise<T>,
  clock: Clock,
  print: (line: string) => void,
): Promise<T> {
  for (let hasPrinted = false; ; hasPrinted = true) {
    try {
      return await readConfig();
    } catch (error) {
      if (!(error instanceof NoAddressYet)) throw error;
      if (!hasPrinted) print(`waiting for the network: ${error.message} (check with "ip -4 address")`);
      await sleep(clock, addressCheckMs);
    }
  }
}

const addressCheckMs = 500;

/**
 * Resolves with the new address once another address has replaced `current` on its interface, such as through DHCP. A
 * link that is temporarily down, or an additional interface, is ignored. If the interface is gone, such as a tethered
 * phone, the node returns to its `earlier` address.
 */
export async function waitForAddressChange(
  current: string,
  clock: Clock,
  interfaces: typeof networkInterfaces,
  earlier?: string,
): Promise<string> {
  let device: string | undefined;
  for (let misses = 0; ;) {
    const allInterfaces = interfaces();
    device ??= Object.keys(allInterfaces).find((name) =>
      allInterfaces[name]?.some(({ address }) => address === current),
    );
    const addresses = (device === undefined ? undefined : allInterfaces[device]) ?? [];
    const ipv4Addresses = addresses.flatMap(({ family, address }) =>
      family === "IPv4" && isValidEndpointAddress(address) ? address : [],
    );
    misses = ipv4Addresses.includes(current) ? 0 : misses + 1;
    // Report a change only if `current` is missing in two consecutive checks, because the interface may briefly have a
    // temporary address.
    if (misses > 1 && ipv4Addresses[0] !== undefined) return ipv4Addresses[0];
    const remaining = Object.values(allInterfaces).flat();
    if (misses > 1 && earlier !== undefined && remaining.some((one) => one?.address === earlier)) return earlier;
    await sleepUntilNextTick(clock, addressChangePollMs);
  }
}

const addressChangePollMs = 5000;

/**
 * For a node whose address was a guess. Resolves with the default route's address once there is one, unless that is
 * `current`.
 */
export async function waitForDefaultRoute(
  current: string,
  clock: Clock,
  routeAddress: () => string | undefined,
): Promise<string> {
  for (;;) {
    await sleepUntilNextTick(clock, addressChangePollMs);
    const address = routeAddress();
    if (address === current) return new Promise(() => {});
    if (address !== undefined) return address;
  }
}

/** Resolves with the node IP for a restart, once a host without IPv4 gets an IPv4 address or its first IPv6 address. */
export async function waitForNetwork(
  clock: Clock,
  host: { readonly hostAddress: () => string | undefined; readonly hostIpv6Addresses: () => readonly string[] },
  hadIpv6: boolean,
): Promise<string> {
  for (;;) {
    await sleepUntilNextTick(clock, addressChangePollMs);
    const address = host.hostAddress();
    if (address !== undefined) return address;
    if (!hadIpv6 && host.hostIpv6Addresses().length > 0) return hostLocalNodeIp;
  }
}

/**
 * How long ago systemd started wherry.service, or undefined if it is not running. systemd keeps this link for the
 * journal while a unit runs, and reading it is far cheaper than `systemctl show`.
 */
export const serviceAgeMs = (): Promise<number | undefined> =>
  lstat("/run/systemd/units/invocation:wherry.service").then(
    ({ mtimeMs }) => Math.abs(Date.now() - mtimeMs),
    () => undefined,
  );

/** A node takes the network's lock only after it has an address. */
export const isServiceWaitingForNetwork = async (): Promise<boolean> =>
  (await serviceAgeMs()) !== undefined && defaultRouteAddress() === undefined && !(await isNodeLockHeld());

/** Thrown if another process is using the data directory. The message names that process. */
export class DataDirectoryInUse extends Error {
  override readonly name = "DataDirectoryInUse";
}

/**
 * Returns a process's start time in clock ticks since boot, or undefined if it is not running. The pid and the start
 * time together identify a process.
 */
async function startTimeOf(pid: number): Promise<string | undefined> {
  try {
    const stat = await readFile(`/proc/${pid}/stat`, "utf8");
    const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
    // A zombie process no longer holds any lock.
    return fields[0] === "Z" || fields[0] === "X" ? undefined : fields[19];
  } catch {
    // No such process.
    return undefined;
  }
}

/** Sets mode 0700 on a user's directory, which may be missing or read-only. A link's target is left alone. */
export async function makePrivate(directory: string): Promise<void> {
  const found = await lstat(directory).catch(() => undefined);
  if (found?.isDirectory()) await chmod(directory, 0o700).catch(() => undefined);
}

/**
 * Locks the data directory for this process, and returns a function that unlocks it. A stale lock, left by a power
 * failure or kill -9, is taken over. Throws DataDirectoryInUse if a running process holds the lock.
 *
 * The lock is a symbolic link whose target names the holder. A link is created atomically with its content, so it is
 * never read half-written. It also needs no data block, so a node can start on a full disk.
 */
export async function lockDataDirectory(dataDir: string): Promise<() => Promise<void>> {
  await mkdir(dataDir, { recursive: true, mode: 0o700 });
  return takeLock(dataDir, join(dataDir, "lock"));
}

async function takeLock(dataDir: string, path: string): Promise<() => Promise<void>> {
  const ownLock = `${process.pid} ${(await startTimeOf(process.pid)) ?? ""}`;
  for (let tries = 0; tries < 10; tries++) {
    try {
      await symlink(ownLock, path);
      return () => rm(path, { force: true });
    } catch (error) {
      if (!hasCode(error, "EEXIST")) throw error;
    }
    const holder = await holderOf(path);
    const [pid = "", lockStartTime = ""] = holder.split(" ");
    const actualStartTime = pid === "" ? undefined : await startTimeOf(Number(pid));
    if (actualStartTime !== undefined && actualStartTime === lockStartTime && pid !== String(process.pid)) {
      throw new DataDirectoryInUse(
        `cannot use the data directory ${dataDir}: process ${pid} is using it; stop that process, or choose another directory with --data-dir`,
      );
    }
    await removeStaleLock(dataDir, path, holder);
  }
  throw new DataDirectoryInUse(
    `cannot lock the data directory ${dataDir}: other processes are competing for the lock; try again`,
  );
}

function hasCode(error: unknown, code: string): boolean {
  return error instanceof Error && "code" in error && error.code === code;
}

/** The content of a lock; "" if the lock is missing or empty. */
async function holderOf(path: string): Promise<string> {
  const content = await readlink(path).catch(() => readFile(path, "utf8").catch(() => ""));
  return content.trim();
}

/** Removes the lock if it still names `holder`. A second lock keeps other processes from replacing it meanwhile. */
async function removeStaleLock(dataDir: string, path: string, holder: string): Promise<void> {
  const unlock = await takeLock(dataDir, `${path}.takeover`);
  try {
    // A lock that is missing has no content either, and may belong to another process a moment later.
    const isStale = holder !== "" || (await lstat(path).catch(() => undefined))?.isSymbolicLink() === false;
    if (isStale && (await holderOf(path)) === holder) await rm(path, { force: true });
  } finally {
    await unlock();
  }
}

/** Thrown if another node is using the network namespace. The message names that node. */
export class NetworkInUse extends Error {
  override readonly name = "NetworkInUse";
}

/** An abstract socket, which is scoped to the network namespace and disappears when its process exits. */
const networkLockSocket = "\0wherry-node";
/** The protocol of that socket, which other releases speak too. */
const holderLine = (pid: number | string, dataDir: string) => `process ${pid} with the data directory ${dataDir}`;

/**
 * Locks this network namespace for one node, because two nodes would overwrite each other's bridge and rules. Returns a
 * function that unlocks it. Throws NetworkInUse if another node holds the lock.
 */
export async function lockNetwork(dataDir: string, name = networkLockSocket): Promise<() => Promise<void>> {
  const server = createServer((socket) => {
    socket.on("error", () => socket.destroy());
    socket.end(holderLine(process.pid, dataDir));
  });
  const isTaken = await new Promise<boolean>((resolve, reject) => {
    server.once("error", (error) => ("code" in error && error.code === "EADDRINUSE" ? resolve(true) : reject(error)));
    server.listen({ path: name }, () => resolve(false));
  });
  if (isTaken) {
    const holder = (await readHolderMessage(name, 1000)) || "another process";
    const advice = "stop that node, start this one in a separate network namespace, or add --disable kubelet,proxy";
    throw new NetworkInUse(
      `cannot run a second node in this network namespace: ${holder} is already running one; ${advice}`,
    );
  }
  // The lock alone must not keep the process alive.
  server.unref();
  return () => new Promise((resolve) => server.close(() => resolve()));
}

/**
 * Returns the data directory of the node that runs in this network namespace, or undefined if there is none. Only a
 * node that belongs to root or to the current user counts. Otherwise, another user could pose as the node, and the CLI
 * would send its requests and Secrets to that user's cluster.
 */
export async function runningNodeDataDir(name = networkLockSocket): Promise<string | undefined> {
  // Use a long timeout, because a busy node may be slow to respond. After a timeout, the CLI would wrongly act as if
  // this host had no node.
  const message = await readHolderMessage(name, 20_000);
  const [, pid, dataDir] = new RegExp(`^${holderLine("(\\d+)", "(.+)")}$`, "s").exec(message) ?? [];
  if (pid === undefined || dataDir === undefined) return undefined;
  try {
    // Check the owner of the data directory as well as the owner of the process. Another user could pass the socket to
    // a setuid binary such as su, which would make the process appear to belong to root.
    for (const path of [`/proc/${pid}`, dataDir]) {
      const { uid } = await stat(path);
      if (uid !== 0 && uid !== process.getuid?.()) return undefined;
    }
    return (await holdsSocket(pid, name)) ? dataDir : undefined;
  } catch {
    // The process or the directory is gone, or this user may not inspect it.
    return undefined;
  }
}

/**
 * Whether some process claims to be a node in this network namespace. The claim is not verified, because a user other
 * than root cannot verify it.
 */
export const isNodeLockHeld = async (name = networkLockSocket): Promise<boolean> =>
  (await readHolderMessage(name, 20_000)) !== "";

/**
 * Checks that process `pid` really has the socket open. The pid comes from the lock holder's message, which could be
 * false.
 */
async function holdsSocket(pid: string, name: string): Promise<boolean> {
  const listedName = ` ${name.replace("\0", "@")}`;
  const rows = (await readFile("/proc/net/unix", "utf8")).split("\n").filter((row) => row.endsWith(listedName));
  const sockets = new Set(rows.map((row) => `socket:[${row.split(/\s+/)[6]}]`));
  const directory = `/proc/${pid}/fd`;
  const links = await Promise.all(
    (await readdir(directory)).map((fd) => readlink(`${directory}/${fd}`).catch(() => "")),
  );
  return links.some((link) => sockets.has(link));
}

/** The message in which the lock's holder identifies itself; "" if none arrives in time. */
function readHolderMessage(name: string, timeoutMs: number): Promise<string> {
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
