/**
 * Tests replication, drain and promotion of a replicated volume on three simulated servers.
 * - Holder: the node with the volume's primary data. The epoch increases whenever the holder changes.
 * - Standby: the node with the volume's copy. The state is Protected if that copy is current, and Behind if it lags.
 * - Kept copy: a snapshot that preserves a former holder's data after a failover.
 * - Ledger: a test workload that appends to the volume, and checks for lost data and concurrent writers.
 * - Guard: a helper process that freezes the pods of an isolated holder.
 * - Armed: automatic failover is enabled for the volume. This needs the guard.
 */
import { expect, setDefaultTimeout, spyOn, test } from "bun:test";
import { createNodeRpcClient } from "../../cluster/rpc/client.ts";
import { readReplicationLagMs } from "../../data/volumes/listing/replication_lag.ts";
import { changeRecord } from "../../data/volumes/replication/change_record.ts";
import { listCopies } from "../../data/volumes/replication/copy_list.ts";
import { deleteCopyOperation } from "../../data/volumes/replication/operations.ts";
import { preparePromotion, promote } from "../../data/volumes/replication/promote.ts";
import { switchOver } from "../../data/volumes/replication/switchover.ts";
import { sleep } from "../../env/clock.ts";
import { bodyChunks } from "../../env/http.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { mutableCopy } from "../../kinds/kind.ts";
import { parseStatusError } from "../../kinds/meta/read_status.ts";
import { estimateReplicationLagMs, type ReplicaRecord } from "../../kinds/storage/replicated.ts";
import { nodeOperationPath } from "../../wherry_api/storage/node_operations.ts";
import { startThreeServers } from "../fleet.ts";
import { simulationTimeoutMs } from "../limits.test_support.ts";
import type { SimulatedNode } from "../node.ts";
import { type Simulation, simulate } from "../simulation.ts";
import { FleetFaults } from "../workloads/fleet/faults.ts";
import { LedgerWorkload, ledgerNamespace } from "../workloads/fleet/ledger.ts";

setDefaultTimeout(simulationTimeoutMs);

const automaticFailover = { failoverAfter: "30s" };
const manualFailover = {};

/** Waits until the ledger's volume is replicated, and returns helpers for the scenario. */
async function createFixture(sim: Simulation, nodes: SimulatedNode[], ledger: LedgerWorkload, expectArmed: boolean) {
  const { clock } = sim;
  const record = () => ledger.record as ReplicaRecord;
  /** Waits for the condition, and returns the elapsed virtual time in milliseconds. */
  const until = async (description: string, condition: () => unknown, limitMs = 120_000) => {
    const startedMs = clock.monotonicMs();
    while (!(await condition())) {
      if (clock.monotonicMs() - startedMs > limitMs)
        throw new Error(`not ${description}: ${JSON.stringify(ledger.record)}`);
      await sleep(clock, 20);
    }
    return clock.monotonicMs() - startedMs;
  };
  await ledger.converge();
  await until("armed", () => record().armed === expectArmed);
  await sleep(clock, 12_000);
  const nodeNamed = (name: string | undefined) => nodes.find((node) => node.name === name) as SimulatedNode;
  const holder = nodeNamed(record().holder);
  const standby = nodeNamed(record().standby);
  const third = nodes.find((node) => node !== holder && node !== standby) as SimulatedNode;
  const token = new TextDecoder().decode(await third.disk.readFile("/var/lib/wherry/pki/admin.token")).trim();
  const nodeRpc = createNodeRpcClient(async ({ nodeName, operation, body, signal }) => {
    const headers = { authorization: `Bearer ${token}`, "content-type": "application/json" };
    const url = `https://${third.name}:6443${nodeOperationPath(nodeName, operation)}`;
    const init = { method: "POST", headers, body: JSON.stringify(body), signal };
    const response = await third.http.fetch(6443, new Request(url, init));
    if (!response.ok) throw parseStatusError(response.status, await response.text());
    return bodyChunks(response.body);
  }, clock);
  const cluster = { client: third.client, nodeRpc, clock };
  const volume = () => third.client.get(persistentVolumeKind, { name: ledger.volume });
  return {
    sim,
    nodes,
    ledger,
    record,
    until,
    holder,
    standby,
    third,
    cluster,
    volume,
    wait: (ms: number) => sleep(clock, ms),
    untilWritingOn: (node: SimulatedNode) => until(`writing on ${node.name}`, () => ledger.writers().includes(node)),
    setCordoned: (node: SimulatedNode, unschedulable: boolean) =>
      third.client.patch(nodeKind, { name: node.name }, "application/merge-patch+json", { spec: { unschedulable } }),
    evict: () => third.client.delete(podKind, { namespace: ledgerNamespace, name: "ledger-0" }),
    promote: async (choice: { to?: string; snapshot?: string } = {}) =>
      promote(cluster, await preparePromotion(cluster, await volume(), choice)),
  };
}

type Fixture = Awaited<ReturnType<typeof createFixture>>;

/** Runs `scenario` on three servers, with a ledger whose StorageClass has the given `parameters`. */
function runLedgerScenario(
  parameters: Record<string, string>,
  scenario: (fixture: Fixture) => Promise<void>,
  seed = 1,
  flags: string[] = [],
) {
  return simulate(seed, async (sim) => {
    const nodes = await startThreeServers(sim, { flags });
    const [first, second, last] = nodes as [SimulatedNode, SimulatedNode, SimulatedNode];
    // Cordon nodes so that the first node becomes the holder and the second the standby. The test observes the cluster
    // through the last node.
    const setCordoned = (node: SimulatedNode, unschedulable: boolean) =>
      first.client.patch(nodeKind, { name: node.name }, "application/merge-patch+json", { spec: { unschedulable } });
    const ledger = new LedgerWorkload(sim, nodes, last);
    const work = async () => {
      await Promise.all([setCordoned(second, true), setCordoned(last, true)]);
      await ledger.create(parameters);
      while (ledger.writers().length === 0) await sleep(sim.clock, 100);
      await setCordoned(second, false);
      await ledger.converge();
      await setCordoned(last, false);
      await scenario(await createFixture(sim, nodes, ledger, "failoverAfter" in parameters));
    };
    await sim.clock.complete(Promise.race([work(), ledger.run(sim.signal)]), 3_600_000, "the scenario");
  });
}

function powerOff(node: SimulatedNode): void {
  node.cutPower();
  node.docker.restart();
  node.guard.reboot();
}

/** Cuts the node's power right after the next call to this method of its storage pool. */
function powerOffAfter(
  node: SimulatedNode,
  method: "snapshot" | "receive" | "clone" | "writeEpoch" | "convertDataToSnapshot",
): void {
  const original = node.pool[method].bind(node.pool) as (...args: unknown[]) => Promise<never>;
  const spy = spyOn(node.pool, method).mockImplementation(async (...args: unknown[]) => {
    const result = await original(...args);
    spy.mockRestore();
    powerOff(node);
    return result;
  });
}

function isolate(node: SimulatedNode): void {
  const { network, nodes } = node.sharedNetwork;
  network.partition(
    [node.name],
    nodes.filter((other) => other !== node).map(({ name }) => name),
  );
}

test.each(["Succeeded", "Failed"])(
  "a pod that is terminating in phase %s when its node dies is replaced after the failover",
  (phase) =>
    runLedgerScenario(automaticFailover, async ({ holder, standby, third, evict, until, untilWritingOn }) => {
      powerOff(holder);
      await until("deleted", () =>
        evict().then(
          () => true,
          () => false,
        ),
      );
      const pod = await third.client.get(podKind, { namespace: ledgerNamespace, name: "ledger-0" });
      await third.client.updateStatus(podKind, { ...mutableCopy(pod), status: { phase } });
      await untilWritingOn(standby);
    }),
);

test("an idle volume causes no replication writes, and its copy's age is still known after the holder dies", () =>
  runLedgerScenario(manualFailover, async ({ ledger, holder, standby, wait, volume, cluster, record, until, sim }) => {
    ledger.isIdle = true;
    await wait(15_000);
    expect(standby.pool.read(ledger.volume, (await standby.pool.snapshots(ledger.volume))[0]?.name)).toEqual({
      ledger: ledger.text,
    });
    const { resourceVersion } = (await volume()).metadata;
    const methods = ["snapshot", "receive", "deleteSnapshot", "writeEpoch"] as const;
    const writes = [holder, standby].flatMap(({ pool }) => methods.map((method) => spyOn(pool, method)));
    await wait(90_000);
    for (const write of writes) expect(write).not.toHaveBeenCalled();
    expect((await volume()).metadata.resourceVersion).toBe(resourceVersion);
    powerOff(holder);
    await until("showing the time of the last copy", () => record().copiedAt);
    await wait(40_000);
    for (const ageMs of [
      estimateReplicationLagMs(record(), sim.clock.now()),
      await readReplicationLagMs(cluster, await volume()),
    ])
      expect(ageMs).toBeWithin(40_000, 62_000);
    expect(record()).toMatchObject({ epoch: 1, state: "Protected" });
  }));

test("a drain and a move lose no data and leave no stale copy", () =>
  runLedgerScenario(
    automaticFailover,
    async ({ ledger, holder, standby, third, setCordoned, evict, untilWritingOn, cluster, until, wait, record }) => {
      await setCordoned(holder, true);
      await wait(5000);
      expect(record().epoch).toBe(1);
      await evict();
      expect(await untilWritingOn(standby)).toBeLessThan(5000);
      await setCordoned(holder, false);
      await ledger.converge();
      await switchOver(cluster, ledger.volume, third.name);
      await ledger.converge();
      await until("cleaned up", async () => (await holder.pool.volumes()).length === 0);
      expect(ledger.losses).toEqual([]);
      expect((await listCopies(cluster, undefined)).copies).toMatchObject([
        { node: standby.name, kind: "copy" },
        { node: third.name, kind: "data", epoch: 3 },
      ]);
    },
  ));

for (const [fault, inject] of Object.entries({ "loses power": powerOff, "is isolated": isolate }))
  test(`if the holder ${fault}, the standby takes over within 45 s and the holder's data is kept`, () =>
    runLedgerScenario(automaticFailover, async ({ ledger, holder, standby, untilWritingOn, wait, cluster }) => {
      inject(holder);
      expect(await untilWritingOn(standby)).toBeWithin(30_000, 45_000);
      await wait(2000);
      // An isolated holder loses more writes than one that loses power, because it keeps writing until its lease
      // expires.
      expect(ledger.losses[0]?.lostMs).toBeLessThanOrEqual(inject === isolate ? 26_000 : 11_000);
      holder.sharedNetwork.network.heal();
      if (!holder.isRunning) await holder.start();
      await ledger.converge();
      const { copies } = await listCopies(cluster, ledger.volume);
      expect(copies.filter(({ kind }) => kind === "kept")).toMatchObject([{ node: holder.name }]);
    }));

test("a user can promote the standby, switch back to the former holder's kept copy, and then delete that copy", () =>
  runLedgerScenario(manualFailover, async ({ ledger, holder, standby, promote, untilWritingOn, wait, cluster }) => {
    ledger.isManualPromotion = true;
    expect(await promote().catch((error) => error.message)).toContain("wherry volume move");
    const textBefore = ledger.text;
    powerOff(holder);
    await wait(70_000);
    expect(ledger.writers()).toEqual([]);
    await promote();
    await untilWritingOn(standby);
    await holder.start();
    await ledger.converge();
    const keptCopies = async () =>
      (await listCopies(cluster, ledger.volume)).copies.filter(({ kind }) => kind === "kept");
    const snapshot = (await keptCopies())[0]?.snapshot ?? "";
    await promote({ to: holder.name, snapshot });
    await ledger.converge();
    expect(holder.pool.read(ledger.volume)?.ledger).toStartWith(textBefore);
    await cluster.nodeRpc.call(holder.name, deleteCopyOperation, { volume: ledger.volume, snapshot });
    expect((await keptCopies()).map(({ node }) => node)).toContain(standby.name);
    expect((await keptCopies()).map(({ node }) => node)).not.toContain(holder.name);
  }));

test("a volume that cannot be copied becomes Behind and does not fail over", () =>
  runLedgerScenario(automaticFailover, async ({ ledger, holder, standby, until, record, wait }) => {
    const expectBehind = async (reason: string) => {
      await until("Behind", () => record().state === "Behind");
      expect(record().reason).toContain(reason);
      expect(record().copiedAt).toBeDefined();
      expect(await standby.pool.snapshots(ledger.volume)).toHaveLength(1);
    };
    standby.pool.isFull = true;
    await expectBehind("is full");
    standby.pool.isFull = false;
    await ledger.converge();
    const send = spyOn(holder.pool, "send").mockImplementation(async function* () {
      yield new TextEncoder().encode('{"id":');
      throw new Error("the stream was cut");
    });
    await expectBehind("the stream was cut");
    send.mockRestore();
    await ledger.converge();
    holder.pool.nestedSubvolumesByVolume.set(ledger.volume, ["inner"]);
    await until("Behind", () => record().reason?.includes('"inner"'));
    powerOff(holder);
    await wait(60_000);
    expect(record()).toMatchObject({ state: "Behind", epoch: 1 });
  }));

test("if the volume's record is reverted to a former holder, no pod starts until a user chooses a copy", () =>
  runLedgerScenario(
    manualFailover,
    async ({ ledger, holder, standby, cluster, record, until, evict, wait, promote, untilWritingOn, sim }) => {
      const oldRecord = record();
      await switchOver(cluster, ledger.volume, standby.name);
      await ledger.converge();
      await changeRecord(cluster.client, ledger.volume, sim.clock.now(), () => oldRecord);
      await until("in conflict", () => record().state === "Conflict");
      await evict();
      await wait(20_000);
      expect(ledger.writers()).toEqual([]);
      expect(await promote().catch((error) => error.message)).toContain("choose one with --to");
      expect(holder.pool.read(ledger.volume)).toBeUndefined();
      await promote({ to: standby.name });
      await untilWritingOn(standby);
      await ledger.converge();
      expect([record().epoch, ledger.losses]).toEqual([3, []]);
    },
  ));

test("after a slow switchover, the pod is scheduled without a backoff", () =>
  runLedgerScenario(manualFailover, async ({ holder, standby, third, setCordoned, evict, record, until, wait }) => {
    const clone = standby.pool.clone.bind(standby.pool);
    spyOn(standby.pool, "clone").mockImplementation(async (...args) => {
      await wait(1500);
      return clone(...args);
    });
    await setCordoned(holder, true);
    await evict();
    await until("taken over", () => record().holder === standby.name && record().state !== "Promoting");
    const pod = () => third.client.get(podKind, { namespace: ledgerNamespace, name: "ledger-0" });
    expect(await until("scheduled", async () => (await pod()).spec.nodeName === standby.name)).toBeLessThan(300);
  }));

test("a power cut of either node at each step of a drain loses nothing", () =>
  runLedgerScenario(manualFailover, async ({ ledger, nodes, setCordoned, evict, record, until, wait }) => {
    const nodeNamed = (name: string | undefined) => nodes.find((node) => node.name === name) as SimulatedNode;
    const steps = [
      ["holder", "snapshot"],
      ["standby", "receive"],
      ["standby", "clone"],
      ["standby", "writeEpoch"],
      ["holder", "convertDataToSnapshot"],
    ] as const;
    for (const [role, method] of steps) {
      const { epoch } = record();
      const drained = nodeNamed(record().holder);
      const victim = nodeNamed(record()[role]);
      powerOffAfter(victim, method);
      await wait(1000);
      await setCordoned(drained, true);
      await evict();
      await until(`powered off after ${method}`, () => !victim.isRunning);
      await wait(3000);
      await victim.start();
      await until("moved", () => record().epoch > epoch && record().state === "Protected");
      await setCordoned(drained, false);
      await ledger.converge();
    }
    expect(ledger.losses).toEqual([]);
  }));

test("a power cut at any step of a failover loses no more data than the failover itself", () =>
  runLedgerScenario(automaticFailover, async ({ ledger, holder, standby, until, untilWritingOn, wait, cluster }) => {
    const runUntilPowerCutAfter = async (
      node: SimulatedNode,
      method: "clone" | "writeEpoch" | "convertDataToSnapshot",
    ) => {
      powerOffAfter(node, method);
      // Ignore a failed start, because the power may be cut before the node is ready.
      if (!node.isRunning) void node.start().catch(() => undefined);
      await until("running", () => node.isRunning);
      await until(`powered off after ${method}`, () => !node.isRunning);
      await wait(3000);
    };
    powerOff(holder);
    for (const method of ["clone", "writeEpoch"] as const) await runUntilPowerCutAfter(standby, method);
    await standby.start();
    await untilWritingOn(standby);
    for (const method of ["convertDataToSnapshot", "writeEpoch"] as const) await runUntilPowerCutAfter(holder, method);
    await holder.start();
    await ledger.converge();
    expect(ledger.losses).toHaveLength(1);
    expect(ledger.losses[0]?.lostMs).toBeLessThanOrEqual(11_000);
    const { copies } = await listCopies(cluster, ledger.volume);
    expect(copies.filter(({ kind }) => kind === "kept")).toMatchObject([{ node: holder.name }]);
  }));

test("a standby that was down when the volume was deleted moves its copy to the trash, where the copy expires", () =>
  runLedgerScenario(
    manualFailover,
    async ({ ledger, standby, third, until, holder, wait }) => {
      standby.kill();
      await wait(10_000);
      await third.client.delete(namespaceKind, { name: ledgerNamespace });
      await until("in the trash", async () => (await holder.pool.volumes()).length === 0);
      await standby.start();
      await until("moved", async () => (await standby.pool.volumes()).length === 0);
      const listTrash = () => standby.files.list(`${standby.pool.root}/.trash`);
      expect(await listTrash()).toEqual([expect.stringContaining(ledger.volume)]);
      await until("removed", async () => (await listTrash()).length === 0, 600_000);
    },
    1,
    ["--trash-retention", "2m"],
  ));

test("the ledger survives random faults and moves", () =>
  runLedgerScenario(
    automaticFailover,
    async ({ sim, nodes, ledger, cluster, wait }) => {
      const faults = new FleetFaults(sim, nodes);
      void faults.supervise(sim.signal);
      const untilMs = sim.clock.monotonicMs() + 4 * 60_000;
      const random = sim.random.fork();
      const move = async () => {
        while (sim.clock.monotonicMs() < untilMs) {
          await wait(random.between(10_000, 60_000));
          const to = `n${1 + random.below(3)}`;
          await switchOver(cluster, ledger.volume, to, { timeoutMs: 60_000 }).catch(() => undefined);
        }
      };
      await Promise.all([faults.run(untilMs), move()]);
      await ledger.converge();
      expect(ledger.record?.epoch).toBeGreaterThan(1);
    },
    2,
  ));

test("the ledger detects two injected bugs: pods that are not frozen, and a former holder that discards its data", async () => {
  const runWithoutFreeze = runLedgerScenario(automaticFailover, async ({ holder, standby, untilWritingOn, wait }) => {
    spyOn(holder.docker.frozenPods, "has").mockReturnValue(false);
    isolate(holder);
    await untilWritingOn(standby);
    await wait(2000);
  });
  expect(await runWithoutFreeze.catch((error) => error.cause.message)).toContain("two writers");
  const runThatDiscardsData = runLedgerScenario(
    automaticFailover,
    async ({ holder, standby, untilWritingOn, ledger }) => {
      spyOn(holder.pool, "convertDataToSnapshot").mockImplementation((volume) =>
        holder.files.removeTree(holder.pool.dataPath(volume)),
      );
      powerOff(holder);
      await untilWritingOn(standby);
      await holder.start();
      await ledger.converge();
    },
  );
  expect(await runThatDiscardsData.catch((error) => error.cause.message)).toContain("destroyed entries");
});
