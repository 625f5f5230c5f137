/**
 * Tests `wherry undelete` for workloads with several volumes. The volumes of one workload form a group, which is
 * undeleted as a whole. A group is "mixed" if its volumes have data from different times. Deleted data stays in the
 * trash until it expires, unless its entry has a `keptBecause` reason.
 */

import { expect, setDefaultTimeout, test } from "bun:test";
import { loadLazyModules } from "../../lazy_modules.test_support.ts";
import { simulationTimeoutMs } from "../../limits.test_support.ts";
import type { SimulatedNode } from "../../node.ts";
import { simulate } from "../../simulation.ts";
import { boot, claim, claimSpec, composeLabels, replicatedStorageClass, workload } from "./cluster.test_support.ts";

setDefaultTimeout(simulationTimeoutMs);
await loadLazyModules();

test("an interrupted undelete never runs a pod on mixed data, and the replaced data does not expire", () =>
  simulate(1, async (sim) => {
    const cluster = await boot(sim, 1, { flags: ["--trash-retention=5m"] });
    const {
      wherry,
      tryWherry,
      installAndWrite,
      deleteWorkloadAndClaims,
      waitForContents,
      fileContents,
      listTrash,
      clock,
    } = cluster;
    const statefulSet = workload(["data", "wal"], { kind: "StatefulSet" });
    await installAndWrite("old", statefulSet);
    await deleteWorkloadAndClaims();
    await installAndWrite("new", statefulSet);
    const mixedContents: string[][] = [];
    const pollForMixedData = () => {
      if (new Set(fileContents()).size > 1) mixedContents.push(fileContents());
      timer = clock.schedule(20, pollForMixedData);
    };
    let timer = clock.schedule(20, pollForMixedData);
    const command = "undelete pvc data-db-0 --replace";
    expect(await wherry(command)).toContain("wal-db-0 comes back too");
    await waitForContents("old");
    expect(await wherry("undelete pvc wal-db-0 --replace")).toContain("already undeleted together with data-db-0");
    for (const [index, killAfterMs] of [15, 30, 60, 400].entries()) {
      if ((await tryWherry(command, { killAfterMs })).code !== 0) {
        await clock.advance(5000);
        await wherry(command);
      }
      await waitForContents(index % 2 === 0 ? "new" : "old");
    }
    timer.cancel();
    expect(mixedContents).toEqual([]);
    await clock.advance(15 * 60_000);
    expect((await listTrash()).map(({ keptBecause }) => keptBecause)).toEqual(Array(2).fill("newer-than-replacement"));
    await wherry(command);
    await waitForContents("new");
    await wherry("volume purge --all --yes");
    expect(await listTrash()).toEqual([]);
  }));

test("undeleting a volume needs --allow-mixed if another volume of its group has newer data", () =>
  simulate(1, async (sim) => {
    const { wherry, tryWherry, installAndWrite, write, until, fileContents, clock } = await boot(sim, 1);
    await installAndWrite("old", workload(["data", "wal"], { kind: "StatefulSet" }));
    await wherry("delete pvc/data-db-0 pod/db-0 --wait=false");
    await clock.advance(45_000);
    await write("new");
    const rejectedUndelete = await tryWherry("undelete pvc data-db-0 --replace");
    expect(rejectedUndelete).toMatchObject({ code: 1, text: expect.stringMatching(/wal-db-0.*--allow-mixed/) });
    await wherry("undelete pvc data-db-0 --replace --allow-mixed");
    await until("the mix", () => fileContents().join() === "old,new");
  }));

test("deleted data can be undeleted after a restore has reused the name of its volume", () =>
  simulate(1, async (sim) => {
    const { nodes, wherry, installAndWrite, deleteWorkloadAndClaims, apply, waitForContents, volumes, complete } =
      await boot(sim, 1);
    await installAndWrite("deleted", claim("data"), workload(["data"]));
    const [{ apiVersion, kind, metadata, spec }] = (await complete(volumes())) as [
      Awaited<ReturnType<typeof volumes>>[0],
    ];
    await deleteWorkloadAndClaims();
    await nodes[0]?.storageDirectories.create(spec.local?.path ?? "");
    const { name, annotations, finalizers } = metadata;
    const claimRef = { namespace: "default", name: "data" };
    await apply({ apiVersion, kind, metadata: { name, annotations, finalizers }, spec: { ...spec, claimRef } });
    await installAndWrite("restored", claim("data"), workload(["data"]));
    for (const text of ["deleted", "restored"]) {
      await wherry("undelete pvc data --replace");
      await waitForContents(text);
    }
  }));

test("`undelete --replace` can swap a service's anonymous volume, and can undo the restore of a whole project", () =>
  simulate(1, async (sim) => {
    const {
      wherry,
      tryWherry,
      installAndWrite,
      deleteWorkloadAndClaims,
      write,
      waitForContents,
      volumes,
      listTrash,
      complete,
    } = await boot(sim, 1, {
      hasDockerVolumes: true,
    });
    await installAndWrite("old", workload([], { labels: composeLabels }));
    await deleteWorkloadAndClaims();
    await installAndWrite("new", workload([], { labels: composeLabels }));
    const [deleted] = await listTrash();
    expect((await tryWherry(`undelete pvc ${deleted?.name}`)).text).toContain("add --replace");
    await wherry(`undelete pvc ${deleted?.name} --replace`);
    await waitForContents("old");
    expect(await complete(volumes())).toHaveLength(1);
    await wherry(`undelete pvc ${(await listTrash())[0]?.name} --replace`);
    await waitForContents("new");
    await wherry("volume purge --all --yes");

    await wherry("delete deployment db");
    await sim.clock.advance(5000);
    await installAndWrite("saved", claim("data"), workload(["data", "srv"], { labels: composeLabels }));
    await wherry("backup now --to /mnt/backups --volumes");
    await write("later");
    await wherry("restore /mnt/backups -n default --in-place");
    await waitForContents("saved");
    for (const text of ["later", "saved"]) {
      await wherry("undelete path /opt/shop/srv --replace");
      await waitForContents(text);
      expect((await listTrash()).filter(({ keptBecause }) => keptBecause)).toHaveLength(3);
    }
  }));

test("undeleting a claim needs --allow-mixed if the workload's bind mount has newer data", () =>
  simulate(1, async (sim) => {
    const { wherry, tryWherry, installAndWrite, deleteWorkloadAndClaims, until, fileContents } = await boot(sim, 1);
    const project = [claim("data"), workload(["data", "srv"], { labels: composeLabels })];
    await installAndWrite("old", ...project);
    await deleteWorkloadAndClaims();
    await installAndWrite("new", ...project);
    const rejectedUndelete = await tryWherry("undelete pvc data --replace");
    expect(rejectedUndelete).toMatchObject({ code: 1, text: expect.stringMatching(/shop\/srv.*--allow-mixed/) });
    await wherry("undelete pvc data --replace --allow-mixed");
    await until("the mix", () => fileContents().join() === "old,new");
  }));

test("undeleting a replicated claim restores its snapshots, even on a node that was down", () =>
  simulate(1, async (sim) => {
    const {
      nodes,
      wherry,
      installAndWrite,
      deleteWorkloadAndClaims,
      apply,
      waitForContents,
      listTrash,
      waitForCopyOn,
      start,
      until,
      volumes,
      complete,
    } = await boot(sim, 3);
    const [n1] = nodes as [SimulatedNode];
    await installAndWrite("one", claim("data", "replicated"), workload(["data"]));
    await wherry("volume snapshot create data early");
    await wherry("volume move data --to n2");
    await waitForCopyOn("n1");
    for (const isDown of [false, true]) {
      await deleteWorkloadAndClaims();
      expect(await listTrash()).toHaveLength(1);
      if (isDown) n1.cutPower();
      await wherry("undelete pvc data");
      if (isDown) await start(n1);
      await apply(workload(["data"]));
      await waitForContents("one");
      const name = (await complete(volumes()))[0]?.metadata.name ?? "";
      await until("the snapshot", async () =>
        (await n1.pool.snapshots(name)).some((each) => each.name === "user-early"),
      );
      await waitForCopyOn("n1");
      expect(await listTrash()).toEqual([]);
    }
  }));

test("if a replicated volume is deleted and its primary node is then lost, the replica is kept and can be undeleted", () =>
  simulate(1, async (sim) => {
    const cluster = await boot(sim, 3, { flags: ["--trash-retention=3m"] });
    const {
      nodes,
      wherry,
      tryWherry,
      installAndWrite,
      deleteWorkloadAndClaims,
      apply,
      waitForContents,
      listTrash,
      waitForCopyOn,
      clock,
    } = cluster;
    await installAndWrite("one", claim("data", "replicated"), workload(["data"]));
    await waitForCopyOn("n2");
    await deleteWorkloadAndClaims();
    nodes[0]?.cutPower();
    await clock.advance(5 * 60_000);
    expect(await listTrash()).toMatchObject([{ name: "data", keptBecause: "last-good-copy" }]);
    expect((await tryWherry("undelete pvc data")).text).toMatch(/n1, which is unreachable.*--partial/);
    expect(await wherry("undelete pvc data --partial")).toContain("continues from the copy of");
    await apply(workload(["data"]));
    await waitForContents("one", "n2");
  }));

test("the claims of one StatefulSet pod are undeleted together", () =>
  simulate(1, async (sim) => {
    const { wherry, installAndWrite, deleteWorkloadAndClaims, until, fileContents, clock } = await boot(sim, 1);
    const statefulSet = workload(["data", "wal"], { kind: "StatefulSet" });
    await installAndWrite("old", statefulSet);
    await wherry("scale statefulset db --replicas 2");
    await until("both pods", () => fileContents().length === 4);
    await installAndWrite("old", { ...statefulSet, spec: { ...statefulSet.spec, replicas: 2 } });
    await wherry("scale statefulset db --replicas 1");
    await wherry("delete pvc data-db-1 wal-db-1");
    await clock.advance(15_000);
    expect(await wherry("undelete pvc data-db-1")).toContain("wal-db-1 comes back too");
    await wherry("scale statefulset db --replicas 2");
    await until("the old data", () => fileContents().join() === "old,old,old,old");

    await deleteWorkloadAndClaims();
    expect(await wherry("undelete pvc data-db-0")).toContain("wal-db-0 comes back too");
  }));

test("the volumes of a deleted workload are undeleted together or not at all, even after a restart", () =>
  simulate(1, async (sim) => {
    const cluster = await boot(sim, 1, { hasDockerVolumes: true });
    const {
      nodes,
      start,
      wherry,
      tryWherry,
      installAndWrite,
      deleteWorkloadAndClaims,
      apply,
      waitForContents,
      volumes,
      listTrash,
      complete,
      clock,
    } = cluster;
    const db = workload(["data", "wal"], { labels: composeLabels });
    await installAndWrite("old", claim("data"), claim("wal"), db);
    await clock.advance(5000);
    await wherry("delete deployment db");
    await clock.advance(40_000);
    for (const node of nodes) {
      await complete(node.stop());
      await start(node);
    }
    await deleteWorkloadAndClaims();
    await wherry("undelete pvc wal");
    expect(await listTrash()).toEqual([]);
    expect(await wherry("undelete pvc data")).toContain("already undeleted together with wal");
    expect(await tryWherry("undelete pvc data --id 0123456789")).toMatchObject({ code: 1 });
    await apply(db);
    await waitForContents("old");

    await deleteWorkloadAndClaims();
    await wherry("volume purge pvc wal --yes");
    expect(await tryWherry("undelete pvc data")).toMatchObject({
      code: 1,
      text: expect.stringContaining("default/wal"),
    });
    expect(await complete(volumes())).toEqual([]);
    await wherry("undelete pvc data --allow-mixed");
  }));

test("undeleting a workload's retained claims skips its pod's ephemeral volume", () =>
  simulate(1, async (sim) => {
    const { wherry, installAndWrite, apply, waitForContents, volumes, complete, clock } = await boot(sim, 1);
    const retainingClass = { ...replicatedStorageClass, provisioner: "rancher.io/local-path", reclaimPolicy: "Retain" };
    const names = ["data", "wal"];
    const scratch = { name: "scratch", ephemeral: { volumeClaimTemplate: { spec: claimSpec("local-path") } } };
    const claimVolumes = names.map((name) => ({ name, persistentVolumeClaim: { claimName: name } }));
    const db = workload(names, { spec: { volumes: [...claimVolumes, scratch] } });
    await installAndWrite("old", retainingClass, claim("data", "pool"), claim("wal", "pool"), db);
    await clock.advance(5000);
    await wherry("delete deployment/db pvc/data pvc/wal");
    await clock.advance(40_000);
    expect(await wherry("undelete pvc data")).toContain("wal comes back too");
    expect((await complete(volumes())).map(({ spec }) => spec.claimRef?.name).sort()).toEqual(names);
    await apply(db);
    await waitForContents("old");
  }));
