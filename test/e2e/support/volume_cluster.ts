/** Two servers and a witness on isolated hosts, for the shop test and the volume benchmark. */
import { join } from "node:path";
import Docker from "dockerode";
import type { VolumeSummary } from "../../../src/wherry_api/storage/data_api.ts";
import { type CommandOptions, eventually } from "./command.ts";
import { loadPostgresImage } from "./database_images.ts";
import { DockerInNamespace, TestNetwork } from "./docker_in_namespace.ts";
import { executable } from "./node_under_test.ts";

/** A timeout that is long enough for a heavily loaded host. */
export const slowMs = 240_000;

/** Polls only twice a second, because each attempt starts a process. */
export function until<T>(description: string, condition: () => Promise<T | undefined | false>): Promise<T> {
  let attempts = 0;
  const paced = async () => {
    if (attempts++ > 0) await Bun.sleep(500);
    return condition();
  };
  return eventually(description, paced, slowMs);
}

/** Runs a Wherry command on `host`, and resolves to its output if it succeeds. */
export async function wherry(host: DockerInNamespace, args: string | string[], options: CommandOptions = {}) {
  const argv = typeof args === "string" ? args.split(" ") : args;
  const { code, stdout, stderr } = await host.client(executable, argv, { timeoutMs: slowMs, ...options });
  if (code !== 0) throw new Error(`wherry ${argv.join(" ")} on ${host.name} exited with ${code}: ${stderr}${stdout}`);
  return stdout;
}

export async function apply(host: DockerInNamespace, items: readonly object[]): Promise<void> {
  await wherry(host, "apply -f -", { input: JSON.stringify({ apiVersion: "v1", kind: "List", items }) });
}

export async function volumeOf(host: DockerInNamespace, claim: string): Promise<VolumeSummary> {
  const { items }: { items: VolumeSummary[] } = JSON.parse(await wherry(host, "volume list -A -o json"));
  const row = items.find((item) => item.claim === claim);
  if (row === undefined) throw new Error(`no volume has the claim ${claim}`);
  return row;
}

export function untilProtected(host: DockerInNamespace, claim: string): Promise<VolumeSummary> {
  return until(`${claim} to be Protected`, async () => {
    const row = await volumeOf(host, claim);
    if (row.replication?.state === "Protected" && row.replication.reason === undefined) return row;
    throw new Error(JSON.stringify(row));
  });
}

/** Waits until the volume would fail over. */
export async function untilArmed(host: DockerInNamespace, claim: string): Promise<void> {
  const { name } = await untilProtected(host, claim);
  await until("a tolerated failure", async () => (await wherry(host, "member list")).includes("the loss of 1 more"));
  await until(`${claim} to be armed`, async () => /armed\\":true/.test(await wherry(host, `get pv ${name} -o json`)));
}

/** The test kernel has no watchdog. The tolerations are those of the high-availability guide. */
const serverFlags = [
  "--watchdog-device=none",
  "--default-not-ready-toleration-seconds=30",
  "--default-unreachable-toleration-seconds=30",
];

export class VolumeCluster {
  readonly network: TestNetwork;
  readonly #hosts = new Map<string, DockerInNamespace>();
  #lastAddress = 10;

  private constructor(network: TestNetwork) {
    this.network = network;
  }

  /** The name may have up to 11 characters, because it is a part of network interface names. */
  static async create(name: string): Promise<VolumeCluster> {
    const network = await TestNetwork.create(name);
    await network.inside("ip", "link", "set", "lo", "up");
    await network.inside("ip", "address", "add", "192.0.2.1/24", "dev", "wharf0");
    return new VolumeCluster(network);
  }

  get hosts(): DockerInNamespace[] {
    return [...this.#hosts.values()];
  }

  /** The first host has the address 192.0.2.11. */
  async addHost(suffix: string): Promise<DockerInNamespace> {
    const options = { address: `192.0.2.${++this.#lastAddress}`, network: this.network };
    const host = await DockerInNamespace.create(`${this.network.name}-${suffix}`, options);
    this.#hosts.set(host.name, host);
    return host;
  }

  /** A host with Docker and the image `postgres:test`. */
  async addDatabaseHost(suffix: string): Promise<DockerInNamespace> {
    const host = await this.addHost(suffix);
    await host.startDocker();
    await loadPostgresImage(new Docker({ socketPath: host.socket }));
    return host;
  }

  async startServer(host: DockerInNamespace, flags: readonly string[] = []): Promise<void> {
    await host.startNode({ flags: [...serverFlags, ...flags], timeoutMs: slowMs });
  }

  async join(first: DockerInNamespace, second: DockerInNamespace): Promise<void> {
    const flags = async (role: string) => {
      const token = await wherry(first, `token create --role ${role}`);
      return ["--server", "https://192.0.2.11:6443", "--token", token.trim()];
    };
    await this.startServer(second, await flags("server"));
    (await this.addHost("w")).startWitness(await flags("witness"));
  }

  async destroyHosts(): Promise<void> {
    // While there is a quorum, a server that stops can disarm its volumes.
    for (const host of this.hosts) await host.stopNode("SIGTERM");
    await Promise.all(this.hosts.map((host) => host.destroy()));
    this.#hosts.clear();
  }

  async destroy(): Promise<void> {
    await this.destroyHosts();
    await this.network.destroy();
  }
}

export const poolOf = (host: DockerInNamespace) => join(host.directory, "data", "pool");
