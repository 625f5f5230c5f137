import { expect, test } from "bun:test";
import { silentLog } from "../../../api/registry/cluster.test_support.ts";
import { type Disk, DiskError } from "../../../env/disk.ts";
import { realClock } from "../../../env/real/clock.ts";
import { realDisk } from "../../../env/real/fs/disk.ts";
import { temporaryDirectory } from "./node.test_support.ts";
import { digestOf } from "./objects.ts";
import { SavedSets } from "./saved_sets.ts";

const paths = Array.from({ length: 40 }, (_, index) => `/${index + 10}`);
const digestAt = (path: string) => digestOf(new Blob([path]).stream());

/** Saves files that contain their paths. Returns the saved paths, and the writes and syncs in their order. */
async function save(directory: string, { missing = "", unsyncable = "", leftOver = "" } = {}) {
  const calls: string[] = [];
  const disk: Disk = {
    ...realDisk,
    async open(path, options) {
      const file = await realDisk.open(path, options);
      const write = file.write.bind(file);
      const sync = file.sync.bind(file);
      file.write = (offset, bytes) => write(offset, bytes).then(() => void calls.push("write"));
      file.sync = async () => {
        if (path.endsWith(await digestAt(unsyncable))) throw new DiskError("sync", path, "EIO");
        await sync();
        calls.push("sync one");
      };
      return file;
    },
    async trySyncTogether(files) {
      const isSynced = unsyncable === "" && (await realDisk.trySyncTogether(files));
      if (isSynced) calls.push(`sync ${files.length}`);
      return isSynced;
    },
    syncDirectory: (path) => realDisk.syncDirectory(path).then(() => void calls.push("sync names")),
    writeFileAtomic: (path, bytes) => realDisk.writeFileAtomic(path, bytes).then(() => void calls.push("record")),
  };
  const room = { sizeBytes: 1e9, freeBytes: 1e9, availableBytes: 1e9, inodes: 0, freeInodes: 0 };
  const limits = { retentionMs: 1000, thresholds: [], diskStats: { fileSystem: async () => room } };
  const sets = new SavedSets({ ...limits, clock: realClock, log: silentLog, disk, directory, onLost() {} });
  for (const name of ["objects", "sets"]) await realDisk.makeDirectory(`${directory}/${name}`);
  await sets.load();
  if (leftOver) await realDisk.writeFileAtomic(`${directory}/objects/${await digestAt(leftOver)}`, Buffer.from("cut"));
  const origin = { id: "c1", namespace: "shop", app: "shop", service: "web", createdMs: 0, startedMs: 0 };
  const files = paths.map((path) => ({ path, bytes: 3, modifiedMs: 0, mode: 0, uid: 0, gid: 0, isFromStart: false }));
  const open = async (path: string) =>
    path === missing ? undefined : { bytes: 3, read: async () => Buffer.from(path), close: async () => {} };
  await sets.save({ origin, stoppedMs: 0, savedMs: 0, files, gaps: [] }, open, new AbortController().signal);
  const saved = await sets.filesOf("c1");
  for (const { path, digest } of saved) expect(await Bun.file(`${directory}/objects/${digest}`).text()).toBe(path);
  return { calls, saved: saved.map(({ path }) => path), gaps: sets.list()[0]?.gaps };
}

test("small files are synced together, and then their names, before the record is written", async () => {
  using directory = temporaryDirectory();
  const { calls, saved } = await save(directory.path, { leftOver: "/20" });
  expect(calls).toEqual([...paths.map(() => "write"), "sync 40", "sync names", "record"]);
  expect(saved).toEqual(paths);
});

test("a file that cannot be read or synced is a gap, and the rest of its batch is saved", async () => {
  using directory = temporaryDirectory();
  const { saved, gaps } = await save(directory.path, { missing: "/12", unsyncable: "/33" });
  expect(saved).toEqual(paths.filter((path) => path !== "/12" && path !== "/33"));
  expect(gaps?.map(({ count }) => count)).toEqual([1, 1]);
});

test("a sync of many files fails if one of them does", async () => {
  using directory = temporaryDirectory();
  const existing = paths.map(() => directory.path);
  expect(await realDisk.trySyncTogether([...existing, `${directory.path}/missing`])).toBe(false);
});
