/**
 * An app with `--sync-writes` on three simulated servers, its visitors, and the invariants that they can observe. The
 * service `db` has a group of two volumes, and `web` has one volume.
 */
import { changeRecord } from "../../../data/volumes/replication/change_record.ts";
import { withStandby } from "../../../data/volumes/replication/plan.ts";
import { copiesOf } from "../../../data/volumes/replication/snapshot_names.ts";
import { sleep, withinTime } from "../../../env/clock.ts";
import { deploymentKind } from "../../../kinds/apps/deployment.ts";
import { namespaceKind } from "../../../kinds/core/namespace.ts";
import { nodeKind } from "../../../kinds/core/node.ts";
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../../kinds/core/persistent_volume_claim.ts";
import { serviceKind } from "../../../kinds/core/service.ts";
import {
  type ReplicaRecord,
  replicaRecordOf,
  replicatedDriver,
  syncWritesAnnotation,
} from "../../../kinds/storage/replicated.ts";
import { storageClassKind } from "../../../kinds/storage/storage_class.ts";
import { composeProjectLabel } from "../../../wherry_api/deploy/compose_label.ts";
import { startThreeServers } from "../../fleet.ts";
import type { SimulatedNode } from "../../node.ts";
import type { Simulation } from "../../simulation.ts";
import { throwViolation, Violation } from "../../violation.ts";

const namespace = "shop";
const claimsByService = { db: ["data", "wal"], web: ["uploads"] } as const;
export type ServiceName = keyof typeof claimsByService;
const serviceNames: readonly ServiceName[] = ["db", "web"];
type NodeIndex = 0 | 1 | 2;
/** The holder and the standby of each service's group. The first node is the leader at the start. */
export type Layout = Readonly<Record<ServiceName, readonly [NodeIndex, NodeIndex]>>;

export interface ShopOptions {
  readonly layout: Layout;
  readonly flags?: readonly string[];
  /** Default: true. */
  readonly syncsWrites?: boolean;
}

export interface Order {
  readonly number: number;
  /** Asks the node's proxy to send the response. */
  confirm(): Promise<boolean>;
}

export class Shop {
  readonly sim: Simulation;
  readonly nodes: readonly [SimulatedNode, SimulatedNode, SimulatedNode];
  readonly confirmed: number[] = [];
  /** While set, no order that was written may be lost, whether or not it was confirmed. */
  keepsStored = false;
  /** While set, the services also keep each order in memory until SIGTERM, and may not lose it. */
  keepsMemory = false;
  /** Set by a test that promotes an unprotected group. */
  mayLoseConfirmed = false;
  readonly #stored: number[] = [];
  readonly #volumeByClaim = new Map<string, string>();
  /** The orders that each container has only in memory. */
  readonly #memory = new Map<string, { orders: number[]; isFrozen: boolean }>();
  readonly #savedAtSigterm: Record<ServiceName, number[]> = { db: [], web: [] };
  #lastNumber = 0;
  #lastResponder: SimulatedNode | undefined;
  #violation: string | undefined;

  private constructor(sim: Simulation, nodes: readonly SimulatedNode[]) {
    this.sim = sim;
    this.nodes = nodes as Shop["nodes"];
  }

  /** Runs `work` once the app is protected, and throws the first violation. */
  static async run<T>(sim: Simulation, options: ShopOptions, work: (shop: Shop) => Promise<T>): Promise<T> {
    const shop = new Shop(sim, await startThreeServers(sim, { flags: ["--disable", "dns", ...(options.flags ?? [])] }));
    const scenario = async () => {
      await shop.#deploy(options);
      const result = await Promise.race([work(shop), shop.#checkForever()]);
      shop.checkData();
      return result;
    };
    return sim.clock.complete(scenario(), 7_200_000, "the scenario");
  }

  sleep(ms: number): Promise<void> {
    return sleep(this.sim.clock, ms);
  }

  /** Returns the time that it took. */
  async until(description: string, condition: () => unknown, limitMs = 180_000): Promise<number> {
    const startMs = this.sim.clock.monotonicMs();
    const elapsedMs = () => this.sim.clock.monotonicMs() - startMs;
    for (; !(await condition()); await this.sleep(250))
      if (elapsedMs() > limitMs)
        throw new Violation("liveness", `not ${description}: ${JSON.stringify(await this.records())}`);
    return elapsedMs();
  }

  volumesOf(service: ServiceName): string[] {
    return claimsByService[service].map((claim) => this.#volumeByClaim.get(claim) ?? "").sort();
  }

  /** Reads linearizably. The result is empty if no server answers. */
  async records(service?: ServiceName): Promise<ReplicaRecord[]> {
    const items = await this.#listVolumes();
    const names = (service === undefined ? serviceNames : [service]).flatMap((each) => this.volumesOf(each));
    return names.flatMap((name) => items.flatMap((one) => (one.metadata.name === name && replicaRecordOf(one)) || []));
  }

  untilRecords(description: string, condition: (record: ReplicaRecord) => unknown, limitMs?: number): Promise<number> {
    return this.until(description, async () => (await this.records()).filter(condition).length === 3, limitMs);
  }

  async untilProtected(syncsWrites = true, limitMs?: number): Promise<void> {
    const isProtected = ({ state, armed, inSync }: ReplicaRecord) =>
      state === "Protected" && armed && (inSync || !syncsWrites);
    await this.untilRecords("protected", isProtected, limitMs);
    await this.untilServing(limitMs);
  }

  untilServing(limitMs?: number): Promise<number> {
    return this.until("serving", () => serviceNames.every((service) => this.writerOf(service)), limitMs);
  }

  /** The service's container, if it runs and is not frozen. */
  writerOf(service: ServiceName) {
    const writers = this.nodes.flatMap((node) =>
      [...node.docker.containers.values()]
        .filter(({ state, config }) => state === "running" && config.name === service)
        .filter(({ config }) => !node.docker.frozenPods.has(config.pod.uid))
        .map((container) => ({ node, container })),
    );
    if (new Set(writers.map(({ node }) => node)).size > 1) this.#violation ??= `two-writers: ${service} runs twice`;
    return writers[0];
  }

  /** Writes an order to every volume, without a sync. Returns undefined if a service does not run. */
  async write({ proxy }: SimulatedNode): Promise<Order | undefined> {
    const forwardedAtMs = this.sim.clock.monotonicMs();
    const number = ++this.#lastNumber;
    for (const service of serviceNames) {
      const pausedOn = this.writerOf(service);
      await pausedOn?.node.freezer.untilUnpaused(pausedOn.container.id);
      const writer = this.writerOf(service);
      if (writer === undefined || writer.node.freezer.isPaused(writer.container.id)) return undefined;
      for (const volume of this.volumesOf(service)) append(writer.node, volume, "orders", [number]);
      if (this.keepsMemory) this.#remember(service, writer, number);
    }
    if (this.keepsStored) this.#stored.push(number);
    const confirm = async () => {
      const isConfirmed = await proxy.confirm(`${namespace}/web`, forwardedAtMs);
      if (isConfirmed && !this.keepsStored) this.confirmed.push(number);
      return isConfirmed;
    };
    return { number, confirm };
  }

  /** Returns how long the confirmation took, or undefined if there was none. */
  async order(node: SimulatedNode): Promise<number | undefined> {
    const startMs = this.sim.clock.monotonicMs();
    return (await (await this.write(node))?.confirm()) ? this.sim.clock.monotonicMs() - startMs : undefined;
  }

  /** Checks the data of every service that runs. */
  checkData(): void {
    for (const service of serviceNames) {
      const node = this.writerOf(service)?.node;
      for (const volume of this.volumesOf(service)) {
        if (node === undefined) continue;
        const { orders, saved } = node.pool.read(volume) ?? {};
        const where = `${service} on ${node.name}`;
        if (!this.mayLoseConfirmed) expectAll("confirmed-write-lost", where, this.confirmed, orders);
        expectAll("shutdown-lost-write", where, this.#stored, orders);
        expectAll("shutdown-lost-write", where, this.#savedAtSigterm[service], saved);
      }
    }
    if (this.#violation !== undefined) throwViolation(this.#violation);
  }

  powerOff(node: SimulatedNode): void {
    node.cutPower();
    node.docker.restart();
    node.guard.reboot();
  }

  /** Cuts the node's links to the others, by default to both. */
  cut(node: SimulatedNode, others = this.nodes.filter((other) => other !== node)): void {
    node.sharedNetwork.network.partition(
      [node.name],
      others.map(({ name }) => name),
    );
  }

  heal(): void {
    this.nodes[0].sharedNetwork.network.heal();
  }

  /** Marks the app, or turns the marks off as a deploy does. */
  async setSyncWrites(isOn: boolean): Promise<void> {
    const { client } = this.nodes[2];
    const patch = { metadata: { annotations: { [syncWritesAnnotation]: `${isOn}` } } };
    for (const name of serviceNames) await client.patch(deploymentKind, { namespace, name }, mergePatch, patch);
    await client.patch(serviceKind, { namespace, name: "web" }, mergePatch, patch);
  }

  async #listVolumes() {
    for (const node of new Set([this.#lastResponder, ...this.nodes])) {
      if (!node?.isUp) continue;
      const request = node.server.client.list(persistentVolumeKind).catch(() => undefined);
      const list = await withinTime(this.sim.clock, 1000, request);
      if (list === undefined) continue;
      this.#lastResponder = node;
      return list.items;
    }
    return [];
  }

  #remember(service: ServiceName, { node, container }: NonNullable<ReturnType<Shop["writerOf"]>>, number: number) {
    const key = `${node.name} ${container.id}`;
    const memory = this.#memory.get(key) ?? { orders: [], isFrozen: false };
    if (!this.#memory.has(key))
      void container.process?.exitCode.then((code) => {
        this.#memory.delete(key);
        if (code !== 143) {
          if (!memory.isFrozen) this.#violation ??= `shutdown-lost-write: ${service} got no SIGTERM on ${node.name}`;
          return;
        }
        for (const volume of this.volumesOf(service)) append(node, volume, "saved", memory.orders);
        this.#savedAtSigterm[service].push(...memory.orders);
      });
    this.#memory.set(key, memory);
    memory.orders.push(number);
  }

  async #checkForever(): Promise<never> {
    const checkInSync = async () => {
      for (; ; await this.sleep(700)) for (const service of serviceNames) await this.#checkInSync(service);
    };
    const checkData = async () => {
      for (; ; await this.sleep(200)) {
        for (const { name, docker } of this.nodes)
          for (const { id, config } of docker.containers.values()) {
            const memory = this.#memory.get(`${name} ${id}`);
            if (memory !== undefined) memory.isFrozen = docker.frozenPods.has(config.pod.uid);
          }
        this.checkData();
      }
    };
    await Promise.all([checkInSync(), checkData()]);
    throw new Error("the checks have ended");
  }

  async #checkInSync(service: ServiceName): Promise<void> {
    const confirmedBefore = [...this.confirmed];
    const records = await this.records(service);
    const standby = this.nodes.find(({ name }) => name === records[0]?.standby);
    if (standby === undefined || this.mayLoseConfirmed || !records.every(({ inSync }) => inSync)) return;
    const volumes = this.volumesOf(service);
    const copies = await Promise.all(volumes.map((volume) => copiesOf(standby.pool, volume)));
    const round = copies[0]?.findLast(({ name }) => copies.every((each) => each.some((copy) => copy.name === name)));
    for (const volume of volumes) {
      const orders = round && standby.pool.read(volume, round.name)?.orders;
      expectAll("in-sync-untrue", `the copy of ${service} on ${standby.name}`, confirmedBefore, orders);
    }
  }

  async #deploy({ layout, syncsWrites = true }: ShopOptions): Promise<void> {
    const { client } = this.nodes[2];
    const allowOnly = async (...allowed: readonly SimulatedNode[]) => {
      for (const node of this.nodes)
        await client.patch(nodeKind, node, mergePatch, { spec: { unschedulable: !allowed.includes(node) } });
    };
    await client.create(namespaceKind, { metadata: { name: namespace } });
    await client.create(storageClassKind, {
      metadata: { name: "shop" },
      provisioner: replicatedDriver,
      volumeBindingMode: "WaitForFirstConsumer",
      parameters: { failoverAfter: "30s" },
    });
    for (const name of serviceNames) {
      await allowOnly(this.nodes[layout[name][0]]);
      const labels = { [composeProjectLabel]: "shop", service: name };
      const claims = claimsByService[name];
      const spec = {
        storageClassName: "shop",
        accessModes: ["ReadWriteOnce"],
        resources: { requests: { storage: "1Gi" } },
      };
      for (const claim of claims)
        await client.create(persistentVolumeClaimKind, { metadata: { namespace, name: claim }, spec });
      const volumeMounts = claims.map((claim) => ({ name: claim, mountPath: `/${claim}` }));
      const pod = {
        terminationGracePeriodSeconds: 10,
        containers: [{ name, image: "nginx:1", volumeMounts }],
        volumes: claims.map((claimName) => ({ name: claimName, persistentVolumeClaim: { claimName } })),
      };
      await client.create(deploymentKind, {
        metadata: { namespace, name, labels },
        spec: { selector: { matchLabels: labels }, template: { metadata: { labels }, spec: pod } },
      });
      await client.create(serviceKind, {
        metadata: { namespace, name, labels },
        spec: { selector: labels, ports: [{ port: 80 }] },
      });
      await this.until(`running ${name}`, () => this.writerOf(name));
    }
    await allowOnly(...this.nodes);
    for (const { metadata, spec } of (await client.list(persistentVolumeKind)).items)
      this.#volumeByClaim.set(spec.claimRef?.name ?? "", metadata.name);
    const hasLayout = async (service: ServiceName) => {
      const standby = this.nodes[layout[service][1]].name;
      for (const volume of this.volumesOf(service))
        await changeRecord(client, volume, this.sim.clock.now(), (record) => withStandby(record, standby));
      await this.sleep(500);
      return (await this.records(service)).every((record) => record.standby === standby);
    };
    for (const service of serviceNames) await this.until("given its standby", () => hasLayout(service));
    if (syncsWrites) await this.setSyncWrites(true);
    await this.untilProtected(syncsWrites);
  }
}

const mergePatch = "application/merge-patch+json";

function append({ pool }: SimulatedNode, volume: string, file: string, numbers: readonly number[]): void {
  pool.write(volume, file, `${pool.read(volume)?.[file] ?? ""}${numbers.join()},`);
}

function expectAll(violation: string, where: string, numbers: readonly number[], text = ""): void {
  const found = new Set(text.split(",").map(Number));
  const missing = numbers.filter((number) => !found.has(number));
  if (missing.length > 0) throwViolation(`${violation}: ${where} lacks the orders ${missing.join(", ")}`);
}
