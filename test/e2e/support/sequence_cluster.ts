/** Real servers with btrfs, restic and Docker, for the generated sequences of src/sim/workloads/volumes. */
import { mkdir, mkdtemp, readdir, readFile, rename, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { generateIdentity, identityToRecipient } from "age-encryption";
import Docker from "dockerode";
import type { CommandOptions, CommandResult } from "../../../src/sim/command_line.ts";
import type {
  AppProcess,
  DestinationState,
  DumpState,
  Outage,
  StoredCopy,
  VolumeTestCluster,
} from "../../../src/sim/workloads/volumes/cluster.ts";
import { stateFile } from "../../../src/sim/workloads/volumes/shop.ts";
import { capture } from "./command.ts";
import type { DockerInNamespace } from "./docker_in_namespace.ts";
import { executable } from "./node_under_test.ts";
import { until, VolumeCluster, wherry } from "./volume_cluster.ts";

const image = "busybox:1.36";
/** A frozen container does not respond. */
const execTimeoutMs = 10_000;

export class RealCluster implements VolumeTestCluster {
  readonly container = { image, command: ["sh", "-c", "trap exit TERM; sleep 86400 & wait"] };
  readonly dumpCommand = [
    "sh",
    "-c",
    `case $(cat /tmp/dump) in fails) exit 1;; empty) ;; *) cat /data/${stateFile};; esac`,
  ];
  readonly observeEveryMs = undefined;
  readonly destination: string;
  readonly #cluster: VolumeCluster;
  readonly #directory: string;
  #recipient = "";
  #dump: DumpState = "works";
  #isMounted = true;
  /** The volume copies of each powered-off host. They are cached, because that host's pool is not mounted. */
  readonly #offline = new Map<DockerInNamespace, StoredCopy[]>();

  private constructor(cluster: VolumeCluster, directory: string) {
    this.#cluster = cluster;
    this.#directory = directory;
    this.destination = join(directory, "backups");
  }

  static async create(name: string): Promise<RealCluster> {
    return new RealCluster(await VolumeCluster.create(name), await mkdtemp(join(tmpdir(), `${name}-backups-`)));
  }

  async start(servers: number): Promise<void> {
    // A passphrase would cost each command a second.
    const identity = await generateIdentity();
    this.#recipient = await identityToRecipient(identity);
    await writeFile(join(this.#directory, "identity"), identity);
    await mkdir(this.destination);
    for (let number = 1; number <= servers; number++) {
      const [first] = this.#cluster.hosts;
      const host = await this.#cluster.addHost(String(number));
      await host.startDocker();
      await host.importImage(image);
      const token = first && (await wherry(first, "token create --role server")).trim();
      await this.#cluster.startServer(host, token ? ["--server", "https://192.0.2.11:6443", "--token", token] : []);
    }
    const isTolerant = async () => (await this.wherry(["member", "list"], {})).stdout.includes("the loss of 1 more");
    if (servers > 1) await until("a tolerated failure", isTolerant);
  }

  async destroy(): Promise<void> {
    await this.#cluster.destroy();
    await rm(this.#directory, { recursive: true, force: true });
  }

  get nodes(): string[] {
    return this.#cluster.hosts.map(({ name }) => name);
  }

  nowMs(): number {
    return Date.now();
  }

  sleep(ms: number): Promise<void> {
    return Bun.sleep(ms);
  }

  async wherry(argv: readonly string[], options: CommandOptions & { avoid?: string | undefined }) {
    const { input = "", killAfterMs: timeoutMs = 60_000, avoid } = options;
    const host = this.#cluster.hosts.find(({ isRunning, name }) => isRunning && name !== avoid);
    const killed: CommandResult = { code: 137, stdout: "", stderr: "" };
    const result = await host
      ?.client(executable, [...argv, ...this.#keyFlags(argv)], { input, timeoutMs })
      .catch(String);
    return typeof result === "object" ? { ...result, code: result.code ?? killed.code } : killed;
  }

  async processes(): Promise<AppProcess[]> {
    const found: AppProcess[] = [];
    for (const host of this.#cluster.hosts.filter((each) => !this.#offline.has(each)))
      for (const { Id: id, State, Mounts } of await new Docker({ socketPath: host.socket }).listContainers()) {
        if (State !== "running" || !Mounts.some(({ Destination }) => Destination === "/data")) continue;
        const run = async (script: string) => {
          const exec = ["-H", `unix://${host.socket}`, "exec", id, "sh", "-c", script];
          const result = await capture("docker", exec, { timeoutMs: execTimeoutMs }).catch(() => undefined);
          return result?.code === 0 ? result.stdout : undefined;
        };
        if ((await run(`echo ${this.#dump} >/tmp/dump`)) !== undefined) found.push(processOf(id, host.name, run));
      }
    return found;
  }

  async storedCopies(): Promise<StoredCopy[]> {
    const lists = this.#cluster.hosts.map((host) => this.#offline.get(host) ?? copiesOn(host));
    return (await Promise.all(lists)).flat();
  }

  async destinationFiles(): Promise<string[]> {
    const files = await readdir(this.#isMounted ? this.destination : `${this.destination}.away`, { recursive: true });
    return files.filter((path) => !path.includes("/") || path.includes("/snapshots/"));
  }

  async setDumpState(state: DumpState): Promise<void> {
    this.#dump = state;
    await this.processes();
  }

  async setDestinationState(state: DestinationState): Promise<void> {
    const movedPath = `${this.destination}.away`;
    if (this.#isMounted) await rename(this.destination, movedPath);
    await rm(this.destination, { recursive: true, force: true });
    this.#isMounted = state === "mounted";
    if (this.#isMounted) await rename(movedPath, this.destination);
    if (state === "unmounted") await mkdir(this.destination);
  }

  async takeDown(name: string, outage: Outage): Promise<void> {
    const host = this.#host(name);
    await host.stopNode(outage === "stop" ? "SIGTERM" : "SIGKILL");
    if (outage === "power") {
      this.#offline.set(host, await copiesOn(host));
      await host.cutPower();
    }
    if (this.nodes.length > 1) await this.#untilServing();
  }

  async bringUp(name: string): Promise<void> {
    const host = this.#host(name);
    if (this.#offline.has(host)) await host.powerOn();
    await this.#cluster.startServer(host);
    await this.#untilServing();
    // The node mounts its pool when it is first needed.
    await this.wherry(["volume", "copies"], {});
    this.#offline.delete(host);
  }

  #host(name: string): DockerInNamespace {
    const host = this.#cluster.hosts.find((each) => each.name === name);
    if (host === undefined) throw new Error(`the cluster has no host ${name}`);
    return host;
  }

  async #untilServing(): Promise<void> {
    await until("the API", async () => (await this.wherry(["get", "namespace", "default"], {})).code === 0);
  }

  #keyFlags([command, subcommand, third]: readonly string[]): string[] {
    if (command === "restore" || subcommand === "verify") return ["--identity", join(this.#directory, "identity")];
    return command === "backup" && third !== "--off" ? ["--recipient", this.#recipient] : [];
  }
}

function processOf(id: string, node: string, run: (script: string) => Promise<string | undefined>): AppProcess {
  return {
    id,
    node,
    async read(paths) {
      const output = await run(paths.map((path) => `echo "$(cat ${path} 2>/dev/null)"`).join("; "));
      return output?.split("\n", paths.length).map((line) => line || undefined);
    },
    async write(files) {
      const directories = Object.keys(files).map((path) => path.slice(0, path.lastIndexOf("/")));
      // Only shell builtins run between the writes, so that no snapshot is likely to fall between them.
      const writes = Object.entries(files).map(([path, text]) => `echo '${text}' >${path}`);
      return (await run([`mkdir -p ${directories.join(" ")}`, ...writes].join(" && "))) !== undefined;
    },
  };
}

async function copiesOn({ name: node, directory }: DockerInNamespace): Promise<StoredCopy[]> {
  const roots = ["storage", "pool"].map((name) => join(directory, "data", name));
  const { stdout } = await capture("find", [...roots, "-type", "f", "-name", stateFile]);
  const paths = stdout.split("\n").filter((path) => path !== "");
  const copies = await Promise.all(
    paths.map(async (path) => ({ node, path, text: await readFile(path, "utf8").catch(() => undefined) })),
  );
  // A snapshot may have been replaced by a newer one during the search.
  return copies.flatMap(({ text, ...copy }) => (text === undefined ? [] : [{ ...copy, text }]));
}
