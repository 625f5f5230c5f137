import { existsSync, readlinkSync } from "node:fs";
import { readdir, readFile } from "node:fs/promises";
import { request } from "node:http";
import { hostname } from "node:os";
import type {
  DiskDiagnostics,
  DockerDiagnostics,
  HostDiagnostics,
  HostInspector,
  HostRoute,
  Listener,
  MemoryDiagnostics,
} from "../../host_inspector.ts";
import { parseSwapTable } from "../../swap_areas.ts";
import { realDiskStats } from "../fs/disk_stats.ts";
import { mountPoints } from "../fs/mounts.ts";
import { parseRoutes } from "../net/route_table.ts";
import { findBuildx, findProgram } from "./find_program.ts";
import { realKernelFiles } from "./kernel_files.ts";
import { run } from "./run_tool.ts";
import { runInShell } from "./shell.ts";
import { withTotalMemory } from "./total_memory.ts";

const readTextOrEmpty = (path: string) => readFile(path, "utf8").catch(() => "");

export const readHostRoutes = (): Promise<HostRoute[]> =>
  run("ip", ["-4", "route", "show"]).then(
    ({ stdout }) => parseRoutes(stdout),
    () => [],
  );

export const realHostInspector: HostInspector = {
  async inspect({ dataDir, dockerHost, skipsProcesses }) {
    const docker = await inspectDocker(dockerHost);
    const dockerRoot = "problem" in docker ? "/var/lib/docker" : docker.rootDir;
    const [disks, memory, clockSynchronised, settings, listenersAndInotify, routes] = await Promise.all([
      inspectDisks([dataDir, dockerRoot, ...(await containerdRoots(dockerRoot))]),
      inspectMemory(),
      isClockSynchronised(),
      readTextOrEmpty("/etc/docker/daemon.json"),
      skipsProcesses ? { listening: [], inotify: undefined } : inspectListenersAndInotify(),
      readHostRoutes(),
    ]);
    return {
      hostName: hostname(),
      disks,
      memory,
      clockSynchronised,
      docker,
      dockerSettings: settings,
      dockerSetsGogc: await isGogcSetForDocker(),
      ...listenersAndInotify,
      units: inspectUnits(),
      routes,
      missingPrograms: findMissingPrograms(["nft", "ip", "nsenter"]),
      hasGit: findProgram("git") !== undefined,
      hasBuildx: findBuildx() !== undefined,
      firewall: await activeFirewall(),
    };
  },
  run: runInShell,
};

function inspectDocker(host: string): Promise<HostDiagnostics["docker"]> {
  const url = new URL(host);
  const connectOptions =
    url.protocol === "unix:"
      ? { socketPath: url.pathname }
      : { host: url.hostname, port: url.port === "" ? 2375 : url.port };
  return new Promise((resolve) => {
    const fail = (error: Error) => resolve({ problem: `${host}: ${error.message}` });
    const infoRequest = request({ ...connectOptions, path: "/info", timeout: dockerTimeoutMs }, (response) => {
      let body = "";
      response.setEncoding("utf8");
      response.on("data", (chunk: string) => {
        body += chunk;
      });
      response.on("error", fail);
      response.on("end", () => {
        try {
          // Safe cast: each field is converted below.
          const info = JSON.parse(body) as Readonly<Record<string, unknown>>;
          const diagnostics: DockerDiagnostics = {
            version: String(info.ServerVersion ?? ""),
            liveRestore: info.LiveRestoreEnabled === true,
            runningContainers: Number(info.ContainersRunning ?? 0),
            rootDir: String(info.DockerRootDir ?? "/var/lib/docker"),
            storageDriver: String(info.Driver ?? ""),
          };
          resolve(diagnostics);
        } catch {
          resolve({ problem: `${host} did not return a valid Docker API response` });
        }
      });
    });
    infoRequest.on("timeout", () => infoRequest.destroy(new Error(`no response within ${dockerTimeoutMs / 1000} s`)));
    infoRequest.on("error", fail);
    infoRequest.end();
  });
}

const dockerTimeoutMs = 5000;

/**
 * Returns containerd's root directories. With the containerd image store, images are stored there instead of in
 * Docker's data root. The paths are taken from the containers' overlay mounts.
 */
async function containerdRoots(dockerRoot: string): Promise<string[]> {
  const mounts = await mountPoints().catch(() => []);
  const roots = mounts
    .filter(({ path }) => path.startsWith(`${dockerRoot}/rootfs/`))
    .flatMap(({ options }) => /(?:^|,)upperdir=([^,]+)\/io\.containerd\.snapshotter\./.exec(options.join())?.[1] ?? []);
  return roots.length > 0 ? [...new Set(roots)] : ["/var/lib/containerd"].filter(existsSync);
}

async function inspectDisks(paths: readonly string[]): Promise<DiskDiagnostics[]> {
  const disks: DiskDiagnostics[] = [];
  for (const requestedPath of paths) {
    // Before installation the directory does not exist, so use its nearest existing parent.
    let path = requestedPath;
    while (path !== "/" && !existsSync(path)) path = path.slice(0, path.lastIndexOf("/")) || "/";
    const stats = await realDiskStats.fileSystem(path);
    if (stats === undefined) continue;
    const { sizeBytes, availableBytes, inodes, freeInodes } = stats;
    const isSameFileSystem = disks.some((other) => other.sizeBytes === sizeBytes && other.freeInodes === freeInodes);
    if (!isSameFileSystem) disks.push({ path: requestedPath, sizeBytes, availableBytes, inodes, freeInodes });
  }
  return disks;
}

async function inspectMemory(): Promise<MemoryDiagnostics | undefined> {
  const table = withTotalMemory(await readTextOrEmpty("/proc/meminfo"));
  const bytes = (name: string) => Number(new RegExp(`^${name}: +(\\d+) kB$`, "m").exec(table)?.[1] ?? 0) * 1024;
  if (bytes("MemTotal") === 0) return undefined;
  return {
    totalBytes: bytes("MemTotal"),
    availableBytes: bytes("MemAvailable"),
    swapBytes: bytes("SwapTotal"),
    freeSwapBytes: bytes("SwapFree"),
    diskSwap: parseSwapTable(await readTextOrEmpty("/proc/swaps")).disk,
    hugePagesAlways: (await readTextOrEmpty("/sys/kernel/mm/transparent_hugepage/enabled")).includes("[always]"),
  };
}

async function isClockSynchronised(): Promise<boolean | undefined> {
  if (!existsSync("/run/systemd/system")) return undefined;
  const { code, stdout } = await run("timedatectl", ["show", "-p", "NTPSynchronized", "--value"]).catch(() => ({
    code: 1,
    stdout: "",
  }));
  return code === 0 && stdout.trim() !== "" ? stdout.trim() === "yes" : undefined;
}

async function isGogcSetForDocker(): Promise<boolean | undefined> {
  if (!existsSync("/run/systemd/system")) return undefined;
  const result = await run("systemctl", ["show", "-p", "Environment", "docker"]).catch(() => undefined);
  return result?.code === 0 ? /\bGOGC=/.test(result.stdout) : undefined;
}

function inspectUnits(): HostDiagnostics["units"] {
  if (!existsSync("/run/systemd/system")) return undefined;
  const state = (name: string) => {
    if (existsSync(`/etc/systemd/system/multi-user.target.wants/${name}.service`)) return "enabled";
    const directories = ["/etc/systemd/system", "/lib/systemd/system", "/usr/lib/systemd/system"];
    return directories.some((directory) => existsSync(`${directory}/${name}.service`)) ? "disabled" : "absent";
  };
  return { wherry: state("wherry"), docker: state("docker") };
}

/** It is synchronous, because a host has thousands of open files, and the kernel names each from memory. */
function openFileOf(pid: string, descriptor: string): string {
  try {
    return readlinkSync(`/proc/${pid}/fd/${descriptor}`);
  } catch {
    // The file has been closed.
    return "";
  }
}

/**
 * Scans the open files of all processes. Returns the listening ports with their programs, and the number of inotify
 * instances of the user who has the most.
 */
async function inspectListenersAndInotify(): Promise<Pick<HostDiagnostics, "listening" | "inotify">> {
  const programBySocketInode = new Map<string, string>();
  const inotifyCountByUid = new Map<string, number>();
  for (const pid of await readdir("/proc")) {
    if (!/^\d+$/.test(pid)) continue;
    const files = await readdir(`/proc/${pid}/fd`).catch(() => []);
    if (files.length === 0) continue;
    const program = realKernelFiles.read(`/proc/${pid}/comm`)?.trim() ?? "";
    const uid = /^Uid:\s+(\d+)/m.exec(realKernelFiles.read(`/proc/${pid}/status`) ?? "")?.[1] ?? "";
    for (const file of files) {
      const target = openFileOf(pid, file);
      const inode = /^socket:\[(\d+)\]$/.exec(target)?.[1];
      if (inode !== undefined) programBySocketInode.set(inode, program);
      else if (target === "anon_inode:inotify") inotifyCountByUid.set(uid, (inotifyCountByUid.get(uid) ?? 0) + 1);
    }
  }
  const ownProgram = (await readTextOrEmpty(`/proc/${process.pid}/comm`)).trim();
  const listening: Listener[] = [];
  for (const [table, protocol, listeningState] of [
    ["tcp", "TCP", "0A"],
    ["tcp6", "TCP", "0A"],
    ["udp", "UDP", "07"],
  ] as const) {
    const rows = (await readTextOrEmpty(`/proc/net/${table}`)).matchAll(
      /^ *\d+: [0-9A-F]+:([0-9A-F]{4}) \S+ ([0-9A-F]{2}) \S+ \S+ \S+ +\d+ +\d+ (\d+)/gm,
    );
    for (const [, hex = "", socketState, inode = ""] of rows) {
      const port = Number.parseInt(hex, 16);
      if (
        socketState !== listeningState ||
        listening.some((other) => other.port === port && other.protocol === protocol)
      )
        continue;
      const program = programBySocketInode.get(inode);
      listening.push({ protocol, port, program, isWherry: program === ownProgram });
    }
  }
  const limit = Number(await readTextOrEmpty("/proc/sys/fs/inotify/max_user_instances"));
  return {
    listening,
    inotify: limit > 0 ? { used: Math.max(0, ...inotifyCountByUid.values()), limit } : undefined,
  };
}

function findMissingPrograms(programs: readonly string[]): string[] {
  return programs.filter((program) => findProgram(program) === undefined);
}

async function activeFirewall(): Promise<HostDiagnostics["firewall"]> {
  if (existsSync("/run/firewalld") || existsSync("/run/firewalld.pid")) return "firewalld";
  return /^ENABLED=yes/m.test(await readTextOrEmpty("/etc/ufw/ufw.conf")) ? "ufw" : undefined;
}
