/**
 * Tests that a pod's two replicated volumes, "data" and "wal", are copied and promoted together.
 * - The holder is the node that serves a volume, and the standby is the node with its copy.
 * - A volume is Protected if its copy is current, and Behind if the copy lags. `maxLoss` is the allowed lag.
 * - A pool is the btrfs file system in which a node stores its volumes.
 * - A volume is "armed" when automatic failover is enabled.
 * - A hold locks a volume for an operation such as a rollback.
 * - The simulated database keeps incrementing a counter in both volumes. `counters` returns the two values.
 */
import { expect, setDefaultTimeout, spyOn, test } from "bun:test";
import { takeHold } from "../../data/volumes/hold/hold.ts";
import { changeRecord } from "../../data/volumes/replication/change_record.ts";
import { withStandby } from "../../data/volumes/replication/plan.ts";
import { deploymentKind } from "../../kinds/apps/deployment.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { holdOf } from "../../kinds/storage/volume_hold.ts";
import { readTree, writeTree } from "../devices/file_trees.ts";
import { simulationTimeoutMs } from "../limits.test_support.ts";
import type { SimulatedNode } from "../node.ts";
import { automaticFailover, powerOff, runDatabaseScenario } from "./database.test_support.ts";

setDefaultTimeout(simulationTimeoutMs);

type Fixture = Parameters<Parameters<typeof runDatabaseScenario>[1]>[0];

/** Saves the node's pool, and returns a function that restores it to this state. */
function savePoolState({ files, pool }: SimulatedNode): () => void {
  const tree = readTree(files, pool.root);
  return () => {
    void files.removeTree(pool.root);
    writeTree(files, pool.root, tree);
  };
}

test("a failover during a copy uses the last complete copy and cancels a pending rollback", () =>
  runDatabaseScenario(
    automaticFailover,
    async ({
      holder,
      standby,
      third,
      volumeNames,
      counters,
      until,
      untilRunningOn,
      wait,
      volumes,
      sim,
      wherry,
      retainedSnapshots,
    }) => {
      // Delay the second volume's snapshot. If the pod were not frozen, it would write between the two snapshots.
      const snapshot = holder.pool.snapshot.bind(holder.pool);
      spyOn(holder.pool, "snapshot").mockImplementation(async (volume, name) => {
        if (volume === volumeNames[1]) await wait(700);
        return snapshot(volume, name);
      });
      await wait(11_000);
      const send = holder.pool.send.bind(holder.pool);
      spyOn(holder.pool, "send").mockImplementation((volume, ...rest) => {
        if (volume === volumeNames[1]) powerOff(holder);
        return send(volume, ...rest);
      });
      await until("powered off during the copy", () => !holder.isRunning);
      const request = { operation: "rollback", reason: "it is being rolled back", finish: "wherry volume rollback" };
      await wait(5000);
      for (const name of volumeNames) await takeHold({ client: third.client, clock: sim.clock }, name, request);
      await untilRunningOn(standby);
      expect(counters(standby)[0]).toBeGreaterThan(0);
      expect((await volumes()).map(holdOf)).toEqual([undefined, undefined]);
      expect((await wherry("get", "events")).stdout).toContain("RollbackCancelled");
      // The power failed after the standby had received a new snapshot of the first volume, but not of the second. The
      // failover needs a matching pair, so it does not use the new snapshot. The standby retains that snapshot anyway,
      // because no other reachable node has its data.
      await until("retaining a safety snapshot", async () => (await retainedSnapshots(standby)).length === 1);
    },
  ));

test("moving one volume moves both, and a drain avoids a tainted standby", () =>
  runDatabaseScenario(
    {},
    async ({
      holder,
      standby,
      third,
      wherry,
      untilRunningOn,
      patchNode,
      untilProtected,
      records,
      retainedSnapshots,
    }) => {
      await patchNode(standby, { taints: [{ key: "reserved", effect: "NoSchedule" }] });
      expect((await wherry("volume", "move", "data", "--to", standby.name)).stderr).toContain("taint");
      expect(await wherry("drain", holder.name, "--ignore-daemonsets")).toMatchObject({ code: 0 });
      await untilRunningOn(third);
      await patchNode(holder, { unschedulable: false });
      await untilProtected();
      const moved = await wherry("volume", "move", "data", "--to", holder.name);
      expect([moved.code, moved.stderr + moved.stdout]).toEqual([0, expect.stringContaining("wal")]);
      expect(await records()).toMatchObject([{ holder: holder.name }, { holder: holder.name }]);
      await untilRunningOn(holder);
      for (const node of [holder, standby, third]) expect(await retainedSnapshots(node)).toEqual([]);
    },
  ));

/**
 * Starts two apps on the holder, each with one volume. The standby has enough free CPU for only one of the apps.
 * Returns a function that lists the nodes to which the apps have moved.
 */
async function addCompetingApps({ holder, standby, third, patchNode, until, records }: Fixture) {
  const { client } = third;
  const namespace = "rivals";
  await client.create(namespaceKind, { metadata: { name: namespace } });
  const { status } = await client.get(nodeKind, { name: standby.name });
  const resources = { requests: { cpu: `${Number(status.allocatable?.cpu) * 400}m` } };
  const container = { name: "app", image: "nginx:1", resources };
  for (const node of [standby, third]) await patchNode(node, { unschedulable: true });
  for (const name of ["a", "b"]) {
    const size = { requests: { storage: "1Gi" } };
    const claim = { storageClassName: "db", accessModes: ["ReadWriteOnce"], resources: size };
    await client.create(persistentVolumeClaimKind, { metadata: { namespace, name }, spec: claim });
    const labels = { app: name };
    const spec = { containers: [container], volumes: [{ name, persistentVolumeClaim: { claimName: name } }] };
    await client.create(deploymentKind, {
      metadata: { namespace, name },
      spec: { selector: { matchLabels: labels }, template: { metadata: { labels }, spec } },
    });
  }
  const protectedOnStandby = async () =>
    (await records()).filter((each) => each.state === "Protected" && each.standby === standby.name);
  await until("protecting all four volumes on the standby", async () => (await protectedOnStandby()).length === 4);
  for (const node of [standby, third]) await patchNode(node, { unschedulable: false });
  const filler = { nodeName: standby.name, containers: [container] };
  await client.create(podKind, { metadata: { namespace, name: "filler" }, spec: filler });
  return async () =>
    (await client.list(podKind)).items
      .filter(({ metadata, status }) => ["a", "b"].includes(metadata.labels?.app ?? "") && status.phase === "Running")
      .flatMap(({ spec }) => (spec.nodeName === holder.name ? [] : [spec.nodeName]))
      .sort();
}

test("a drain spreads workloads over different servers if they do not all fit on their standby (slow)", () =>
  runDatabaseScenario({}, async (fixture) => {
    const { holder, standby, third, wherry, until } = fixture;
    const nodesOfMovedApps = await addCompetingApps(fixture);
    expect(await wherry("drain", holder.name, "--ignore-daemonsets")).toMatchObject({ code: 0 });
    await until("running the moved apps", async () => (await nodesOfMovedApps()).length === 2);
    expect(await nodesOfMovedApps()).toEqual([standby.name, third.name]);
  }));

test("a failover promotes only as many workloads as fit on the standby", () =>
  runDatabaseScenario(automaticFailover, async (fixture) => {
    const { holder, until, records, wait, wherry } = fixture;
    const nodesOfMovedApps = await addCompetingApps(fixture);
    await until("armed for automatic failover", async () => (await records()).every(({ armed }) => armed));
    powerOff(holder);
    await until("running the moved apps", async () => (await nodesOfMovedApps()).length === 1);
    await wait(10_000);
    const stillOnHolder = (await records()).filter((record) => record.holder === holder.name);
    expect(stillOnHolder).toMatchObject([{ failoverBlocked: expect.stringContaining("Insufficient cpu") }]);
    expect((await wherry("status")).stdout).toContain("failover is blocked");
  }));

test("a server that cannot store a copy neither becomes nor stays the standby", () =>
  runDatabaseScenario(
    { maxLoss: "20s" },
    async ({ holder, standby, third, volumeNames, wherry, records, untilBothVolumes, patchNode }) => {
      third.pool.whyUnsupported = "btrfs-progs is missing";
      const moved = await wherry("volume", "move", "data", "--to", third.name);
      expect([moved.code, moved.stderr]).toEqual([1, expect.stringContaining("btrfs-progs")]);
      await patchNode(standby, { taints: [{ key: "reserved", effect: "NoSchedule" }] });
      expect((await wherry("drain", holder.name, "--ignore-daemonsets")).stderr).toContain("btrfs-progs");
      const unchanged = { state: "Protected", standby: standby.name };
      expect(await records()).toMatchObject([unchanged, unchanged]);
      await patchNode(standby, { taints: null });
      await patchNode(holder, { unschedulable: false });
      // Simulate an earlier release, which made a node the standby without checking that it can store a copy.
      for (const name of volumeNames)
        await changeRecord(third.client, name, 0, (record) => withStandby(record, third.name));
      await untilBothVolumes(
        "protected by a replacement standby",
        (record) => record.state === "Protected" && record.standby === standby.name,
      );
    },
  ));

test("`volume list` shows the copy's real age after the standby's disk is reverted to an older state", () =>
  runDatabaseScenario({}, async ({ holder, standby, wait, untilBothVolumes, until, wherry }) => {
    const restoreDisk = savePoolState(standby);
    await wait(130_000);
    powerOff(holder);
    await untilBothVolumes("showing the time of the last copy", ({ copiedAt }) => copiedAt);
    powerOff(standby);
    restoreDisk();
    await standby.start();
    await until("listing the age of the reverted copy", async () => {
      const { stdout } = await wherry("volume", "list", "-o", "json");
      const ageSeconds = Number(/"copyAgeSeconds": *(\d+)/.exec(stdout)?.[1]);
      if (!Number.isNaN(ageSeconds)) expect(ageSeconds).toBeGreaterThan(130);
      return ageSeconds;
    });
  }));

test("reverting the holder's disk to an older state causes a conflict, and resolving it discards no data", () =>
  runDatabaseScenario(
    {},
    async ({
      holder,
      standby,
      wait,
      untilBothVolumes,
      untilProtected,
      until,
      wherry,
      untilRunningOn,
      counters,
      retainedSnapshots,
    }) => {
      for (const chosen of [holder, standby]) {
        const restoreDisk = savePoolState(holder);
        await wait(21_000);
        powerOff(holder);
        restoreDisk();
        const [restoredCounter = 0] = counters(holder);
        await holder.start();
        await untilBothVolumes("in conflict", ({ state }) => state === "Conflict");
        const promoted = await wherry("volume", "promote", "data", "--to", chosen.name, "--yes");
        expect([promoted.code, promoted.stdout]).toEqual([0, expect.stringContaining("wal")]);
        expect(promoted.stdout).toContain("newer than the data on the holder");
        await untilRunningOn(chosen);
        await untilProtected();
        if (chosen === standby) expect(counters(standby)[0]).toBeGreaterThan(restoredCounter + 30);
        const other = chosen === holder ? standby : holder;
        await until("retaining a safety snapshot", async () => (await retainedSnapshots(other)).length > 0);
        await wait(11_000);
        const [firstCounter, secondCounter] = counters(other, (await retainedSnapshots(other)).at(-1));
        // The node that was not chosen retains a snapshot of each volume, and the two counters must be equal. The
        // standby's snapshots contain the writes that the holder lost when its disk was reverted. The holder's
        // snapshots do not.
        expect([firstCounter, (firstCounter ?? 0) > restoredCounter + 30]).toEqual([secondCounter, other === standby]);
      }
    },
  ));

test("after the holder restarts, failover stays disabled until a new copy is made; idle volumes can fail over even after the standby restarts", () =>
  runDatabaseScenario(
    automaticFailover,
    async ({ holder, standby, wait, records, untilProtected, untilBothVolumes, state, untilRunningOn }) => {
      await holder.stop();
      await wait(30_000);
      const receive = spyOn(standby.pool, "receive").mockRejectedValue(new Error("the network is slow"));
      await holder.start();
      for (let count = 0; count < 30; count++, await wait(400))
        expect((await records()).map(({ armed }) => armed)).toEqual([false, false]);
      receive.mockRestore();
      state.writesPaused = true;
      await untilProtected();
      await untilBothVolumes("idle", ({ idleCopy }) => idleCopy);
      const snapshot = spyOn(holder.pool, "snapshot");
      await wait(40_000);
      expect(snapshot).not.toHaveBeenCalled();
      powerOff(holder);
      powerOff(standby);
      await standby.start();
      await untilRunningOn(standby);
    },
  ));

test("an outdated standby must be promoted manually, which needs --allow-mixed if the two volumes were copied at different times", () =>
  runDatabaseScenario(
    automaticFailover,
    async ({ holder, standby, volumeNames, wait, untilBothVolumes, wherry, records, patchNode }) => {
      const restoreDisk = savePoolState(standby);
      // After a blackout, only the Node's heartbeat shows how long the holder ran. It is stored every five minutes.
      await wait(320_000);
      powerOff(holder);
      powerOff(standby);
      restoreDisk();
      await standby.start();
      await untilBothVolumes(
        "marked as Behind",
        ({ state, reason }) => state === "Behind" && reason?.includes("maxLoss"),
      );
      const promote = (...flags: string[]) => wherry("volume", "promote", "data", "--yes", ...flags);
      await patchNode(standby, { taints: [{ key: "reserved", effect: "NoSchedule" }] });
      expect((await promote()).stderr).toContain("taint");
      await patchNode(standby, { taints: null });
      const [name = ""] = volumeNames;
      for (const [at, copy] of (await standby.pool.snapshots(name)).entries())
        await standby.pool.renameSnapshot(name, copy.name, `copy-1-${at + 1}`);
      expect((await wherry("status")).stdout).toContain("wherry volume promote data --allow-mixed");
      expect((await promote()).stderr).toMatch(/uses wal.*--allow-mixed/);
      expect(await promote("--allow-mixed")).toMatchObject({ code: 0 });
      expect(await records()).toMatchObject([{ holder: standby.name }, { holder: standby.name }]);
    },
  ));

test("deleting the holder's Node does not promote a copy that is older than maxLoss", () =>
  runDatabaseScenario(automaticFailover, async ({ holder, standby, third, wait, until, untilBothVolumes, records }) => {
    const restoreDisk = savePoolState(standby);
    await wait(50_000);
    powerOff(holder);
    powerOff(standby);
    restoreDisk();
    const started = standby.start();
    await until("able to delete the holder's Node", () =>
      third.client.delete(nodeKind, { name: holder.name }).then(
        () => true,
        () => false,
      ),
    );
    await started;
    await untilBothVolumes(
      "marked as Behind or promoted",
      (record) => record.state === "Behind" || record.holder === standby.name,
    );
    const behind = { holder: holder.name, reason: expect.stringContaining("maxLoss") };
    expect(await records()).toMatchObject([behind, behind]);
  }));

test("deleting the holder's Node does not prevent a failover to a current copy", () =>
  runDatabaseScenario(automaticFailover, async ({ holder, standby, third, wait, untilRunningOn, records }) => {
    powerOff(holder);
    await wait(25_000);
    await third.client.delete(nodeKind, { name: holder.name });
    await untilRunningOn(standby);
    expect(await records()).toMatchObject([{ holder: standby.name }, { holder: standby.name }]);
  }));

test("a standby with a full disk is replaced, and a nested btrfs subvolume on a former holder is reported", () =>
  runDatabaseScenario(
    { maxLoss: "20s" },
    async ({
      holder,
      standby,
      third,
      volumeNames,
      untilBothVolumes,
      until,
      wherry,
      untilRunningOn,
      retainedSnapshots,
    }) => {
      standby.pool.isFull = true;
      await untilBothVolumes(
        "marked as Behind",
        ({ state, reason }) => state === "Behind" && reason?.includes("is full"),
      );
      await untilBothVolumes(
        "protected by a replacement standby",
        (record) => record.state === "Protected" && record.standby === third.name,
      );
      await until("removed from the former standby", async () => (await standby.pool.volumes()).length === 0);
      standby.pool.isFull = false;
      const [name = ""] = volumeNames;
      holder.pool.nestedSubvolumesByVolume.set(name, ["inner"]);
      powerOff(holder);
      await untilBothVolumes("showing the time of the last copy", ({ copiedAt }) => copiedAt);
      expect(await wherry("volume", "promote", "data", "--yes")).toMatchObject({ code: 0 });
      expect((await wherry("volume", "promote", "wal", "--yes")).stdout).toContain("already promoted");
      await untilRunningOn(third);
      await holder.start();
      await until("reporting the nested subvolume", async () =>
        (await wherry("volume", "copies")).stderr.includes(holder.pool.dataPath(name)),
      );
      holder.pool.nestedSubvolumesByVolume.clear();
      await until("retaining a safety snapshot", async () => (await retainedSnapshots(holder)).length === 1);
    },
  ));

test.each(["holder", "standby"] as const)(
  "a %s that was removed from the cluster is no longer reported as available",
  (role) =>
    runDatabaseScenario({}, async (fixture) => {
      const { wherry, wait, records, holder } = fixture;
      const { name } = fixture[role];
      expect(await wherry("member", "remove", name)).toMatchObject({ code: 0 });
      await wait(5000);
      expect((await wherry("get", "node", name)).stdout).toContain("NotReady");
      if (role === "holder") return expect((await wherry("status")).stdout).toContain("wherry volume promote data");
      await wait(10_000);
      for (const record of await records())
        expect(record).not.toMatchObject({ holder: holder.name, standby: name, state: "Protected" });
    }),
);
