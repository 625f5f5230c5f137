/** Tests backups of volumes. backup_cluster.test_support.ts explains the terms. */
import { expect, test } from "bun:test";
import { namespaceKind } from "../../../kinds/core/namespace.ts";
import { nodeKind } from "../../../kinds/core/node.ts";
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import { directoryDestination } from "../../backup/directory.ts";
import { backupName } from "../../backup/names.ts";
import { ResticError } from "../repository/restic.ts";
import { parseSnapshotLabels } from "../repository/tags.ts";
import { scenario, signal } from "./backup_cluster.test_support.ts";
import { maintainDestination } from "./maintenance.ts";
import { preflightOperation } from "./operations.ts";
import { readItemStatuses, updateItemStatuses } from "./record_status.ts";
import { describeMissingData, describeProgress, overallResultOf } from "./report.ts";

scenario("captures all volumes of a pod in one freeze, between its pre and post commands", async (cluster) => {
  await cluster.addVolume("data");
  await cluster.addVolume("wal", { isReplicated: true });
  await cluster.addPod(["data", "wal"], { "pre-command": "pre", "post-command": '["post"]', "dump-command": "dump" });
  const { backup } = await cluster.backUp();
  expect(cluster.steps.join(", ")).toBe(
    "inconsistent /data/data, run pre, freeze, frozen /data/data, snapshot wal, thaw, run post, snapshot /pool/wal@, run dump",
  );
  expect(cluster.remainingSnapshots()).toEqual(["data frozen", "wal snapshot", "dump"]);
  const group = "claim/shop/data";
  expect(await cluster.manifest(backup)).toMatchObject([
    { id: group, group, volume: "data", claim: { name: "data" }, snapshot: { id: "1", consistency: "frozen" } },
    { id: "claim/shop/wal", group, snapshot: { id: "2" } },
    { id: "dump/shop/pod/db-0", snapshot: { id: "3" } },
  ]);
  expect(parseSnapshotLabels(cluster.snapshots)[1]?.label).toMatchObject({ item: "claim/shop/wal", group });
  expect((await cluster.status("data"))?.lastGood).toMatchObject({ backup, to: "/backups", bytes: 10 });
});

scenario(
  "does not freeze the pods of a replicated volume, unless the volume has a nested btrfs subvolume",
  async (cluster) => {
    await cluster.addVolume("data", { isReplicated: true });
    await cluster.addPod(["data"]);
    await cluster.backUp();
    expect(cluster.steps.splice(0)).toEqual(["snapshot data", "snapshot /pool/data@"]);
    cluster.nestedSubvolumes = ["inner"];
    await cluster.backUp();
    expect(cluster.steps).toEqual(["inconsistent /pool/data", "freeze", "frozen /pool/data", "thaw"]);
  },
);

scenario("a volume that looks unchanged skips the live pass, but is still read while frozen", async (cluster) => {
  await cluster.addVolume("data");
  await cluster.addVolume("logs");
  await cluster.addPod(["data", "logs"]);
  cluster.unchangedDirectories = ["/data/data"];
  await cluster.backUp();
  expect(cluster.steps.splice(0)).toContain("inconsistent /data/data");
  await cluster.backUp();
  expect(cluster.steps.join(", ")).toBe("inconsistent /data/logs, freeze, frozen /data/data, frozen /data/logs, thaw");
  cluster.onResticPass = async (consistency) => {
    if (consistency === "frozen") throw new Error("too slow");
  };
  await cluster.backUp();
  expect(cluster.remainingSnapshots().slice(4).sort()).toEqual(["data inconsistent", "logs inconsistent"]);
  cluster.onResticPass = async () => {};
  cluster.steps.length = 0;
  await cluster.backUp();
  expect(cluster.steps[0]).toBe("inconsistent /data/data");
});

for (const [what, totalBytes, limit] of [
  ["is large", 2 ** 30, "20s"],
  ["has a short freeze limit", 10, "5s"],
] as const)
  scenario(`a volume that looks unchanged keeps the live pass if it ${what}`, async (cluster) => {
    await cluster.addVolume("data");
    await cluster.addPod(["data"], { "freeze-limit": limit });
    cluster.unchangedDirectories = ["/data/data"];
    cluster.totalBytes = totalBytes;
    await cluster.backUp();
    cluster.steps.length = 0;
    await cluster.backUp();
    expect(cluster.steps[0]).toBe("inconsistent /data/data");
  });

scenario("freezes no pod while restic is slow to get its lock", async (cluster) => {
  await cluster.addVolume("data");
  await cluster.addPod(["data"]);
  cluster.onResticStart = async () => {
    for (let second = 0; second < 45; second++) {
      await new Promise((resolve) => setImmediate(resolve));
      cluster.clock.advance(1000);
    }
  };
  expect((await cluster.backUp()).items).toMatchObject([{ frozenMs: 0, saved: { consistency: "frozen" } }]);
});

scenario("thaws the pods at the freeze limit, and does not count that backup as good", async (cluster) => {
  await cluster.addVolume("data");
  await cluster.addPod(["data"], { "freeze-limit": "5s" });
  const goodReport = await cluster.backUp();
  cluster.onResticPass = async (consistency) => (consistency === "frozen" ? cluster.clock.advance(5000) : undefined);
  const { items } = await cluster.backUp();
  expect(items).toMatchObject([{ frozenMs: 5000, gap: { reason: expect.stringContaining("within 5s") } }]);
  expect(cluster.remainingSnapshots()).toEqual(["data frozen", "data inconsistent"]);
  expect(await cluster.status("data")).toMatchObject({
    lastGood: { backup: goodReport.backup },
    lastAttempt: { result: "inconsistent" },
  });
});

scenario("discards a snapshot if a container started during the snapshot", async (cluster) => {
  await cluster.addVolume("data");
  cluster.onResticPass = async (consistency) => (consistency === "inconsistent" ? undefined : cluster.addPod(["data"]));
  const { items } = await cluster.backUp();
  expect(cluster.steps).toEqual([
    "unused /data/data",
    "inconsistent /data/data",
    "freeze",
    "frozen /data/data",
    "thaw",
  ]);
  expect(cluster.remainingSnapshots()).toEqual(["data inconsistent"]);
  expect(items[0]?.gap?.reason).toContain("a container started");
});

scenario(
  "a failed dump saves nothing, and a failed pre command is still followed by the post command",
  async (cluster) => {
    await cluster.addVolume("data");
    await cluster.addPod(["data"], { "dump-command": "false", "pre-command": "false", "post-command": "post" });
    const { items } = await cluster.backUp();
    expect(cluster.steps).toEqual(["inconsistent /data/data", "run false", "run post", "run false"]);
    expect(cluster.remainingSnapshots()).toEqual(["data inconsistent"]);
    expect(items.map(({ gap }) => gap?.reason)).toEqual([
      "the pre command of pod shop/db-0 failed with exit code 1",
      "the dump command of pod shop/db-0 failed with exit code 1",
    ]);
  },
);

scenario("each volume that cannot be saved fails with its reason, and the others are saved", async (cluster) => {
  cluster.startNode("elsewhere", { exists: async () => false });
  await cluster.addVolume("good");
  await cluster.addVolume("excluded", { annotations: { "wherry.io/backup": "false" } });
  await cluster.addVolume("held", { annotations: { "wherry.io/hold": "yes" } });
  await cluster.addVolume("pattern", { annotations: { "wherry.io/backup-exclude": "/*" } });
  await cluster.addVolume("down", { node: "n2" });
  await cluster.addVolume("unshared", { node: "elsewhere" });
  await cluster.addVolume("missing");
  await cluster.files.moveDirectory("/data/missing", "/data/moved");
  await cluster.backUp();
  expect(cluster.remainingSnapshots()).toEqual(["good unused"]);
  expect((await cluster.status("excluded"))?.lastAttempt.result).toBe("excluded");
  const reasons = {
    held: "is held",
    pattern: "matches everything",
    down: "unreachable",
    unshared: "does not see the directory /backups",
    missing: "does not exist on node n1",
  };
  for (const [name, reason] of Object.entries(reasons))
    expect((await cluster.status(name))?.lastAttempt).toMatchObject({
      result: "failed",
      problem: expect.stringContaining(reason),
    });
  await cluster.files.moveDirectory("/data/good/files", "/data/unmounted");
  cluster.mountPoints.delete("/data");
  await cluster.backUp();
  expect((await cluster.status("good"))?.lastAttempt.problem).toContain("is empty, but had data");
});

scenario("a share that vanishes while restic starts gets no new repository in its place", async (cluster) => {
  await cluster.addVolume("data");
  cluster.onListing = async () => {
    for (const file of await cluster.disk.list("/backups")) await cluster.disk.remove(`/backups/${file}`);
    throw new ResticError("NoRepository", "there is no repository");
  };
  await cluster.backUp();
  expect((await cluster.status("data"))?.lastAttempt.problem).toContain("does not see the directory /backups");
});

scenario("without restic, nothing but the archive is written", async (cluster) => {
  await cluster.addVolume("data");
  cluster.hasRestic = false;
  const { backup, items } = await cluster.backUp();
  expect(items).toMatchObject([{ needsSetup: true, gap: { reason: "on node n1, restic is not installed" } }]);
  expect(await cluster.disk.list("/backups")).toEqual([backup]);
});

scenario("a backup waits up to nodeWaitMs for a node that is still starting", async (cluster) => {
  await cluster.addVolume("data", { node: "n2" });
  const pendingBackup = cluster.backUp({}, 120_000);
  while (cluster.nodes.calls.length === 0) await Bun.sleep(1);
  cluster.startNode("n2");
  for (; cluster.nodes.calls.length === 1; await Bun.sleep(1)) cluster.clock.advance(1000);
  await pendingBackup;
  expect(cluster.remainingSnapshots()).toEqual(["data unused"]);
});

scenario("only the archive is written if the volume's node cannot access the destination", async (cluster) => {
  cluster.startNode("elsewhere", { exists: async () => false });
  await cluster.addVolume("data", { node: "elsewhere" });
  const report = await cluster.backUp();
  expect(overallResultOf(report)).toBe("failed");
  expect(await cluster.disk.list("/backups")).toEqual([report.backup]);
});

scenario("fails a whole group if one of its volumes fails, unless that volume was deleted", async (cluster) => {
  await cluster.addVolume("data");
  await cluster.addVolume("wal");
  await cluster.addPod(["data", "wal"]);
  const goodReport = await cluster.backUp();
  await cluster.files.moveDirectory("/data/wal", "/data/moved");
  const failedReport = await cluster.backUp();
  expect(overallResultOf(failedReport)).toBe("failed");
  expect(await cluster.manifest(failedReport.backup)).toMatchObject([
    { snapshot: {}, gap: { cause: "failed", reason: expect.stringContaining("volume shop/wal") } },
    { gap: { cause: "failed" } },
  ]);
  expect((await cluster.status("data"))?.lastGood?.backup).toBe(goodReport.backup);

  cluster.onResticPass = async (consistency) => {
    if (consistency === "frozen") await cluster.client.delete(persistentVolumeKind, { name: "wal" });
  };
  const reportAfterDeletion = await cluster.backUp();
  expect(overallResultOf(reportAfterDeletion)).toBe("saved");
  expect(reportAfterDeletion.items.map(({ gap }) => gap?.cause)).toEqual([undefined, "deleted"]);
});

scenario("backs up bind mounts with their group, and reports the paths that are left out", async (cluster) => {
  await cluster.addVolume("data");
  for (const path of ["/srv/app/db/x", "/srv/app/media/x", "/srv/logs/x"])
    await cluster.files.writeFile(path, new Uint8Array(1), 0o644);
  await cluster.files.writeFile("/srv/app.db", new Uint8Array(1), 0o644);
  const sources = ["data", "/srv/app", "/srv/app/media", "/srv/app.db", "/var/run/docker.sock"];
  await cluster.addPod(sources, { "skip-mounts": "/mnt/2" }, { isCompose: true });
  await cluster.addPod(["/srv/app/db"], {}, { isCompose: true });
  await cluster.addPod(["/srv/logs"]);
  const report = await cluster.backUp();
  expect(cluster.steps.slice(cluster.steps.indexOf("freeze")).sort()).toEqual([
    "freeze",
    "frozen /data/data",
    "frozen /srv/app",
    "frozen /srv/app.db",
    "frozen /srv/app/db",
    "thaw",
  ]);
  expect(overallResultOf(report)).toBe("saved");
  expect((await cluster.manifest(report.backup)).find(({ path }) => path === "/srv/app")?.excludes).toEqual(["/media"]);
  expect(describeMissingData(report).map(({ text }) => text.split(",")[0])).toEqual([
    "bind mount /srv/app/media of shop is left out",
    "host path /srv/logs of shop is left out",
    "system paths and sockets are left out: /var/run/docker.sock",
  ]);

  for (const [settings, cause] of [
    [{}, "on-request"],
    [{ bindMounts: false }, "excluded"],
  ] as const) {
    const { items } = await cluster.backUp(settings);
    expect(items.find(({ item }) => item.path === "/srv/app")?.gap?.cause).toBe(cause);
  }
  const readLastResults = async () =>
    Object.values(await readItemStatuses(cluster.client)).map((one) => one.lastAttempt.result);
  expect((await readLastResults()).sort()).toEqual(["excluded", "good", "good", "good"]);
  await cluster.files.writeFile("/srv/app.db", new Uint8Array(), 0o644);
  cluster.mountPoints.delete("/srv");
  await cluster.client.delete(podKind, { namespace: "shop", name: "db-1" }, { gracePeriodSeconds: 0 });
  expect(describeMissingData(await cluster.backUp()).map(({ text }) => text)).toContainEqual(
    expect.stringContaining("is empty, but had data"),
  );
  expect((await readLastResults()).sort()).toEqual(["excluded", "failed", "inconsistent"]);
});

scenario("a directory that empties is an error only if its disk is gone", async (cluster) => {
  await cluster.addPod(["/srv/inbox"], {}, { isCompose: true });
  for (const [isMounted, result] of [
    [true, "saved"],
    [false, "failed"],
  ] as const) {
    await cluster.files.writeFile("/srv/inbox/scan", new Uint8Array(1), 0o644);
    await cluster.backUp();
    await cluster.files.removeTree("/srv/inbox/scan");
    if (!isMounted) cluster.mountPoints.delete("/srv");
    expect(overallResultOf(await cluster.backUp())).toBe(result);
  }
});

scenario("a path's writers in other namespaces are frozen too", async (cluster) => {
  await cluster.files.writeFile("/srv/shared/file", new Uint8Array(1), 0o644);
  await cluster.addPod(["/srv/shared"], {}, { isCompose: true });
  cluster.containers.length = 0;
  await cluster.addPod(["/srv/shared"], {}, { namespace: "blog" });
  await cluster.backUp();
  expect(cluster.steps).toContain("frozen /srv/shared");
});

scenario("another namespace's pod that mounts a parent path does not decide about the freeze", async (cluster) => {
  await cluster.files.writeFile("/srv/db/file", new Uint8Array(1), 0o644);
  await cluster.addPod(["/srv/db"], {}, { isCompose: true });
  await cluster.addPod(["/srv"], { "freeze-limit": "0" }, { namespace: "files" });
  await cluster.backUp();
  expect(cluster.steps).toContain("frozen /srv/db");
});

scenario("a directory that empties is an error if its disk is not recorded", async (cluster) => {
  await cluster.addPod(["/srv/db"], {}, { isCompose: true });
  await cluster.files.writeFile("/srv/db/file", new Uint8Array(1), 0o644);
  await cluster.backUp();
  await updateItemStatuses(cluster.client, (statuses) =>
    Object.fromEntries(
      Object.entries(statuses).map(([id, status]) => [
        id,
        { ...status, lastGood: status.lastGood && { ...status.lastGood, mountPoint: undefined } },
      ]),
    ),
  );
  await cluster.files.removeTree("/srv/db/file");
  expect(overallResultOf(await cluster.backUp())).toBe("failed");
});

scenario("skips system paths, Wherry's and Docker's directories, and the backup destination", async (cluster) => {
  const links = {
    "/a": "/etc",
    "/b": "/srv/wherry/pki",
    "/c": "/srv/docker/volumes",
    "/d": "/backups",
    "/e": "/e-socket",
  };
  for (const [path, target] of Object.entries(links)) cluster.symlinks.set(path, target);
  await cluster.files.makeDirectory("/srv/shop", 0o755);
  cluster.symlinks.set("/backups", "/srv/shop/[old]").set("/d", "/srv/shop/[old]");
  await cluster.addPod([...Object.keys(links), "/srv"], {}, { isCompose: true });
  const items = await cluster.manifest((await cluster.backUp()).backup);
  expect(items.map(({ gap }) => gap?.cause)).toEqual(["system", "system", "system", "system", "system", undefined]);
  expect(items.at(-1)?.excludes).toEqual(["/wherry", "/docker", "/shop/\\[old\\]"]);
  expect(cluster.remainingSnapshots()).toEqual(["path"]);
});

for (const [fault, settings, options, message] of [
  ["an empty dump", { "dump-command": "silent" }, {}, "printed nothing"],
  ["a dump above the limit", { "dump-command": "large" }, {}, "raise --dump-limit"],
  ["a dump whose pod is not running", { "dump-command": "dump" }, { phase: "Pending" }, "not running"],
  ["a failed pre command", { "pre-command": "false" }, {}, "INCONSISTENT"],
  ["a failed post command", { "post-command": "false" }, {}, "the post command"],
  ["an annotation with an unknown mount path", { mounts: "/typo" }, {}, 'names "/typo"'],
  ["listing a PVC in the skip-mounts annotation", { "skip-mounts": "v0" }, {}, 'names "v0"'],
] as const)
  scenario(`${fault} fails the backup`, async (cluster) => {
    await cluster.addVolume("data");
    await cluster.addPod(["data"], settings, options);
    const report = await cluster.backUp({ dumpLimitBytes: 1024 });
    expect([overallResultOf(report), describeMissingData(report).at(-1)?.text]).toEqual([
      "failed",
      expect.stringContaining(message),
    ]);
    expect(cluster.remainingSnapshots()).not.toContain("dump");
  });

scenario("an image is exported once, and stays while a backup shares it", async (cluster) => {
  const { client, clock, disk } = cluster;
  await client.create(nodeKind, { metadata: { name: "n1" } });
  await cluster.addPod([], {}, { image: "db:1" });
  cluster.pull("db:1", "a");
  const first = await cluster.backUp();
  const second = await cluster.backUp();
  cluster.pull("db:1", "b");
  const third = await cluster.backUp();
  expect(cluster.steps).toEqual(["export db:1", "export db:1"]);
  expect([first, second, third].map(({ items }) => items[0]?.saved?.snapshotId)).toEqual(["0", "0", "1"]);
  const directory = directoryDestination(disk, "/backups");
  // The fake repository has no files.
  const contains = async (name: string) => name.endsWith("/config") || directory.contains(name);
  const snapshotsAfterExpiring = async (...files: string[]) => {
    const schedule = { keep: 1, adopted: { clusterId: "1", files } };
    const retention = {
      schedule,
      owner: { cluster: "a", writer: "b" },
      storeClusterId: "1",
      latestBackup: third.backup,
    };
    const options = {
      destination: { ...directory, contains },
      target: { to: "/backups" },
      retention,
      previousCheck: undefined,
    };
    const { kept, pruned } = await maintainDestination(
      { client, clock, nodeRpc: cluster.nodes.adminRpc },
      options,
      signal,
    );
    expect([kept, pruned.problem]).toEqual([[], undefined]);
    return cluster.snapshots.map(({ id }) => id);
  };
  expect(await snapshotsAfterExpiring(first.backup)).toEqual(["0", "1"]);
  expect(await snapshotsAfterExpiring(first.backup, second.backup)).toEqual(["1"]);
});

scenario("a deploy's backup waits only for the image that is being exported", async (cluster) => {
  const { client, steps } = cluster;
  await client.create(nodeKind, { metadata: { name: "n1" } });
  for (const [namespace, image] of Object.entries({ shop: "db:1", tenant: "web:1" })) {
    await cluster.addPod([], {}, { namespace, image });
    cluster.pull(image, namespace);
  }
  const exported = Promise.withResolvers<void>();
  cluster.onExport = () => exported.promise;
  const full = cluster.backUp();
  await cluster.advanceUntil(() => steps.length > 0);
  const backup = backupName(cluster.clock.now(), { cluster: "0123abcd", fork: "release-of-shop" });
  await cluster.addVolume("data");
  const forDeploy = cluster.backUp({}, 0, { name: backup, only: new Set(["claim/shop/data"]) });
  const runningBackups = async () =>
    (await cluster.nodes.adminRpc.call("n1", preflightOperation, { images: [] })).runningBackups ?? [];
  await cluster.advanceUntil(async () => (await runningBackups()).includes(backup));
  exported.resolve();
  await cluster.advanceUntil(() => steps.includes("export web:1"));
  await Promise.all([full, forDeploy]);
  expect(steps).toEqual(["export db:1", expect.stringContaining("/data/data"), "export web:1"]);
});

scenario("an image that is left out or cannot be exported does not fail the backup", async (cluster) => {
  await cluster.addVolume("data");
  await cluster.addPod([], {}, { image: "broken:1" });
  cluster.pull("broken:1", "a");
  for (const [publicImages, severity] of [
    [false, "note"],
    [true, "warning"],
  ] as const) {
    const report = await cluster.backUp({ publicImages });
    expect([overallResultOf(report), ...describeMissingData(report)]).toEqual([
      "saved",
      { severity, text: expect.stringContaining("image broken:1") },
    ]);
  }
});

scenario("reports an invalid image name as a warning", async (cluster) => {
  await cluster.addVolume("data");
  await cluster.addPod([], {}, { namespace: "tenant", image: `${"a".repeat(300)}:1` });
  const report = await cluster.backUp();
  expect([overallResultOf(report), report.warnings.length, cluster.remainingSnapshots()]).toEqual([
    "saved",
    1,
    ["data unused"],
  ]);
});

for (const isShort of [false, true])
  scenario(`a slow dump ${isShort ? "runs alone if memory is short" : "lets the next one start"}`, async (cluster) => {
    cluster.isMemoryShort = isShort;
    await cluster.client.create(namespaceKind, { metadata: { name: "early" } });
    for (const namespace of ["early", "shop"]) await cluster.addPod([], { "dump-command": "hang" }, { namespace });
    let isDone = false;
    const startsMs: number[] = [];
    const backup = cluster.backUp({ commandLimitMs: 120_000 }).finally(() => {
      isDone = true;
    });
    while (!isDone) {
      await new Promise((resolve) => setTimeout(resolve, 1));
      if (cluster.steps.filter((step) => step === "run hang").length > startsMs.length)
        startsMs.push(cluster.clock.now());
      if (startsMs.length > 0) cluster.clock.advance(1000);
    }
    await backup;
    const [first = 0, second = 0] = startsMs;
    expect([startsMs.length, second - first > 100_000]).toEqual([2, isShort]);
  });

for (const node of ["n1", "n2"])
  for (const [command, text] of [
    ["pre", "hang"],
    ["post", "hang"],
    ["dump", "hang"],
    ["dump", "large hang"],
  ] as const)
    scenario(
      `a hanging ${command} command ("${text}") on ${node} is stopped without delaying other namespaces`,
      async (cluster) => {
        cluster.startNode("n2");
        // The name "early" sorts before "shop", so the hanging commands start first.
        await cluster.client.create(namespaceKind, { metadata: { name: "early" } });
        for (const name of ["one", "two"]) {
          await cluster.addVolume(name, { namespace: "early", node });
          await cluster.addPod(
            [name],
            { [`${command}-command`]: text, "command-timeout": "24h" },
            { namespace: "early", node },
          );
        }
        await cluster.addVolume("data");
        await cluster.addPod(["data"], { "pre-command": "pre", "dump-command": "dump" });
        const startedMs = cluster.clock.now();
        let verdict: string | undefined;
        const pendingBackup = cluster.backUp({ commandLimitMs: 120_000 }).then((report) => {
          verdict = overallResultOf(report);
          return report;
        });
        await cluster.advanceUntil(async () => (await cluster.status("data"))?.lastGood !== undefined);
        await cluster.advanceUntil(() => cluster.remainingSnapshots().includes("dump"));
        expect(cluster.clock.now() - startedMs).toBeLessThan(100_000);
        await cluster.advanceUntil(() => verdict !== undefined);
        expect([verdict, describeMissingData(await pendingBackup).at(-1)?.text]).toEqual([
          "failed",
          expect.stringContaining("--command-limit"),
        ]);
        expect(cluster.steps.filter((step) => step === `run ${text}`)).toHaveLength(1);
        if (node === "n1") expect(cluster.maxConcurrentResticRuns).toBe(text === "large hang" ? 2 : 1);
      },
    );

test("the progress text includes the rate and the remaining time", () => {
  const progress = { subject: "volume shop/data", doneBytes: 120e6, totalBytes: 1200e6, elapsedSeconds: 3 };
  expect(describeProgress(progress)).toBe("volume shop/data: 120 MB of 1.2 GB, 40 MB/s, 27s left");
});
