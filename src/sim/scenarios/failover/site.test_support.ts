/** An app on three simulated servers, with a writer that checks every acknowledged write. */
import { expect } from "bun:test";
import { sleep } from "../../../env/clock.ts";
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { replicaRecordOf } from "../../../kinds/storage/replicated.ts";
import { runWherry } from "../../command_line.ts";
import { SimDockerVolumes, volumeDirectory } from "../../devices/docker_volumes.ts";
import { SimPodFiles } from "../../devices/host.ts";
import { startThreeServers } from "../../fleet.ts";
import { loadLazyModules } from "../../lazy_modules.test_support.ts";
import type { SimulatedNode } from "../../node.ts";
import { type Simulation, simulate } from "../../simulation.ts";

/** `./scripts/test.sh long` sets this. CI has time for only a part of the scenarios. */
export const runsAll = process.env.FAILOVER_TESTS === "all";

export const service = (fields: object = {}) => ({
  image: "nginx:1",
  restart: "always",
  expose: [3000],
  command: "sim sleep 500 listen 0.0.0.0:3000 200 sleep 86400000",
  ...fields,
});
export const withVolume = (name: string, fields: object = {}) => service({ volumes: [`${name}:/data`], ...fields });

export class Site {
  readonly sim: Simulation;
  readonly nodes: readonly [SimulatedNode, SimulatedNode, SimulatedNode];
  /** Set while a failover or a restore may set the data back. It must still not be empty. */
  mayLoseWrites = false;
  readonly #laptop = new SimPodFiles();
  readonly #acknowledged = new Map<string, number>();
  readonly #poweredOff = new Set<SimulatedNode>();
  readonly #leaving = new Set<SimulatedNode>();

  constructor(sim: Simulation, nodes: readonly SimulatedNode[]) {
    this.sim = sim;
    this.nodes = nodes as Site["nodes"];
  }

  /** The server through which the test acts. */
  get api(): SimulatedNode {
    return this.nodes.findLast((node) => !this.#poweredOff.has(node) && !this.#leaving.has(node)) ?? this.nodes[2];
  }

  async run(line: string, path = "/home/ada/shop") {
    const directory = { path, files: this.#laptop };
    const { code, stdout, stderr } = await runWherry(this.sim, this.api, line.split(" "), { directory });
    return { code, text: stdout + stderr };
  }

  async mustRun(line: string, path?: string): Promise<string> {
    const { code, text } = await this.run(line, path);
    expect(code, `${line}: ${text}`).toBe(0);
    return text;
  }

  writeCompose(services: object, volumes: object = {}, name = "shop"): Promise<void> {
    const file = Buffer.from(JSON.stringify({ name, services, volumes }));
    return this.#laptop.writeFile(`/home/ada/${name}/compose.yaml`, file, 0o644);
  }

  /** Runs `work` while new pods can go only to this node. */
  async only(node: SimulatedNode, work: () => Promise<unknown>): Promise<void> {
    const others = this.nodes.filter((other) => other !== node).map(({ name }) => name);
    await this.mustRun(`cordon ${others.join(" ")}`);
    await work();
    await this.mustRun(`uncordon ${others.join(" ")}`);
  }

  /** The containers that can write. */
  running(name?: string, namespace = "shop") {
    return this.nodes
      .filter((node) => !this.#poweredOff.has(node))
      .flatMap((node) =>
        [...node.docker.containers]
          .filter(([, { state, config }]) => state === "running" && !node.docker.frozenPods.has(config.pod.uid))
          .filter(([, { config }]) => config.pod.namespace === namespace && config.name === (name ?? config.name))
          .map(([id, { config }]) => {
            const isData = ({ containerPath }: { containerPath: string }) => containerPath === "/data";
            const named = config.namedVolumes?.find(isData)?.name;
            const directory = config.mounts.find(isData)?.hostPath ?? (named && volumeDirectory(named));
            return { id, node, name: config.name, directory };
          }),
      );
  }

  async volumes() {
    const { items } = await this.api.client.list(persistentVolumeKind);
    return items.filter(({ spec }) => spec.claimRef?.namespace === "shop");
  }

  async isArmed(): Promise<boolean> {
    return (await this.volumes()).map(replicaRecordOf).every((record) => record?.armed && record.state === "Protected");
  }

  sleep(ms: number): Promise<void> {
    return sleep(this.sim.clock, ms);
  }

  /** Returns the time that it took. */
  async until(description: string, condition: () => unknown, limitMs = 180_000): Promise<number> {
    const { clock } = this.sim;
    const startMs = clock.monotonicMs();
    for (; !(await condition()); await this.sleep(200))
      if (clock.monotonicMs() - startMs > limitMs) throw new Error(`timed out waiting for ${description}`);
    return clock.monotonicMs() - startMs;
  }

  countOf(name: string): number {
    return this.#acknowledged.get(name) ?? 0;
  }

  /** Waits until each of the services has passed the writer's check again. */
  untilWriting(...names: string[]): Promise<number> {
    const before = new Map(this.#acknowledged);
    const hasWritten = (name: string) => this.#acknowledged.get(name) !== before.get(name);
    return this.until(`writes of ${names}`, () => names.every(hasWritten));
  }

  powerOff(node: SimulatedNode): void {
    this.#poweredOff.add(node);
    node.cutPower();
    node.docker.restart();
    node.guard.reboot();
  }

  async shutDown(node: SimulatedNode): Promise<void> {
    this.#leaving.add(node);
    await node.shutDownHost();
    this.#poweredOff.add(node);
    this.#leaving.delete(node);
  }

  /** Starts these nodes, or all that are off. */
  async powerOn(...nodes: SimulatedNode[]): Promise<void> {
    const starting = nodes.length > 0 ? nodes : [...this.#poweredOff];
    await Promise.all(starting.map((node) => node.start()));
    for (const node of starting) this.#poweredOff.delete(node);
  }

  /** Counts up in each service's volume. Throws if a write is missing, or if a service runs twice. */
  async write(): Promise<void> {
    for (; !this.sim.signal.aborted; await this.sleep(100))
      for (const { node, name, directory } of this.running()) {
        if (directory === undefined) continue;
        expect(this.running(name), `the writers of ${name}`).toHaveLength(1);
        const count = Number(node.files.text(`${directory}/count`) ?? 0);
        const acknowledged = this.#acknowledged.get(name) ?? 0;
        if (this.mayLoseWrites) expect(count, `the data of ${name}`).toBeGreaterThan(0);
        else expect(count, `the data of ${name}`).toBe(acknowledged);
        void node.files.writeFile(`${directory}/count`, Buffer.from(`${count + 1}`), 0o644);
        this.#acknowledged.set(name, count + 1);
      }
  }
}

export async function onSite(work: (site: Site) => Promise<void>): Promise<void> {
  await loadLazyModules();
  await simulate(1, async (sim) => {
    const site = new Site(sim, await startThreeServers(sim, { flags: ["--disable", "dns"] }));
    await sim.clock.complete(Promise.race([work(site), site.write()]), 3_600_000, "the scenario");
  });
}

export async function deployImageWithVolume(site: Site): Promise<void> {
  for (const node of site.nodes) {
    node.dockerVolumes = new SimDockerVolumes(node.docker, node.files, () => "/data/");
    await node.stop();
    await node.start();
  }
  await site.writeCompose({ db: service() });
  await site.mustRun("deploy");
  await site.untilWriting("db");
}
