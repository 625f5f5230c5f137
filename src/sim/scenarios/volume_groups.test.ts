/**
 * Tests that a pod's two replicated volumes, "data" and "wal", are copied and promoted together.
 * - The holder is the node that serves a volume, and the standby is the node with its copy.
 * - A volume is Protected if its copy is current, and Behind if the copy lags. `maxLoss` is the allowed lag.
 * - A pool is the btrfs file system in which a node stores its volumes.
 * - A volume is "armed" when automatic failover is enabled.
 * - A hold locks a volume for an operation such as a rollback.
 */
import { expect, setDefaultTimeout, spyOn, test } from "bun:test";
import { takeHold } from "../../additions/volumes/hold/hold.ts";
import { changeRecord } from "../../additions/volumes/replication/change_record.ts";
import { withStandby } from "../../additions/volumes/replication/plan.ts";
import { deploymentKind } from "../../kinds/apps/deployment.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { holdOf } from "../../kinds/storage/volume_hold.ts";
import { readTree, writeTree } from "../devices/file_trees.ts";
import { simulationTimeoutMs } from "../limits.test_support.ts";
import type { SimulatedNode } from "../node.ts";
import { automaticFailover, powerOff, run } from "./database.test_support.ts";

setDefaultTimeout(simulationTimeoutMs);

type Scene = Parameters<Parameters<typeof run>[1]>[0];

/** Saves the node's pool, and returns a function that restores it to this state. */
function saveDisk({ files, pool }: SimulatedNode): () => void {
  const tree = readTree(files, pool.root);
  return () => {
    void files.removeTree(pool.root);
    writeTree(files, pool.root, tree);
  };
}

test("a failover during a copy uses the last complete copy and cancels a pending rollback", () =>
  run(
    automaticFailover,
    async ({ holder, standby, third, names, counters, until, runsOn, wait, volumes, sim, wherry, kept }) => {
      // Delay the second volume's snapshot. If the pod were not frozen, it would write between the two snapshots.
      const snapshot = holder.pool.snapshot.bind(holder.pool);
      spyOn(holder.pool, "snapshot").mockImplementation(async (volume, name) => {
        if (volume === names[1]) await wait(700);
        return snapshot(volume, name);
      });
      await wait(11_000);
      const send = holder.pool.send.bind(holder.pool);
      spyOn(holder.pool, "send").mockImplementation((volume, ...rest) => {
        if (volume === names[1]) powerOff(holder);
        return send(volume, ...rest);
      });
      await until("off", () => !holder.isRunning);
      const request = { operation: "rollback", reason: "it is being rolled back", finish: "wherry volume rollback" };
      await wait(5000);
      for (const name of names) await takeHold({ client: third.client, clock: sim.clock }, name, request);
      await runsOn(standby);
      expect(counters(standby)[0]).toBeGreaterThan(0);
      expect((await volumes()).map(holdOf)).toEqual([undefined, undefined]);
      expect((await wherry("get", "events")).stdout).toContain("RollbackCancelled");
      // Only the first volume's latest snapshot reached the standby. The failover does not use it, but retains it
      // because no other reachable node has that data.
      await until("kept", async () => (await kept(standby)).length === 1);
    },
  ));

test("a move takes both volumes along, and a drain avoids a standby with a taint", () =>
  run({}, async ({ holder, standby, third, wherry, runsOn, patchNode, untilProtected, records, kept }) => {
    await patchNode(standby, { taints: [{ key: "reserved", effect: "NoSchedule" }] });
    expect((await wherry("volume", "move", "data", "--to", standby.name)).stderr).toContain("taint");
    expect(await wherry("drain", holder.name, "--ignore-daemonsets")).toMatchObject({ code: 0 });
    await runsOn(third);
    await patchNode(holder, { unschedulable: false });
    await untilProtected();
    const moved = await wherry("volume", "move", "data", "--to", holder.name);
    expect([moved.code, moved.stderr + moved.stdout]).toEqual([0, expect.stringContaining("wal")]);
    expect(await records()).toMatchObject([{ holder: holder.name }, { holder: holder.name }]);
    await runsOn(holder);
    for (const node of [holder, standby, third]) expect(await kept(node)).toEqual([]);
  }));

/**
 * Starts two apps on the holder, each with one volume. The standby has enough free CPU for only one of the apps.
 * Returns a function that lists the nodes to which the apps have moved.
 */
async function addCompetingApps({ holder, standby, third, patchNode, until, records }: Scene) {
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
  await until("protected", async () => (await protectedOnStandby()).length === 4);
  for (const node of [standby, third]) await patchNode(node, { unschedulable: false });
  const filler = { nodeName: standby.name, containers: [container] };
  await client.create(podKind, { metadata: { namespace, name: "filler" }, spec: filler });
  return async () =>
    (await client.list(podKind)).items
      .filter(({ metadata, status }) => ["a", "b"].includes(metadata.labels?.app ?? "") && status.phase === "Running")
      .flatMap(({ spec }) => (spec.nodeName === holder.name ? [] : [spec.nodeName]))
      .sort();
}

test("a drain spreads workloads over different servers if they do not all fit on their standby", () =>
  run({}, async (scene) => {
    const { holder, standby, third, wherry, until } = scene;
    const nodesOfMovedApps = await addCompetingApps(scene);
    expect(await wherry("drain", holder.name, "--ignore-daemonsets")).toMatchObject({ code: 0 });
    await until("running", async () => (await nodesOfMovedApps()).length === 2);
    expect(await nodesOfMovedApps()).toEqual([standby.name, third.name]);
  }));

test("a failover promotes only as many workloads as fit on the standby", () =>
  run(automaticFailover, async (scene) => {
    const { holder, until, records, wait, wherry } = scene;
    const nodesOfMovedApps = await addCompetingApps(scene);
    await until("armed", async () => (await records()).every(({ armed }) => armed));
    powerOff(holder);
    await until("running", async () => (await nodesOfMovedApps()).length === 1);
    await wait(10_000);
    const stillOnHolder = (await records()).filter((record) => record.holder === holder.name);
    expect(stillOnHolder).toMatchObject([{ failoverBlocked: expect.stringContaining("Insufficient cpu") }]);
    expect((await wherry("status")).stdout).toContain("failover is blocked");
  }));

test("a server that cannot store a copy neither becomes nor stays the standby", () =>
  run({ maxLoss: "20s" }, async ({ holder, standby, third, names, wherry, records, untilAll, patchNode }) => {
    third.pool.unsupported = "btrfs-progs is missing";
    const moved = await wherry("volume", "move", "data", "--to", third.name);
    expect([moved.code, moved.stderr]).toEqual([1, expect.stringContaining("btrfs-progs")]);
    await patchNode(standby, { taints: [{ key: "reserved", effect: "NoSchedule" }] });
    expect((await wherry("drain", holder.name, "--ignore-daemonsets")).stderr).toContain("btrfs-progs");
    const unchanged = { state: "Protected", standby: standby.name };
    expect(await records()).toMatchObject([unchanged, unchanged]);
    await patchNode(standby, { taints: null });
    await patchNode(holder, { unschedulable: false });
    // Simulate an earlier release, which made a node the standby without checking that it can store a copy.
    for (const name of names) await changeRecord(third.client, name, 0, (record) => withStandby(record, third.name));
    await untilAll("replaced", (record) => record.state === "Protected" && record.standby === standby.name);
  }));

test("reports show the real age of the copy on a standby that returns with an older disk", () =>
  run({}, async ({ holder, standby, wait, untilAll, until, wherry }) => {
    const restoreDisk = saveDisk(standby);
    await wait(130_000);
    powerOff(holder);
    await untilAll("dated", ({ copiedAt }) => copiedAt);
    powerOff(standby);
    restoreDisk();
    await standby.start();
    await until("as old as the disk", async () => {
      const { stdout } = await wherry("volume", "list", "-o", "json");
      const ageSeconds = Number(/"copyAgeSeconds": *(\d+)/.exec(stdout)?.[1]);
      if (!Number.isNaN(ageSeconds)) expect(ageSeconds).toBeGreaterThan(130);
      return ageSeconds;
    });
  }));

test("a holder that returns with an older disk causes a conflict in which no data is discarded", () =>
  run({}, async ({ holder, standby, wait, untilAll, untilProtected, until, wherry, runsOn, counters, kept }) => {
    for (const chosen of [holder, standby]) {
      const restoreDisk = saveDisk(holder);
      await wait(21_000);
      powerOff(holder);
      restoreDisk();
      const [restoredCounter = 0] = counters(holder);
      await holder.start();
      await untilAll("in conflict", ({ state }) => state === "Conflict");
      const promoted = await wherry("volume", "promote", "data", "--to", chosen.name, "--yes");
      expect([promoted.code, promoted.stdout]).toEqual([0, expect.stringContaining("wal")]);
      expect(promoted.stdout).toContain("newer than the data on the holder");
      await runsOn(chosen);
      await untilProtected();
      if (chosen === standby) expect(counters(standby)[0]).toBeGreaterThan(restoredCounter + 30);
      const other = chosen === holder ? standby : holder;
      await until("kept", async () => (await kept(other)).length > 0);
      await wait(11_000);
      const [first, second] = counters(other, (await kept(other)).at(-1));
      expect([first, (first ?? 0) > restoredCounter + 30]).toEqual([second, other === standby]);
    }
  }));

test("a restarted holder enables failover only after a fresh copy, and idle volumes fail over to a restarted standby", () =>
  run(automaticFailover, async ({ holder, standby, wait, records, untilProtected, untilAll, state, runsOn }) => {
    await holder.stop();
    await wait(30_000);
    const receive = spyOn(standby.pool, "receive").mockRejectedValue(new Error("the network is slow"));
    await holder.start();
    for (let count = 0; count < 30; count++, await wait(400))
      expect((await records()).map(({ armed }) => armed)).toEqual([false, false]);
    receive.mockRestore();
    state.isIdle = true;
    await untilProtected();
    await untilAll("idle", ({ idleCopy }) => idleCopy);
    const snapshot = spyOn(holder.pool, "snapshot");
    await wait(40_000);
    expect(snapshot).not.toHaveBeenCalled();
    powerOff(holder);
    powerOff(standby);
    await standby.start();
    await runsOn(standby);
  }));

test("promoting an outdated standby is manual, and needs --allow-mixed if its copies differ in age", () =>
  run(automaticFailover, async ({ holder, standby, names, wait, untilAll, wherry, records, patchNode }) => {
    const restoreDisk = saveDisk(standby);
    await wait(50_000);
    powerOff(holder);
    powerOff(standby);
    restoreDisk();
    await standby.start();
    await untilAll("behind", ({ state, reason }) => state === "Behind" && reason?.includes("maxLoss"));
    const promote = (...flags: string[]) => wherry("volume", "promote", "data", "--yes", ...flags);
    await patchNode(standby, { taints: [{ key: "reserved", effect: "NoSchedule" }] });
    expect((await promote()).stderr).toContain("taint");
    await patchNode(standby, { taints: null });
    const [name = ""] = names;
    for (const [at, copy] of (await standby.pool.snapshots(name)).entries())
      await standby.pool.renameSnapshot(name, copy.name, `copy-1-${at + 1}`);
    expect((await wherry("status")).stdout).toContain("wherry volume promote data --allow-mixed");
    expect((await promote()).stderr).toMatch(/uses wal.*--allow-mixed/);
    expect(await promote("--allow-mixed")).toMatchObject({ code: 0 });
    expect(await records()).toMatchObject([{ holder: standby.name }, { holder: standby.name }]);
  }));

test("deleting the holder's Node does not promote a copy that is older than maxLoss", () =>
  run(automaticFailover, async ({ holder, standby, third, wait, until, untilAll, records }) => {
    const restoreDisk = saveDisk(standby);
    await wait(50_000);
    powerOff(holder);
    powerOff(standby);
    restoreDisk();
    const started = standby.start();
    await until("deleted", () =>
      third.client.delete(nodeKind, { name: holder.name }).then(
        () => true,
        () => false,
      ),
    );
    await started;
    await untilAll("decided", (record) => record.state === "Behind" || record.holder === standby.name);
    const behind = { holder: holder.name, reason: expect.stringContaining("maxLoss") };
    expect(await records()).toMatchObject([behind, behind]);
  }));

test("deleting the holder's Node does not prevent a failover to a current copy", () =>
  run(automaticFailover, async ({ holder, standby, third, wait, runsOn, records }) => {
    powerOff(holder);
    await wait(25_000);
    await third.client.delete(nodeKind, { name: holder.name });
    await runsOn(standby);
    expect(await records()).toMatchObject([{ holder: standby.name }, { holder: standby.name }]);
  }));

test("a full standby is replaced, and a former holder with a nested subvolume is reported", () =>
  run({ maxLoss: "20s" }, async ({ holder, standby, third, names, untilAll, until, wherry, runsOn, kept }) => {
    standby.pool.isFull = true;
    await untilAll("behind", ({ state, reason }) => state === "Behind" && reason?.includes("is full"));
    await untilAll("replaced", (record) => record.state === "Protected" && record.standby === third.name);
    await until("cleaned up", async () => (await standby.pool.volumes()).length === 0);
    standby.pool.isFull = false;
    const [name = ""] = names;
    holder.pool.nestedSubvolumesByVolume.set(name, ["inner"]);
    powerOff(holder);
    await untilAll("dated", ({ copiedAt }) => copiedAt);
    expect(await wherry("volume", "promote", "data", "--yes")).toMatchObject({ code: 0 });
    expect((await wherry("volume", "promote", "wal", "--yes")).stdout).toContain("already promoted");
    await runsOn(third);
    await holder.start();
    await until("reported", async () => (await wherry("volume", "copies")).stderr.includes(holder.pool.dataPath(name)));
    holder.pool.nestedSubvolumesByVolume.clear();
    await until("set aside", async () => (await kept(holder)).length === 1);
  }));

test.each(["holder", "standby"] as const)("reports do not treat a removed %s as available", (role) =>
  run({}, async (scene) => {
    const { wherry, wait, records, holder } = scene;
    const { name } = scene[role];
    expect(await wherry("member", "remove", name)).toMatchObject({ code: 0 });
    await wait(5000);
    expect((await wherry("get", "node", name)).stdout).toContain("NotReady");
    if (role === "holder") return expect((await wherry("status")).stdout).toContain("wherry volume promote data");
    await wait(10_000);
    for (const record of await records())
      expect(record).not.toMatchObject({ holder: holder.name, standby: name, state: "Protected" });
  }),
);
