import { expect, test } from "bun:test";
import { defaultEvictionSettings } from "../../../node/eviction/settings.ts";
import { SimulatedDisk } from "../../../sim/devices/disk.ts";
import { SimPodFiles } from "../../../sim/devices/host.ts";
import { SimDiskStats } from "../../../sim/devices/kernel_files.ts";
import { SimStorageDirectories } from "../../../sim/devices/storage_directories.ts";
import { type Simulation, simulate } from "../../../sim/simulation.ts";
import { NodeTrash, trashIndexName } from "./node_trash.ts";
import type { TrashItem } from "./trash.ts";

const hourMs = 3_600_000;
const dayMs = 24 * hourMs;
const base = "/mnt/ssd";

async function setUp({ clock, random, log, signal }: Simulation, retentionMs = 7 * dayMs) {
  // Advances the simulated clock until `work` settles.
  const complete = <T>(work: Promise<T>) => clock.complete(work, 60_000);
  const files = new SimPodFiles();
  const directories = new SimStorageDirectories(files);
  const disk = new SimulatedDisk({ random: random.fork(), clock });
  const diskStats = new SimDiskStats();
  // An entry holds 1 GiB, unless its name ends in a size such as "5MiB".
  diskStats.usedBytes = async (paths) =>
    new Map(paths.map((path) => [path, Number(/_([\d.]+)MiB$/.exec(path)?.[1] ?? 1024) * 2 ** 20]));
  await complete(disk.makeDirectory("/data"));
  const { thresholds } = defaultEvictionSettings;
  const paths = { dataDir: "/data", baseDirectory: "/data/storage" };
  let stop = new AbortController();
  signal.addEventListener("abort", () => stop.abort());
  // Starts a NodeTrash. A second call stops the previous instance, which simulates a restart. `isClaimRestored` reports
  // whether a cluster restore has brought back the PVC of a trash entry.
  const start = (isClaimRestored?: () => Promise<boolean>) => {
    stop.abort();
    stop = new AbortController();
    const trash = new NodeTrash({
      clock,
      random,
      log,
      disk,
      directories,
      diskStats,
      retentionMs,
      thresholds,
      isClaimRestored,
      ...paths,
    });
    void trash.run(stop.signal);
    return trash;
  };
  // Creates a volume with one file, and moves it to the trash.
  const put = async (trash: NodeTrash, name: string, storage?: string) => {
    await directories.create(`${base}/${name}`);
    await files.writeFile(`${base}/${name}/file`, new TextEncoder().encode(name), 0o644);
    const volume = { metadata: { name }, spec: {} } as TrashItem["volume"];
    await clock.advance(1000);
    return complete(trash.put({ path: `${base}/${name}`, reason: "deleted", volume, ...(storage ? { storage } : {}) }));
  };
  // Lists the names of the volumes in the trash.
  const names = async (trash: NodeTrash) => (await complete(trash.list())).map(({ volume }) => volume.metadata.name);
  return { clock, complete, files, directories, disk, diskStats, start, put, names };
}

test("data is kept for the full retention period, even if the wall clock jumps forward", () =>
  simulate(1, async (sim) => {
    const { clock, files, start, put, names } = await setUp(sim, dayMs);
    const trash = start();
    await put(trash, "a");
    clock.jumpWallClock(400 * dayMs);
    await clock.advance(dayMs - hourMs);
    expect(await names(trash)).toEqual(["a"]);
    await clock.advance(2 * hourMs);
    expect(await files.list(`${base}/.trash`)).toEqual([]);
  }));

test("data does not expire if its claim was restored, or while that check hangs", () =>
  simulate(1, async (sim) => {
    const { clock, start, put, names } = await setUp(sim, hourMs);
    let isClaimRestored = () => new Promise<boolean>(() => {});
    const trash = start(() => isClaimRestored());
    await put(trash, "a");
    await clock.advance(2 * hourMs);
    isClaimRestored = async () => true;
    await clock.advance(hourMs);
    isClaimRestored = async () => false;
    await put(trash, "b");
    await clock.advance(2 * hourMs);
    expect(await names(trash)).toEqual(["a"]);
  }));

test("an interrupted purge is finished even if the claim is restored", () =>
  simulate(1, async (sim) => {
    const { clock, files, directories, start, put } = await setUp(sim);
    const trash = start(async () => true);
    const { path = "" } = (await put(trash, "a")) ?? {};
    await directories.move(path, `${path}.purging`);
    await clock.advance(hourMs);
    expect(await files.list(`${base}/.trash`)).toEqual([]);
  }));

test("disk pressure does not purge data once the claim is restored", () =>
  simulate(1, async (sim) => {
    const { clock, diskStats, start, put, names } = await setUp(sim);
    let isRestored = false;
    const trash = start(async () => isRestored);
    await put(trash, "a");
    await clock.advance(hourMs);
    isRestored = true;
    diskStats.stats = { ...diskStats.stats, availableBytes: 0 };
    await clock.advance(3 * 60_000);
    expect(await names(trash)).toEqual(["a"]);
  }));

test("nothing is purged if the clock is wrong at startup but is corrected within 12 hours", () =>
  simulate(1, async (sim) => {
    const { clock, start, put, names } = await setUp(sim);
    await put(start(), "a");
    clock.jumpWallClock(400 * dayMs);
    const trash = start();
    await clock.advance(11 * hourMs);
    clock.jumpWallClock(-400 * dayMs);
    await clock.advance(3 * hourMs);
    expect(await names(trash)).toEqual(["a"]);
  }));

test("on a full disk, purges the oldest entries first and stops once there is enough space", () =>
  simulate(1, async (sim) => {
    const { clock, diskStats, start, put, names } = await setUp(sim);
    const trash = start();
    for (const name of ["c", "a", "b"]) await put(trash, name, name === "c" ? "subvolume" : undefined);
    const statsWithFreeSpace = diskStats.stats;
    const removed: string[] = [];
    trash.registerStorage("subvolume", {
      async remove(path) {
        removed.push(path);
        diskStats.stats = statsWithFreeSpace;
      },
    });
    diskStats.stats = { ...statsWithFreeSpace, availableBytes: 0 };
    await clock.advance(3 * 60_000);
    expect(await names(trash)).toEqual(["a", "b"]);
    expect(removed[0]).toEndWith("_c.purging");
  }));

test.each([
  [1900, ["1MiB"], ["1MiB"]],
  [1900, ["1MiB", "900MiB"], ["1MiB"]],
  [1900, ["300MiB", "301MiB", "302MiB"], ["300MiB"]],
  [0, ["1MiB", "300MiB"], ["1MiB"]],
])("with %d MiB free, the entries of %j that free no real space stay", (freeMiB, entries, kept) =>
  simulate(1, async (sim) => {
    const { clock, diskStats, start, put, names } = await setUp(sim);
    const trash = start();
    for (const name of entries) await put(trash, name);
    diskStats.stats = { ...diskStats.stats, availableBytes: freeMiB * 2 ** 20 };
    await clock.advance(5 * 60_000);
    expect(await names(trash)).toEqual(kept);
  }),
);

test("a large disk keeps its entries while gigabytes are free, even if that is under 1%", () =>
  simulate(1, async (sim) => {
    const { clock, diskStats, start, put, names } = await setUp(sim);
    const trash = start();
    await put(trash, "a");
    diskStats.stats = { ...diskStats.stats, sizeBytes: 2e12, availableBytes: 10e9 };
    await clock.advance(10 * 60_000);
    expect(await names(trash)).toEqual(["a"]);
  }));

test("partly purged data cannot be recovered, and is removed after a restart", () =>
  simulate(1, async (sim) => {
    const { clock, complete, files, directories, disk, start, put } = await setUp(sim);
    const trash = start();
    const id = (await put(trash, "a"))?.id ?? "";
    const { remove } = directories;
    directories.remove = () => Promise.reject(new Error("I/O error"));
    expect(await complete(trash.purge(id).catch(String))).toContain("I/O error");
    expect(await complete(trash.recover(id, `${base}/a`).catch(String))).toContain("has expired or was purged");
    directories.remove = remove;
    start();
    await clock.advance(2 * 60_000);
    expect([await files.list(`${base}/.trash`), await complete(disk.list(`${base}/.trash`))]).toEqual([[], []]);
  }));

test("recovery is idempotent, and rejects a destination that exists or is in another directory", () =>
  simulate(1, async (sim) => {
    const { complete, files, directories, start, put } = await setUp(sim);
    const trash = start();
    const id = (await put(trash, "a"))?.id ?? "";
    await directories.create(`${base}/taken`);
    expect(await complete(trash.recover(id, `${base}/taken`).catch(String))).toContain("already exists");
    expect(await complete(trash.recover(id, "/other/a").catch(String))).toContain(`is not in ${base}`);
    await complete(trash.recover(id, `${base}/a`));
    await complete(trash.recover(id, `${base}/a`));
    expect(files.text(`${base}/a/file`)).toBe("a");
  }));

test("a retention of 0 deletes data at once", () =>
  simulate(1, async (sim) => {
    const { files, start, put } = await setUp(sim, 0);
    expect(await put(start(), "a")).toBeUndefined();
    expect(await files.list(base)).toEqual([]);
  }));

test("disk pressure purges the leftovers of a move first, and never purges data that a restore replaced", () =>
  simulate(1, async (sim) => {
    const { clock, complete, files, directories, diskStats, start, names } = await setUp(sim, hourMs);
    const trash = start();
    const put = async (name: string, item: Omit<TrashItem, "path">, isEmpty = false) => {
      await directories.create(`${base}/${name}`);
      if (!isEmpty) await files.writeFile(`${base}/${name}/file`, new TextEncoder().encode(name), 0o644);
      await clock.advance(1000);
      const volume = { metadata: { name }, spec: {} } as TrashItem["volume"];
      await complete(trash.put({ path: `${base}/${name}`, volume, ...item }));
    };
    // `reason` says why the data is in the trash. "restored" means that a restore replaced the data. "moved" means that
    // the volume has moved, so the data also exists elsewhere.
    await put("restored", { reason: "restored", replacement: { timeMs: 0 } });
    await put("legacy", { reason: "restored" });
    await put("deleted", { reason: "deleted" });
    await put("moved", { reason: "moved" });
    await complete(trash.purgeLeastValuable(base));
    expect(await names(trash)).toEqual(["restored", "legacy", "deleted"]);
    // Replaced data does not normally expire, but this entry does because it is empty.
    await put("empty", { reason: "replaced", replacement: { timeMs: 0 } }, /* isEmpty */ true);
    await clock.advance(2 * hourMs);
    diskStats.stats = { ...diskStats.stats, availableBytes: 0 };
    await clock.advance(3 * 60_000);
    expect(await complete(trash.purgeLeastValuable(base))).toBe(false);
    expect(await names(trash)).toEqual(["restored", "legacy"]);
  }));

test("a restore finds the trash that an uninstall has left, but not that of another node on this host", () =>
  simulate(1, async (sim) => {
    const { complete, disk, start } = await setUp(sim);
    const trash = start();
    for (const dataDir of ["/original", "/uninstalled"]) {
      for (const path of [dataDir, `${dataDir}/storage`, `${dataDir}/storage/.trash`])
        await complete(disk.makeDirectory(path));
      if (dataDir === "/original")
        await complete(disk.writeFileAtomic(`${dataDir}/${trashIndexName}`, Buffer.from("{}")));
      const volume = { metadata: { name: "a" }, spec: { local: { path: `${dataDir}/storage/a` } } };
      await complete(trash.indexTrashOf(volume as NonNullable<TrashItem["volume"]>));
    }
    const index = JSON.parse(Buffer.from(await complete(disk.readFile(`/data/${trashIndexName}`))).toString());
    expect(index.baseDirectories).toEqual(["/uninstalled/storage"]);
  }));
