/** Simulates one or three servers for the randomized volume tests. */
import { sleep } from "../../../env/clock.ts";
import type { ContainerConfig } from "../../../node/container/runtime.ts";
import { type CommandOptions, type CommandResult, runWherry } from "../../command_line.ts";
import { readTree, writeTree } from "../../devices/file_trees.ts";
import { backupDirectory } from "../../devices/host_disk.ts";
import { startFirstServer, startThreeServers } from "../../fleet.ts";
import { SharedNetwork, SimulatedNode } from "../../node.ts";
import type { Simulation } from "../../simulation.ts";
import type {
  AppProcess,
  DestinationState,
  DumpState,
  Outage,
  SimulatedFaults,
  StoredCopy,
  VolumeTestCluster,
} from "./cluster.ts";
import type { Setup } from "./plan.ts";
import { namespace, stateFile } from "./shop.ts";

const image = "registry.example/db:1";
const nodeOptions = { images: [], registry: [image], flags: ["--disable", "proxy,dns,ingress,load-balancer"] };

export class SimCluster implements VolumeTestCluster, SimulatedFaults {
  readonly destination = backupDirectory;
  readonly container = { image };
  readonly dumpCommand = ["dump"];
  readonly observeEveryMs = 200;
  readonly simulated = this;
  readonly servers: readonly SimulatedNode[];
  readonly #sim: Simulation;
  readonly #backupShare: SimulatedNode["backups"];
  #dumpState: DumpState = "works";

  /** Starts the servers, and advances the virtual clock until they are up. */
  static async start(sim: Simulation, setup: Setup): Promise<SimCluster> {
    if (setup.servers === 3) return new SimCluster(sim, setup, await startThreeServers(sim, nodeOptions));
    return new SimCluster(sim, setup, [(await startFirstServer(sim, new SharedNetwork(sim), nodeOptions)).first]);
  }

  private constructor(sim: Simulation, setup: Setup, servers: readonly SimulatedNode[]) {
    this.#sim = sim;
    this.servers = servers;
    this.#backupShare = this.#node("n1").backups;
    const commandMs = sim.random.pick([20, 100, 500]);
    for (const node of servers) {
      Object.assign(node.restic, { installedVersion: setup.restic, commandMs });
      node.docker.programs.set("dump", (config) => {
        const output =
          this.#dumpState === "empty" ? undefined : node.files.text(hostPath(config, `/data/${stateFile}`));
        return ["sim", ...(output ? ["print", output] : []), "exit", this.#dumpState === "fails" ? "1" : "0"];
      });
    }
  }

  get nodes(): string[] {
    return this.servers.map(({ name }) => name);
  }

  nowMs(): number {
    return this.#sim.clock.now();
  }

  async sleep(ms: number): Promise<void> {
    await sleep(this.#sim.clock, ms);
  }

  wherry(argv: readonly string[], options: CommandOptions & { avoid?: string | undefined }): Promise<CommandResult> {
    const node = this.servers.find(({ isUp, name }) => isUp && name !== options.avoid) ?? this.#node("n1");
    return runWherry(this.#sim, node, argv, options);
  }

  async processes(): Promise<AppProcess[]> {
    return this.servers.flatMap((node) => processesOn(node));
  }

  async storedCopies(): Promise<StoredCopy[]> {
    return this.servers.flatMap(({ name, files }) =>
      [...files.files.keys()]
        .filter((path) => path.endsWith(`/${stateFile}`))
        .map((path) => ({ node: name, path, text: files.text(path) ?? "" })),
    );
  }

  async destinationFiles(): Promise<string[]> {
    const { disk } = this.#backupShare;
    const names = await disk.list(backupDirectory);
    for (const repository of names.filter((name) => name.startsWith("wherry-volumes-")))
      names.push(...(await disk.list(`${backupDirectory}/${repository}/snapshots`)).map((id) => `${repository}/${id}`));
    return names;
  }

  async setDumpState(state: DumpState): Promise<void> {
    this.#dumpState = state;
  }

  async setDestinationState(state: DestinationState): Promise<void> {
    const { disk } = this.#backupShare;
    this.#backupShare.state = state === "full" ? "mounted" : state;
    disk.capacityBytes = state === "full" ? disk.usedBytes() : Number.POSITIVE_INFINITY;
  }

  async takeDown(name: string, outage: Outage): Promise<void> {
    const node = this.#node(name);
    if (outage === "stop") await node.stop();
    else if (outage === "kill") node.kill();
    else powerOff(node);
    if (this.servers.length > 1) await this.#untilServing();
  }

  async bringUp(name: string): Promise<void> {
    const node = this.#node(name);
    await node.start();
    await Promise.race([node.server.ready, this.sleep(60_000)]);
    await this.#untilServing();
  }

  jumpClock(ms: number): void {
    this.#sim.clock.jumpWallClock(ms);
  }

  setUnreadableVolume(volume: string | undefined): void {
    for (const { restic } of this.servers)
      restic.hasUnreadableFile = (path) => volume !== undefined && path.includes(volume);
  }

  setNodeWithFullPool(name: string | undefined): void {
    for (const node of this.servers) node.pool.isFull = node.name === name;
  }

  snapshotPool(name: string): () => void {
    const { files, pool } = this.#node(name);
    const tree = readTree(files, pool.root);
    return () => {
      void files.removeTree(pool.root);
      writeTree(files, pool.root, tree);
    };
  }

  async backUpOtherCluster(manifest: string): Promise<void> {
    const node = new SimulatedNode(this.#sim, { ...nodeOptions, name: "n1", backups: this.#backupShare });
    node.docker.programs.set("dump", () => ["sim", "print", "staging", "exit", "0"]);
    await node.start();
    await runWherry(this.#sim, node, ["apply", "-f", "-"], { input: manifest });
    for (let tries = 0; processesOn(node).length === 0 && tries < 100; tries++) await this.sleep(500);
    for (const { config } of node.docker.containers.values())
      for (const { containerPath, hostPath } of config.mounts)
        if (/^\/(data|wal)$/.test(containerPath)) writeFile(node, `${hostPath}/${stateFile}`, "staging");
    await runWherry(this.#sim, node, ["backup", "now", "--to", backupDirectory]);
    powerOff(node);
  }

  #node(name: string): SimulatedNode {
    const node = this.servers.find((each) => each.name === name);
    if (node === undefined) throw new Error(`the simulated cluster has no node ${name}`);
    return node;
  }

  /** Waits until the API responds. This imitates a user who retries a command during a leader election. */
  async #untilServing(): Promise<void> {
    for (let tries = 0; tries < 60; tries++) {
      if ((await this.wherry(["get", "namespace", "default"], { killAfterMs: 5000 })).code === 0) return;
      await this.sleep(1000);
    }
  }
}

function powerOff(node: SimulatedNode): void {
  node.cutPower();
  node.docker.restart();
  node.guard.reboot();
}

/** Returns the host path for a path in the container, such as "/data/state". */
function hostPath({ mounts }: ContainerConfig, path: string): string {
  const mount = mounts.find(({ containerPath }) => path.startsWith(`${containerPath}/`));
  return `${mount?.hostPath}${path.slice(mount?.containerPath.length)}`;
}

function writeFile({ pool, files }: SimulatedNode, path: string, text: string): void {
  const [, volume, pathInVolume] = new RegExp(`^${pool.root}/volumes/([^/]+)/data/(.*)`).exec(path) ?? [];
  if (volume === undefined || pathInVolume === undefined) void files.writeFile(path, Buffer.from(text), 0o644);
  else pool.write(volume, pathInVolume, text, { sync: true });
}

function processesOn(node: SimulatedNode): AppProcess[] {
  const { docker, freezer, files, pool } = node;
  return [...docker.containers.values()]
    .filter(({ state, config }) => state === "running" && config.pod.namespace === namespace)
    .filter(({ id, config }) => !docker.frozenPods.has(config.pod.uid) && !freezer.isPaused(id))
    .map(({ id, config }) => ({
      id,
      node: node.name,
      read: async (paths) => paths.map((path) => files.text(hostPath(config, path))),
      async write(texts) {
        if (pool.isFull) return false;
        for (const [path, text] of Object.entries(texts)) writeFile(node, hostPath(config, path), text);
        return true;
      },
    }));
}
