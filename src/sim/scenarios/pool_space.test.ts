/**
 * Tests that replicas are deleted to free space for a node's own volumes, on three simulated servers. The holder is the
 * node with a volume's primary copy, and the standby is the node with its replica. A pool is the file system in which a
 * node stores these volumes.
 */
import { expect, setDefaultTimeout, test } from "bun:test";
import { sleep } from "../../env/clock.ts";
import { eventKind } from "../../kinds/core/event.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { startThreeServers } from "../fleet.ts";
import { simulationTimeoutMs } from "../limits.test_support.ts";
import type { SimulatedNode } from "../node.ts";
import { simulate } from "../simulation.ts";
import { LedgerWorkload } from "../workloads/fleet/ledger.ts";

setDefaultTimeout(simulationTimeoutMs);

interface Fixture {
  readonly holder: SimulatedNode;
  readonly standby: SimulatedNode;
  /** A test workload that writes to the replicated volume. */
  readonly ledger: LedgerWorkload;
  until(description: string, condition: () => unknown): Promise<void>;
  wait(ms: number): Promise<void>;
  /** Waits for an event with this reason. */
  waitForEvent(reason: string): Promise<void>;
}

/**
 * Runs a scenario in which the volume has a 60 kB file, the standby's pool has a capacity of 100 kB, and no other node
 * can become the standby.
 */
function run(scenario: (fixture: Fixture) => Promise<void>) {
  return simulate(1, async (sim) => {
    const nodes = await startThreeServers(sim, {});
    const [holder, standby, thirdNode] = nodes as [SimulatedNode, SimulatedNode, SimulatedNode];
    const cordon = ({ name }: SimulatedNode, unschedulable: boolean) =>
      thirdNode.client.patch(nodeKind, { name }, "application/merge-patch+json", { spec: { unschedulable } });
    const ledger = new LedgerWorkload(sim, nodes, thirdNode);
    const wait = (ms: number) => sleep(sim.clock, ms);
    const until = async (description: string, condition: () => unknown) => {
      for (let tries = 0; !(await condition()); tries++) {
        if (tries > 800) throw new Error(`not ${description}: ${JSON.stringify(ledger.record)}`);
        await wait(250);
      }
    };
    const waitForEvent = (reason: string) =>
      until(reason, async () =>
        (await thirdNode.client.list(eventKind)).items.some((event) => event.reason === reason),
      );
    const work = async () => {
      await Promise.all([cordon(standby, true), cordon(thirdNode, true)]);
      await ledger.create({});
      await until("running", () => ledger.writers().length > 0);
      holder.pool.write(ledger.volume, "large", "a".repeat(60_000), { sync: true });
      await cordon(standby, false);
      await ledger.converge();
      await until("copied", async () =>
        (await standby.pool.snapshots(ledger.volume)).some(({ name }) => standby.pool.read(ledger.volume, name)?.large),
      );
      standby.pool.capacityBytes = 100_000;
      await scenario({ holder, standby, ledger, until, wait, waitForEvent });
    };
    await sim.clock.complete(Promise.race([work(), ledger.run(sim.signal)]), 3_600_000, "the scenario");
  });
}

test("a standby deletes its replica to make room for its own volume", () =>
  run(async ({ standby, ledger, until, wait }) => {
    await standby.pool.create("own", 50_000);
    await until("deleted", async () => (await standby.pool.snapshots(ledger.volume)).length === 0);
    standby.pool.write("own", "file", "b".repeat(50_000));
    await wait(15_000);
    expect(ledger.record?.state).not.toBe("Protected");
    expect(ledger.record?.reason).toContain("not enough space");
    await standby.pool.remove("own");
    await until("protected", () => ledger.record?.state === "Protected");
  }));

test("a standby keeps its replica if the holder is lost, even if its pool is full", () =>
  run(async ({ holder, standby, ledger, wait, waitForEvent }) => {
    holder.cutPower();
    holder.docker.restart();
    await standby.pool.create("own", 50_000);
    standby.pool.write("own", "file", "b".repeat(30_000));
    await waitForEvent("PoolNearlyFull");
    await wait(30_000);
    expect(await standby.pool.snapshots(ledger.volume)).not.toEqual([]);
  }));

test("a standby keeps its replica while the holder's data is damaged", () =>
  run(async ({ holder, standby, ledger, until, wait }) => {
    const isReplicaDeleted = async () => (await standby.pool.snapshots(ledger.volume)).length === 0;
    holder.pool.volumesWithDamagedData.add(ledger.volume);
    await standby.pool.create("own", 50_000);
    await wait(60_000);
    expect(await isReplicaDeleted()).toBe(false);
    holder.pool.volumesWithDamagedData.clear();
    await until("deleted", isReplicaDeleted);
  }));

test("a holder that runs low on space deletes the snapshots retained for an absent standby", () =>
  run(async ({ holder, standby, ledger, until }) => {
    standby.pool.isMissing = true;
    await until("behind", () => ledger.record?.state === "Behind");
    holder.pool.capacityBytes = 200_000;
    holder.pool.write(ledger.volume, "large", "b".repeat(60_000), { sync: true });
    await until("deleted", async () => (await holder.pool.snapshots(ledger.volume)).length === 0);
    standby.pool.capacityBytes = 1_000_000;
    standby.pool.isMissing = false;
    await until("protected", () => ledger.record?.state === "Protected");
  }));
