/**
 * A Debian host with systemd and Docker's own unit, in a systemd-nspawn container. It has its own network, mount and
 * PID namespaces and its own cgroups, and shares only the kernel with this host.
 */
import { spawn } from "node:child_process";
import { createHash } from "node:crypto";
import {
  closeSync,
  existsSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmdirSync,
  writeFileSync,
} from "node:fs";
import { rm } from "node:fs/promises";
import { join } from "node:path";
import { cacheDirectory } from "../../../scripts/cache_directory.ts";
import { installMissing } from "../../../scripts/docker.ts";
import { isDebian } from "../../../scripts/docker_releases.ts";
import { type CommandOptions, type CommandResult, capture, eventually, must } from "./command.ts";
import type { TestNetwork } from "./docker_in_namespace.ts";
import { processesInNamespace, procFile } from "./host_processes.ts";

/** A root file system that hosts start from. */
export interface HostImage {
  /** Names its directory in the cache, so change it if you change the rest. */
  readonly name: string;
  readonly packages: string;
  /** Runs on this machine at the end of the build, with the root as $1. */
  readonly customize?: string;
}

const dockerImage: HostImage = {
  name: "systemd-host-3",
  packages: "apt,systemd,systemd-sysv,dbus,docker.io,iptables,nftables,iproute2,procps,curl,xz-utils",
};
const rootOf = (image: HostImage) => join(cacheDirectory, image.name);
const isBooted = "if command -v dockerd; then docker version; else systemctl is-active multi-user.target; fi";
const timeoutMs = 300_000;
/** The default route of a host whose address is IPv6. */
export const ipv6Router = "2001:db8::1";
const nspawnFlags = ["--quiet", "--register=no", "--keep-unit", "--capability=all", "--console=pipe"];
/** Docker needs a writable /proc/sys and /sys, and system calls that the default filter denies. */
const nspawnEnv = { SYSTEMD_NSPAWN_API_VFS_WRITABLE: "1", SYSTEMD_SECCOMP: "0", SYSTEMD_NSPAWN_USE_CGNS: "1" };
/** With cgroups v1, systemd-nspawn mounts the controllers read-only. */
const dockerDropIn = `[Service]
ExecStartPre=/bin/sh -c 'for path in $(findmnt -nl -t cgroup -o TARGET); do mount -o remount,bind,rw $$path; done'
`;

async function buildBaseRoot(image: HostImage): Promise<void> {
  const baseRoot = rootOf(image);
  const building = `${baseRoot}.${process.pid}`;
  // Use this host's Debian mirror, if it has one.
  const uri = isDebian ? await must("apt-get", ["download", "--print-uris", "mmdebstrap"]) : "";
  const mirror = /^'(.*?)\/pool\//.exec(uri)?.slice(1) ?? [];
  const options = ["--variant=essential", "--dpkgopt=force-unsafe-io", `--include=${image.packages}`];
  if (image.customize !== undefined) options.push(`--customize-hook=${image.customize}`);
  const args = [...options, "bookworm", building, ...mirror];
  mkdirSync(building, { recursive: true });
  try {
    // In a mount namespace, so that an interrupted run leaves nothing mounted.
    await must("unshare", ["--mount", "mmdebstrap", ...args], { timeoutMs: 900_000 });
    writeFileSync(join(building, "etc/machine-id"), "");
    await rm(join(building, "etc/hostname"), { force: true });
    renameSync(building, baseRoot);
  } finally {
    await rm(building, { recursive: true, force: true });
  }
}

const cgroupRoot = "/sys/fs/cgroup";
const hasCgroupsV2 = existsSync(`${cgroupRoot}/cgroup.procs`);

/**
 * The parent of the hosts' cgroups in each hierarchy. With cgroups v1, it is this process's cgroup. With v2, it is the
 * root, because no other cgroup can both have processes and pass on the memory controller.
 */
function parentCgroups(): string[] {
  if (hasCgroupsV2) return [cgroupRoot];
  return procFile(process.pid, "cgroup")
    .trim()
    .split("\n")
    .map((line) => {
      const [, controllers = "", path = ""] = line.split(":");
      return join(cgroupRoot, controllers.replace("name=", "") || "unified", path);
    })
    .filter((directory) => existsSync(directory));
}

/** The root of a container's cgroup namespace is not the real root, so this fails there while it has processes. */
function enableMemoryController(): void {
  try {
    writeFileSync(`${cgroupRoot}/cgroup.subtree_control`, "+memory");
  } catch (cause) {
    const hint = "run the test outside a container, or in one with --cgroupns=host";
    throw new Error(`Cannot enable the memory controller in ${cgroupRoot}: ${hint}`, { cause });
  }
}

/** It stays the same after a power cut, because neighbours would use an old one for up to a minute. */
function hardwareAddressOf(name: string): string {
  const bytes = createHash("sha256").update(name).digest().subarray(0, 5);
  return `02${bytes.toHex().replaceAll(/../g, ":$&")}`;
}

function removeCgroup(directory: string): void {
  if (!existsSync(directory)) return;
  for (const entry of readdirSync(directory, { withFileTypes: true }))
    if (entry.isDirectory()) removeCgroup(join(directory, entry.name));
  rmdirSync(directory);
}

/** Undefined if the process has exited. */
function startTimeOf(pid: number): string | undefined {
  const [state, ...fields] = procFile(pid, "stat")
    .replace(/^.*\) /, "")
    .split(" ");
  return state === "Z" ? undefined : fields[18];
}

/** With cgroups v1, a frozen process exits only when it is thawed. */
function thaw(directory: string): void {
  if (!existsSync(join(directory, "freezer.state"))) return;
  writeFileSync(join(directory, "freezer.state"), "THAWED");
  for (const entry of readdirSync(directory, { withFileTypes: true }))
    if (entry.isDirectory()) thaw(join(directory, entry.name));
}

export interface HostOptions {
  /** Default: one with Docker. */
  readonly image?: HostImage;
  /** This machine's directories, by the path at which the host can write to them. */
  readonly binds?: Readonly<Record<string, string>>;
  /** If true, the host keeps running when this process exits, and a new SystemdHost of the same name controls it. */
  readonly outlivesProcess?: boolean;
}

export class SystemdHost {
  readonly name: string;
  readonly address: string;
  readonly #directory: string;
  readonly #shared: string;
  readonly #options: HostOptions;

  /** The host keeps its files in `directory`/`name`, and sees `shared` as /shared. */
  constructor(name: string, address: string, directory: string, shared: string, options: HostOptions = {}) {
    this.#options = options;
    this.name = name;
    this.address = address;
    this.#directory = join(directory, name);
    this.#shared = shared;
  }

  /** Installs the tools, and builds the root file system unless it is cached. */
  static async prepare(image = dockerImage): Promise<void> {
    installMissing({ "systemd-nspawn": "systemd-container", mmdebstrap: "mmdebstrap" }, console.log);
    if (!existsSync(rootOf(image))) await buildBaseRoot(image);
  }

  /** Also boots the host after `cutPower`. */
  async create(network: TestNetwork): Promise<void> {
    const { name } = this;
    for (const part of ["root", "work", "docker", "data", "upper/etc/systemd/system/docker.service.d"])
      mkdirSync(join(this.#directory, part), { recursive: true });
    for (const path of Object.values(this.#options.binds ?? {})) mkdirSync(path, { recursive: true });
    writeFileSync(join(this.#directory, "upper/etc/systemd/system/docker.service.d/cgroups.conf"), dockerDropIn);
    await capture("ip", ["netns", "del", name]);
    await must("ip", ["netns", "add", name]);
    const ipv4Router = this.address.replace(/\d+$/, "1");
    const [prefix, router] = this.address.includes(":") ? ["64 nodad", ipv6Router] : ["24", ipv4Router];
    const commands = [
      "link set lo up",
      `link add uplink0 address ${hardwareAddressOf(name)} type veth peer name ${name} netns ${network.name}`,
      `address add dev uplink0 ${this.address}/${prefix}`,
      "link set uplink0 up",
      `route add default via ${router}`,
    ];
    await must("ip", ["-netns", name, "-batch", "-"], { input: `${commands.join("\n")}\n` });
    await network.inside("ip", "link", "set", name, "master", "wharf0", "up");
    await this.#boot();
  }

  get #cgroups(): string[] {
    return parentCgroups().map((directory) => join(directory, this.name));
  }

  get #pidFile(): string {
    return join(this.#directory, "nspawn.pid");
  }

  /** The PID of systemd-nspawn, if it is running. Its start time tells it from a later process with that PID. */
  get #container(): number | undefined {
    const [pid, startTime] = existsSync(this.#pidFile) ? readFileSync(this.#pidFile, "utf8").split(" ") : [];
    return pid !== undefined && startTimeOf(Number(pid)) === startTime ? Number(pid) : undefined;
  }

  get #isRunning(): boolean {
    return this.#container !== undefined;
  }

  /** The PID of the host's systemd. */
  get #init(): number {
    const parent = `\nPPid:\t${this.#container}\n`;
    const isInit = (pid: number) => procFile(pid, "status").includes(parent);
    const pid = processesInNamespace(this.name).find((one) => isInit(one) && procFile(one, "comm") === "systemd\n");
    if (pid === undefined) throw new Error(`systemd is not running on ${this.name}`);
    return pid;
  }

  async #boot(): Promise<void> {
    const directory = this.#directory;
    const baseRoot = rootOf(this.#options.image ?? dockerImage);
    for (const cgroup of this.#cgroups) {
      mkdirSync(cgroup, { recursive: true });
      // With cgroups v1, a new cpuset has no CPUs and no memory.
      for (const file of ["cpuset.cpus", "cpuset.mems"])
        if (existsSync(join(cgroup, "tasks")) && existsSync(join(cgroup, file)))
          writeFileSync(join(cgroup, file), readFileSync(join(cgroup, "..", file)));
    }
    const script = [
      ...this.#cgroups.map((cgroup) => `echo $$ >'${cgroup}/cgroup.procs'`),
      `mount -t overlay overlay -o 'lowerdir=${baseRoot},upperdir=upper,workdir=work' root`,
      'exec systemd-nspawn "$@"',
    ];
    const args = [
      ...nspawnFlags,
      "--boot",
      // Otherwise each boot replaces the file with that of this machine.
      "--resolv-conf=off",
      `--machine=${this.name}`,
      `--directory=${directory}/root`,
      `--network-namespace-path=/var/run/netns/${this.name}`,
      `--bind-ro=${this.#shared}:/shared`,
      // Docker's overlay driver cannot use an overlay as its backing file system.
      `--bind=${directory}/docker:/var/lib/docker`,
      `--bind=${directory}/data:/srv`,
      ...Object.entries(this.#options.binds ?? {}).map(([path, source]) => `--bind=${source}:${path}`),
    ];
    const env = { ...process.env, ...nspawnEnv };
    const logPath = join(directory, "nspawn.log");
    const log = openSync(logPath, "w");
    const container = spawn("unshare", ["--mount", "sh", "-ec", script.join("\n"), "sh", ...args], {
      cwd: directory,
      env,
      stdio: ["ignore", log, log],
      detached: this.#options.outlivesProcess === true,
    });
    container.unref();
    closeSync(log);
    writeFileSync(this.#pidFile, `${container.pid} ${startTimeOf(container.pid ?? 0)}`);
    const isUp = async () => (await Bun.sleep(300).then(() => this.attempt(isBooted))).code === 0;
    await eventually(`${this.name} to boot`, () => !this.#isRunning || isUp(), 120_000);
    if (!this.#isRunning)
      throw new Error(`systemd-nspawn exited: ${readFileSync(logPath, "utf8").slice(-2000).trim()}`);
  }

  #enter(script: string): string[] {
    const env = ["env", "-i", "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin", "HOME=/root"];
    return ["--all", `--target=${this.#init}`, ...env, "bash", "-ec", script];
  }

  /** Runs a script as root. */
  attempt(script: string, options: Pick<CommandOptions, "timeoutMs"> = {}): Promise<CommandResult> {
    return capture("nsenter", this.#enter(script), { timeoutMs, ...options });
  }

  /** Resolves to the script's standard output, and rejects if it fails. */
  run(script: string, input = ""): Promise<string> {
    return must("nsenter", this.#enter(script), { timeoutMs, input });
  }

  async #stopWith(signal: string): Promise<void> {
    // With a socket as its input, bash would first run .bashrc, which can take seconds.
    if (this.#isRunning) await must("bash", ["--norc", "-c", `kill -${signal} ${this.#init}`]);
    const hasStopped = () => {
      if (signal === "KILL") for (const cgroup of this.#cgroups) thaw(cgroup);
      return !this.#isRunning;
    };
    await eventually(`${this.name} to stop`, hasStopped, timeoutMs);
  }

  /** Unplugs the host first, so that no other host sees its connections close. It drops no unsynced writes. */
  async cutPower(network: TestNetwork): Promise<void> {
    await network.inside("ip", "link", "del", this.name);
    await this.#stopWith("KILL");
  }

  /** Limits the whole host, so that a program in it can use up its memory and not this machine's. */
  limitMemory(bytes: number): void {
    if (hasCgroupsV2) enableMemoryController();
    const paths = this.#cgroups.flatMap((cgroup) => [`${cgroup}/memory.limit_in_bytes`, `${cgroup}/memory.max`]);
    const path = paths.find((one) => existsSync(one));
    if (path === undefined) throw new Error(`Cannot limit ${this.name}: its cgroup has no memory controller`);
    writeFileSync(path, String(bytes));
  }

  /** Resolves when the host is off. Even after "reboot", it starts only when `reboot` is called. */
  async stopBySystemctl(verb: "reboot" | "poweroff"): Promise<void> {
    // The shutdown may kill the command before it returns.
    await this.attempt(`systemctl ${verb}`);
    await eventually(`${this.name} to stop`, () => !this.#isRunning, timeoutMs);
  }

  shutDown(): Promise<void> {
    return this.#stopWith("RTMIN+4");
  }

  /**
   * Shuts down, and boots again. The network namespace survives, so its rules and devices are removed. A power cut
   * kills every process, but cannot drop unsynced writes, because the kernel goes on.
   */
  async reboot({ isPowerCut = false } = {}): Promise<void> {
    await (isPowerCut ? this.#stopWith("KILL") : this.shutDown());
    const devices = "ip -o link | cut -d' ' -f2 | sed 's/[:@].*//' | grep -vx -e lo -e uplink0";
    const reset = `nft flush ruleset; for device in $(${devices}); do ip link del $device || true; done`;
    await must("nsenter", [`--net=/var/run/netns/${this.name}`, "sh", "-ec", reset]);
    await this.#boot();
  }

  async destroy(): Promise<void> {
    await this.#stopWith("KILL").catch(() => this.#container && process.kill(this.#container, "SIGKILL"));
    await capture("ip", ["netns", "del", this.name]);
    await eventually(`the cgroups of ${this.name} to be empty`, () => {
      for (const cgroup of this.#cgroups) removeCgroup(cgroup);
      return true;
    });
  }
}
