/**
 * An isolated host for a node: a network namespace with a dedicated Docker daemon (separate data root, exec root and
 * socket) that the test starts and stops. No traffic can leave the namespace.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { createWriteStream } from "node:fs";
import { mkdir, mkdtemp, readFile, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { dockerdCommand } from "../../../scripts/docker_releases.ts";
import { guardDirectory } from "../../../src/data/volumes/fencing/real/guard_process.ts";
import { markerDirectory } from "../../../src/node/docker/real/hidden_containers.ts";
import {
  type CommandOptions,
  type CommandResult,
  capture,
  eventually,
  must,
  noDiskEviction,
  nodeEnvironment,
} from "./command.ts";
import { killHost, processesInNamespace } from "./host_processes.ts";
import { executable, stockKubectl } from "./node_under_test.ts";

export interface NamespaceOptions {
  /** Default: 192.0.2.10. */
  readonly address?: string;
  /** Default: 192.0.2.1. */
  readonly gateway?: string;
  /** The network shared with other hosts. By default, the host is not connected to any other. */
  readonly network?: TestNetwork;
}

/** A virtual switch that connects test hosts: a bridge in a dedicated network namespace with no external route. */
export class TestNetwork {
  readonly name: string;

  /** Refers to a network that `create` makes, perhaps in another process. */
  constructor(name: string) {
    this.name = name;
  }

  static async create(name: string): Promise<TestNetwork> {
    await capture("ip", ["netns", "del", name]);
    await must("ip", ["netns", "add", name]);
    const network = new TestNetwork(name);
    await network.inside("ip", "link", "add", "wharf0", "type", "bridge");
    await network.inside("ip", "link", "set", "wharf0", "up");
    return network;
  }

  inside(...command: string[]): Promise<string> {
    return must("nsenter", [`--net=/var/run/netns/${this.name}`, ...command]);
  }

  /** Disconnects a host from the network, or reconnects it. */
  async setLink(host: string, state: "up" | "down"): Promise<void> {
    await this.inside("ip", "link", "set", host, state);
  }

  async destroy(): Promise<void> {
    await capture("ip", ["netns", "del", this.name]);
  }
}

export class DockerInNamespace {
  readonly name: string;
  readonly directory: string;
  #dockerd: ChildProcess | undefined;
  #node: ChildProcess | undefined;
  #nodeLog = "";
  /** The path of the kubectl executable. */
  #kubectl = "";

  readonly #options: NamespaceOptions;

  private constructor(name: string, directory: string, options: NamespaceOptions) {
    this.#options = options;
    this.name = name;
    this.directory = directory;
  }

  static async create(name: string, options: NamespaceOptions = {}): Promise<DockerInNamespace> {
    const directory = await mkdtemp(join(tmpdir(), `${name}-`));
    const host = new DockerInNamespace(name, directory, options);
    await host.#createNetwork();
    await mkdir(join(directory, "data"), { recursive: true });
    host.#kubectl = await stockKubectl();
    return host;
  }

  async #createNetwork(): Promise<void> {
    const { name } = this;
    const { address = "192.0.2.10", gateway = "192.0.2.1", network } = this.#options;
    await capture("ip", ["netns", "del", name]);
    await must("ip", ["netns", "add", name]);
    await this.inside("ip", "link", "set", "lo", "up");
    if (network === undefined) {
      // An uplink with nothing behind it. It gives the node an address and a default route.
      await this.inside("ip", "link", "add", "uplink0", "type", "veth", "peer", "name", "nowhere0");
      await this.inside("ip", "link", "set", "nowhere0", "up");
    } else {
      const peer = ["peer", "name", name, "netns", network.name];
      await this.inside("ip", "link", "add", "uplink0", "type", "veth", ...peer);
      await network.inside("ip", "link", "set", name, "master", "wharf0", "up");
    }
    await this.inside("ip", "address", "add", `${address}/24`, "dev", "uplink0");
    await this.inside("ip", "link", "set", "uplink0", "up");
    await this.inside("ip", "route", "add", "default", "via", gateway, "dev", "uplink0");
  }

  get socket(): string {
    return join(this.directory, "docker.sock");
  }

  /** Enters only the network namespace. `ip netns exec` would remount /sys, which hides the cgroups. */
  #enter(...command: string[]): string[] {
    return [`--net=/var/run/netns/${this.name}`, ...command];
  }

  inside(...command: string[]): Promise<string> {
    return must("nsenter", this.#enter(...command));
  }

  async startDocker(dockerd: readonly string[] = dockerdCommand()): Promise<void> {
    const log = createWriteStream(join(this.directory, "dockerd.log"), { flags: "a" });
    await once(log, "open");
    const directories = ["--data-root", join(this.directory, "docker"), "--exec-root", join(this.directory, "exec")];
    const files = ["--pidfile", join(this.directory, "docker.pid"), "--host", `unix://${this.socket}`];
    this.#dockerd = spawn("nsenter", this.#enter(...dockerd, ...directories, ...files), {
      stdio: ["ignore", log, log],
    });
    await eventually(
      `Docker in ${this.name}`,
      async () => {
        return (await capture("docker", ["-H", `unix://${this.socket}`, "version"])).code === 0;
      },
      180_000,
    );
  }

  async stopDocker(): Promise<void> {
    const dockerd = this.#dockerd;
    if (!dockerd || dockerd.exitCode !== null || dockerd.signalCode !== null) return;
    const exited = once(dockerd, "exit");
    dockerd.kill("SIGTERM");
    await exited;
  }

  /** Copies an image from the real host's Docker daemon. */
  async importImage(image: string): Promise<void> {
    const file = join(this.directory, "image.tar");
    await must("docker", ["save", "-o", file, image]);
    await must("docker", ["-H", `unix://${this.socket}`, "load", "-i", file]);
    await rm(file);
  }

  async startNode(
    options: {
      readonly withoutReady?: boolean;
      readonly timeoutMs?: number;
      readonly flags?: readonly string[];
      readonly program?: readonly string[];
      /** For a release that has no eviction flags. */
      readonly withoutEvictionFlags?: boolean;
    } = {},
  ): Promise<void> {
    const data = ["--data-dir", join(this.directory, "data"), "--docker-host", `unix://${this.socket}`];
    const flags = [
      "--node-name",
      this.name,
      ...data,
      ...(options.withoutEvictionFlags ? [] : noDiskEviction),
      ...(options.flags ?? []),
    ];
    const node = spawn("nsenter", this.#enter(...(options.program ?? [executable]), "up", ...flags), {
      env: nodeEnvironment(flags),
      stdio: ["ignore", "pipe", "pipe"],
    });
    this.#node = node;
    let ready = false;
    node.stdout.on("data", () => {
      ready = true;
    });
    node.stderr.on("data", (chunk: Buffer) => {
      this.#nodeLog += chunk.toString();
    });
    if (options.withoutReady) return;
    await eventually(
      "the ready line",
      () => {
        if (node.exitCode !== null)
          throw new Error(`wherry up exited with ${node.exitCode}: ${this.#nodeLog.slice(-2000)}`);
        return ready;
      },
      options.timeoutMs ?? 60_000,
    );
  }

  /** Runs a witness instead of a node, without waiting for it. */
  startWitness(flags: readonly string[], program = executable): void {
    const identity = ["--name", this.name, "--data-dir", join(this.directory, "data")];
    this.#node = spawn("nsenter", this.#enter(program, "witness", ...identity, ...flags), { stdio: "pipe" });
    this.#node.stderr?.on("data", (chunk: Buffer) => {
      this.#nodeLog += chunk.toString();
    });
  }

  /** The host's processes, except those in its pods' network namespaces. */
  processes(): number[] {
    return processesInNamespace(this.name);
  }

  /**
   * Kills every process and container without warning, and discards what a reboot would discard. Unlike a real power
   * cut, it loses no unsynced writes: test/vm/power_cut.ts covers those.
   */
  async cutPower(): Promise<void> {
    const containers = await must("docker", ["-H", `unix://${this.socket}`, "ps", "--quiet", "--no-trunc"]);
    await this.#options.network?.setLink(this.name, "down");
    await killHost(this.name, containers.split("\n").filter(Boolean));
    await this.#options.network?.inside("ip", "link", "del", this.name);
    await this.#unmountAll();
    const inMemory = ["exec", "docker.pid", "docker.sock"].map((name) => join(this.directory, name));
    const dataDir = join(this.directory, "data");
    for (const path of [...inMemory, guardDirectory(dataDir), markerDirectory(dataDir)])
      await rm(path, { recursive: true, force: true });
  }

  /** Starts the network and Docker after `cutPower`. */
  async powerOn(dockerd?: readonly string[]): Promise<void> {
    await this.#createNetwork();
    await this.startDocker(dockerd);
  }

  nodeLog(): string {
    return this.#nodeLog;
  }

  get isRunning(): boolean {
    return this.#node !== undefined && this.#node.exitCode === null && this.#node.signalCode === null;
  }

  /** The PID of the Wherry process, for signals such as SIGSTOP. */
  get pid(): number {
    const pid = this.#node?.pid;
    if (pid === undefined) throw new Error(`the node ${this.name} is not running`);
    return pid;
  }

  wherry(...args: string[]): Promise<CommandResult> {
    const env = { KUBECONFIG: join(this.directory, "data", "kubeconfig.yaml"), HOME: this.directory };
    return capture("nsenter", this.#enter(executable, ...args), { env });
  }

  /** Starts a kubectl command that runs until it is killed. */
  startKubectl(...args: string[]): ChildProcess {
    const env = { ...process.env, KUBECONFIG: join(this.directory, "data", "kubeconfig.yaml"), HOME: this.directory };
    return spawn("nsenter", this.#enter(this.#kubectl, ...args), { env, stdio: "ignore" });
  }

  kubectl(args: readonly string[], input?: string): Promise<CommandResult> {
    return this.client(this.#kubectl, args, input === undefined ? {} : { input });
  }

  /** Runs the API client at `path` with the administrator's kubeconfig. */
  client(path: string, args: readonly string[], options: CommandOptions = {}): Promise<CommandResult> {
    const env = { KUBECONFIG: join(this.directory, "data", "kubeconfig.yaml"), HOME: this.directory, ...options.env };
    return capture("nsenter", this.#enter(path, ...args), { ...options, env });
  }

  async stopNode(signal: "SIGTERM" | "SIGKILL"): Promise<void> {
    const node = this.#node;
    if (!node || node.exitCode !== null || node.signalCode !== null) return;
    const exited = once(node, "exit");
    node.kill(signal);
    await exited;
  }

  /** `stopOthers` stops what the test itself has started on this host, after Docker. */
  async destroy(stopOthers?: () => Promise<void> | undefined): Promise<void> {
    await this.stopNode("SIGTERM");
    const data = join(this.directory, "data");
    const uninstall = [executable, "uninstall", "--yes", "--data-dir", data, "--docker-host", `unix://${this.socket}`];
    await capture("nsenter", this.#enter(...uninstall), { timeoutMs: 600_000 });
    await this.stopDocker();
    await stopOthers?.();
    await capture("ip", ["netns", "del", this.name]);
    await this.#unmountAll();
    await rm(this.directory, { recursive: true, force: true });
  }

  /** Unmounts the deepest paths first. Some of Docker's mounts remain after the daemon exits. */
  async #unmountAll(): Promise<void> {
    const mounts = (await readFile("/proc/mounts", "utf8")).split("\n").map((line) => line.split(" ")[1] ?? "");
    for (const path of mounts.filter((mount) => mount.startsWith(`${this.directory}/`)).reverse())
      await capture("umount", ["--lazy", path]);
  }
}
