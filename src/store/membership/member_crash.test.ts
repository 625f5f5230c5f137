/**
 * Crash and corruption tests for the files that exist only in a multi-member cluster: the member list, the rejoin
 * marker and a snapshot received from a peer. See recovery/ for the other files.
 */
import { describe, expect, setDefaultTimeout, test } from "bun:test";
import type { StoreCluster, StoreMachine } from "../../sim/store_cluster.ts";
import { containsStore } from "../recovery/recovery.ts";
import { StoreError } from "../store.ts";
import { createCluster } from "./members.test_support.ts";
import { readMembersFile } from "./members_file.ts";

setDefaultTimeout(300_000);

const directory = "/store";
const bytes = (text: string) => new TextEncoder().encode(text);
const allKeys = { key: Uint8Array.of(0), end: Uint8Array.of(0) };

const put = ({ store }: StoreMachine, key: string, size = 400) =>
  store.txn({ compare: [], success: [{ type: "put", key: bytes(key), value: bytes("v".repeat(size)) }], failure: [] });

const keyCount = 50;

/** Makes `count` writes, cycling through the keys. */
async function fill(cluster: StoreCluster, writer: StoreMachine, count: number, size = 400): Promise<void> {
  for (let at = 0; at < count; at += 10)
    await cluster.wait(
      Promise.all(Array.from({ length: 10 }, (_, offset) => put(writer, `k${(at + offset) % keyCount}`, size))),
    );
}

const clusterOf = (count: number, seed: number, segmentBytes = 8192) =>
  createCluster(count, seed, { snapshotBytes: 5000, segmentBytes, compaction: "off" });

const roles = ({ store }: StoreMachine) => store.members().map(({ role }) => role);

/** Starts a member, and waits until it is a voter and has caught up. Returns false if its power is cut first. */
async function startAndCatchUp(
  cluster: StoreCluster,
  machine: StoreMachine,
  start: () => Promise<unknown>,
): Promise<boolean> {
  let done = false;
  let failure: unknown;
  const run = async () => {
    await start();
    await machine.store.ready;
    const { memberId } = machine.store.status();
    const ownMember = machine.store.members().find(({ id }) => id === memberId);
    if (ownMember?.role === "learner") await machine.store.memberPromote(memberId);
    await machine.store.range(allKeys);
    await Promise.all(Array.from({ length: 20 }, (_, at) => put(machine, `new${at}`)));
    done = true;
  };
  run().catch((error: unknown) => {
    if (machine.disk.isDown) return;
    failure = error;
    done = true;
  });
  await cluster.until(() => done || machine.disk.isDown);
  machine.disk.cutPowerAtOperation = undefined;
  if (failure !== undefined) throw failure;
  return !machine.disk.isDown;
}

/** Adds the machine to the cluster as a learner, and starts it with the new member ID. */
async function join(cluster: StoreCluster, machine: StoreMachine): Promise<void> {
  const { store } = cluster.leader();
  const { id: memberId } = await store.memberAdd({
    name: machine.name,
    publicKey: machine.identity.publicKeySha256,
    peerAddresses: [machine.peerAddress],
    clientUrls: [],
    role: "learner",
  });
  await machine.start({ clusterId: store.status().clusterId, memberId, members: store.members() });
}

/**
 * Restarts the machine. Like a real server, it uses its existing store if it has one, and otherwise joins the cluster
 * again.
 */
async function restart(cluster: StoreCluster, machine: StoreMachine): Promise<void> {
  if (machine.disk.isDown) machine.disk.restorePower();
  const hasStore = await containsStore(machine.disk, directory);
  const hasJoined = await startAndCatchUp(cluster, machine, () =>
    hasStore ? machine.start() : join(cluster, machine),
  );
  expect(hasJoined).toBe(true);
}

/**
 * Checks that there are three voters with the same complete state, and that the cluster survives the loss of one voter.
 */
async function checkHealthy(cluster: StoreCluster, machine: StoreMachine): Promise<void> {
  await cluster.until(() => cluster.machines.every((each) => roles(each).join() === "voter,voter,voter"));
  const { count, revision } = await cluster.wait(
    machine.store.range({ key: bytes("k"), end: bytes("l"), countOnly: true }),
  );
  expect(count).toBe(keyCount);
  await cluster.until(() => cluster.machines.every(({ store }) => store.status().revision >= revision));
  const hashes = await cluster.wait(Promise.all(cluster.machines.map(({ store }) => store.hashKv(revision))));
  expect(new Set(hashes.map(({ hash }) => hash)).size).toBe(1);
  expect(new Set(cluster.machines.map(({ store }) => store.status().clusterId)).size).toBe(1);
  const otherMachine = cluster.machines.find((each) => each !== machine);
  otherMachine?.cutPower();
  await cluster.wait(put(machine, "after"));
}

/**
 * Runs a scenario repeatedly, cutting the power at disk operation 1, then 2, and so on. `runScenario` must return true
 * if the scenario finished before it reached the power cut. That ends the loop. Returns the number of disk operations
 * in a complete run.
 */
async function cutPowerAtEveryOperation(runScenario: (cutAtOperation: number) => Promise<boolean>): Promise<number> {
  for (let cutAtOperation = 1; cutAtOperation < 1000; cutAtOperation++) {
    try {
      if (await runScenario(cutAtOperation)) return cutAtOperation - 1;
    } catch (error) {
      throw new Error(`cut at operation ${cutAtOperation}: ${error}`, { cause: error });
    }
  }
  throw new Error("The scenario did not finish within 1000 disk operations");
}

describe("A power cut at any disk operation", () => {
  test("does not prevent a new member from joining the cluster", async () => {
    let withoutStoreCount = 0;
    let withStoreCount = 0;
    const operationCount = await cutPowerAtEveryOperation(async (cutAtOperation) => {
      const cluster = await clusterOf(2, cutAtOperation);
      await fill(cluster, cluster.leader(), keyCount);
      const machine = await cluster.addMachine();
      machine.disk.cutPowerAtOperation = cutAtOperation;
      const completed = await startAndCatchUp(cluster, machine, () => join(cluster, machine));
      if (!completed) {
        machine.disk.restorePower();
        if (await containsStore(machine.disk, directory)) withStoreCount++;
        else withoutStoreCount++;
        await restart(cluster, machine);
      }
      await checkHealthy(cluster, machine);
      await cluster.close();
      return completed;
    });
    expect(operationCount).toBeGreaterThan(30);
    expect(withoutStoreCount).toBeGreaterThan(3);
    expect(withStoreCount).toBeGreaterThan(20);
  });

  test("does not prevent a member from installing a peer's snapshot", async () => {
    let partialSnapshotCount = 0;
    const operationCount = await cutPowerAtEveryOperation(async (cutAtOperation) => {
      const cluster = await clusterOf(3, cutAtOperation, 64 * 1024);
      await fill(cluster, cluster.leader(), keyCount, 6000);
      const [machine] = cluster.followers();
      if (machine === undefined) throw new Error("expected followers");
      await cluster.wait(machine.stop());
      await fill(cluster, cluster.leader(), 4 * keyCount, 6000);
      machine.disk.operationCount = 0;
      machine.disk.cutPowerAtOperation = cutAtOperation;
      const completed = await startAndCatchUp(cluster, machine, () => machine.start());
      if (!completed) {
        machine.disk.restorePower();
        if ((await machine.disk.list(directory)).some((name) => name.startsWith("incoming-"))) partialSnapshotCount++;
        await restart(cluster, machine);
      }
      await checkHealthy(cluster, machine);
      await cluster.close();
      return completed;
    });
    expect(operationCount).toBeGreaterThan(15);
    expect(partialSnapshotCount).toBeGreaterThan(1);
  });

  test("does not prevent a corrupt member from rejoining the same cluster", async () => {
    const operationCount = await cutPowerAtEveryOperation(async (cutAtOperation) => {
      const cluster = await clusterOf(3, cutAtOperation);
      await fill(cluster, cluster.leader(), keyCount);
      const [machine] = cluster.followers();
      if (machine === undefined) throw new Error("expected followers");
      await cluster.wait(machine.stop());
      await damageLog(machine);
      machine.disk.operationCount = 0;
      machine.disk.cutPowerAtOperation = cutAtOperation;
      const completed = await startAndCatchUp(cluster, machine, () => machine.start());
      if (!completed) expect(await startAndCatchUp(cluster, machine, () => machine.start())).toBe(true);
      await checkHealthy(cluster, machine);
      await cluster.close();
      return completed;
    });
    expect(operationCount).toBeGreaterThan(20);
  });
});

async function damageLog({ disk }: StoreMachine): Promise<void> {
  const names = (await disk.list(`${directory}/wal`)).sort();
  for (const name of names) for (const bit of [1, 2, 3]) disk.flipBit(`${directory}/wal/${name}`, 20, bit);
}

describe("Bit rot in members.json", () => {
  test("is usually detected and never makes the reader throw", async () => {
    const cluster = await clusterOf(3, 1);
    const [machine] = cluster.machines;
    if (machine === undefined) throw new Error("expected machines");
    const path = `${directory}/members.json`;
    const { length } = await machine.disk.readFile(path);
    let unreadable = 0;
    for (let bit = 0; bit < 8 * length; bit++) {
      machine.disk.flipBit(path, bit >> 3, bit & 7);
      if ((await readMembersFile(machine.disk, directory)) === undefined) unreadable++;
      machine.disk.flipBit(path, bit >> 3, bit & 7);
    }
    expect(unreadable).toBeGreaterThan(1000);
    await cluster.close();
  });

  test("never makes a member bootstrap a new cluster", async () => {
    let failedCount = 0;
    let waitingCount = 0;
    let rejoinedCount = 0;
    const path = `${directory}/members.json`;
    for (let offset = 0; ; offset += 23) {
      const cluster = await clusterOf(3, offset + 1);
      await fill(cluster, cluster.leader(), keyCount);
      const [machine] = cluster.followers();
      if (machine === undefined) throw new Error("expected followers");
      const { clusterId } = machine.store.status();
      await cluster.wait(machine.stop());
      if (offset >= (await machine.disk.readFile(path)).length) {
        await cluster.close();
        break;
      }
      machine.disk.flipBit(path, offset, offset % 8);
      expect(await startAndCatchUp(cluster, machine, () => machine.start())).toBe(true);
      await cluster.wait(machine.stop());
      // Corrupt the log as well, so that the member has to rely on members.json to rejoin. Flip the bit again, because
      // the previous start may have rewritten the file.
      machine.disk.flipBit(path, offset, offset % 8);
      await damageLog(machine);
      let startOutcome: unknown = "waiting";
      machine.start().then(
        () => {
          startOutcome = "rejoined";
        },
        (error: unknown) => {
          startOutcome = error;
        },
      );
      await cluster.clock.advance(5000);
      if (startOutcome === "rejoined") {
        rejoinedCount++;
        expect(machine.store.status().clusterId).toBe(clusterId);
        await cluster.wait(machine.store.ready);
        expect((await cluster.wait(machine.store.range(allKeys))).count).toBeGreaterThanOrEqual(keyCount);
      } else if (startOutcome === "waiting") waitingCount++;
      else {
        if (!(startOutcome instanceof StoreError)) throw startOutcome;
        expect(startOutcome.code).toBe("Corrupt");
        failedCount++;
      }
      await cluster.close();
    }
    expect([failedCount > 0, rejoinedCount > 0, waitingCount > 0]).toEqual([true, true, true]);
  });
});
