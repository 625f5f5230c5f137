import { expect, test } from "bun:test";
import { readdirSync, statSync, writeFileSync } from "node:fs";
import { silentLog } from "../../../api/registry/cluster.test_support.ts";
import { realClock } from "../../../env/real/clock.ts";
import { realDisk } from "../../../env/real/fs/disk.ts";
import type { Threshold } from "../../../node/eviction/thresholds.ts";
import type { DataKind } from "../../../wherry_api/storage/app_files.ts";
import { temporaryDirectory } from "./node.test_support.ts";
import type { FoundFile } from "./records.ts";
import { SavedSets } from "./saved_sets.ts";

const block = 4096;
const threshold: Threshold = { signal: "nodefs.available", minAvailable: { quantity: 8 * block }, graceMs: 0 };

/** Files with the same first letter of their name, and the same size, have the same content. */
function file(name: string, blocks: number, kind?: DataKind, more?: Partial<FoundFile>): FoundFile {
  const owner = { mode: 0o644, uid: 1, gid: 1 };
  return { path: `/${name}`, bytes: blocks * block, modifiedMs: 0, ...owner, kind, isFromStart: false, ...more };
}

/** The disk has 100 blocks, so an app may use 15, and the server 25. */
function setUp() {
  const directory = temporaryDirectory();
  const objects = `${directory.path}/objects`;
  const state = { otherBlocks: 0, skippedMs: 0, lost: [] as string[], count: 0 };
  const objectNames = async () => ((await realDisk.exists(objects)) ? readdirSync(objects) : []);
  const usedBlocks = async () =>
    (await objectNames()).reduce((sum, name) => sum + statSync(`${objects}/${name}`).size, 0) / block;
  const clock = {
    schedule: realClock.schedule,
    now: () => state.skippedMs,
    monotonicMs: () => state.skippedMs,
  };
  const open = async () => {
    const sets = new SavedSets({
      clock,
      log: silentLog,
      disk: realDisk,
      directory: directory.path,
      retentionMs: 1000,
      thresholds: [threshold],
      diskStats: {
        async fileSystem() {
          const freeBytes = (100 - state.otherBlocks - (await usedBlocks())) * block;
          return { sizeBytes: 100 * block, freeBytes, availableBytes: freeBytes, inodes: 0, freeInodes: 0 };
        },
      },
      onLost: (_, message) => state.lost.push(message),
    });
    await sets.load();
    const save = (
      app: string,
      files: readonly FoundFile[],
      onOpen = () => {},
      signal = new AbortController().signal,
    ) => {
      const origin = { id: `c${++state.count}`, namespace: app, app, service: "web", createdMs: 0, startedMs: 0 };
      if (files.some(({ isDeclined }) => isDeclined)) Object.assign(origin, { isReplaced: true });
      const openFile = async (path: string) => {
        onOpen();
        const bytes = files.find((one) => one.path === path)?.bytes ?? 0;
        const read = async (_: number, length: number) => new Uint8Array(length).fill(path.charCodeAt(1));
        return { bytes, read, close: async () => {} };
      };
      return sets.save({ origin, stoppedMs: state.count, savedMs: clock.now(), files, gaps: [] }, openFile, signal);
    };
    const describe = () =>
      Promise.all(
        sets.list().map(async ({ origin, gaps }) => {
          const names = (await sets.filesOf(origin.id)).map(({ path }) => path.slice(1));
          return [...names, ...gaps.map(({ reason, isData }) => `${reason}${isData ? "!" : ""}`)].join(" ");
        }),
      );
    return { sets, save, describe };
  };
  return { ...directory, state, objects, usedBlocks, open };
}

test("identical files are stored once, only for root, until their last set is purged", async () => {
  using store = setUp();
  const { sets, save } = await store.open();
  await save("shop", [file("a1", 9, "picture"), file("a2", 9, "picture")]);
  await save("shop", [file("a3", 9, "picture")]);
  expect(await store.usedBlocks()).toBe(9);
  const paths = readdirSync(store.path, { recursive: true, encoding: "utf8" });
  expect(paths.filter((path) => statSync(`${store.path}/${path}`).mode & 0o077)).toEqual([]);
  await sets.purge(["c1"]);
  expect([await (await store.open()).describe(), await store.usedBlocks()]).toEqual([["a3"], 9]);
  await sets.purge(["c2", "unknown"]);
  expect(await store.usedBlocks()).toBe(0);
});

test("other files give way to data, and new data never pushes out older data", async () => {
  using store = setUp();
  const { save, describe } = await store.open();
  await save("shop", [file("a", 6), file("b", 6, "picture"), file("c", 7)]);
  expect(await describe()).toEqual(["a b size"]);
  await save("shop", [file("d", 16, "media")]);
  expect(await describe()).toEqual(["a b size", "size!"]);
  await save("shop", [file("e", 6, "picture"), file("f", 8, "database")]);
  expect(await describe()).toEqual(["b size size", "size!", "f size!"]);
  await save("blog", [file("g", 10, "picture"), file("h", 11, "picture")]);
  await save("wiki", [file("i", 2, "picture")]);
  expect((await describe()).slice(3)).toEqual(["g size!", "size!"]);
  expect([await store.usedBlocks(), store.state.lost.length]).toEqual([24, 4]);
});

test("a database is kept with its journal, or not at all", async () => {
  using store = setUp();
  const { save, describe } = await store.open();
  await save("shop", [file("db", 1, "database"), file("wal", 15, "database", { journalOf: "/db" })]);
  expect(await describe()).toEqual(["size!"]);
});

test("nothing is saved into disk pressure, and under it other files go before data", async () => {
  using store = setUp();
  const { sets, save, describe } = await store.open();
  await save("shop", [file("a", 4), file("b", 8, "picture")]);
  await save("blog", [file("c", 1, "database")]);
  store.state.otherBlocks = 77;
  await save("wiki", [file("d", 1)]);
  await sets.reclaim(threshold);
  expect(await describe()).toEqual(["a b", "c", "diskPressure"]);
  store.state.otherBlocks = 81;
  await sets.reclaim(threshold);
  expect((await describe()).slice(0, 2)).toEqual(["b diskPressure", "c"]);
  store.state.otherBlocks = 95;
  await sets.reclaim(threshold);
  expect((await describe()).slice(0, 2)).toEqual(["diskPressure diskPressure!", "c"]);
  expect(store.state.lost).toEqual([expect.stringContaining("purged early")]);
});

test("under disk pressure, restored files go first, then the largest data, and databases last", async () => {
  using store = setUp();
  const { sets, save, describe } = await store.open();
  const pictures = [file("a", 4, "picture"), file("b", 2, "picture"), file("c", 3, "picture")];
  await save("shop", [...pictures, file("d", 5, "database")]);
  await sets.markRestored("c1", ["/a"]);
  for (const [otherBlocks, left] of [
    [80, "b c d diskPressure"],
    [84, "b d diskPressure diskPressure!"],
    [86, "d diskPressure diskPressure!"],
  ] as const) {
    store.state.otherBlocks = otherBlocks;
    await sets.reclaim(threshold);
    expect(await describe()).toEqual([left]);
  }
  expect(sets.list()[0]?.gaps[1]).toMatchObject({ count: 2, message: expect.stringContaining("purged early") });
});

test("at the app's limit, restored files give way, and a restore can still keep what it replaces", async () => {
  using store = setUp();
  const { sets, save, describe } = await store.open();
  await save("shop", [file("a", 14, "picture"), file("b", 1, "database")]);
  await save("shop", [file("r", 1, "database", { isDeclined: true })]);
  expect(await describe()).toEqual(["a b", "r"]);
  await sets.markRestored("c1", ["/a"]);
  await save("shop", [file("c", 9, "picture")]);
  expect([await describe(), store.state.lost]).toEqual([["b size", "r", "c"], []]);
});

test("a forecast counts the data that the limits or the disk have no room for", async () => {
  using store = setUp();
  const { sets, save } = await store.open();
  await save("shop", [file("a", 6, "picture"), file("b", 6)]);
  const origin = { id: "", namespace: "shop", app: "shop", service: "web", createdMs: 0, startedMs: 0 };
  const pictures = (count: number) => Array.from({ length: count }, (_, at) => file(`p${at}`, 1, "picture"));
  expect(await sets.forecast(origin, [...pictures(9), file("other", 9)])).toEqual([]);
  expect(await sets.forecast(origin, pictures(12))).toMatchObject([{ reason: "size", isData: true, count: 3 }]);
  expect(await sets.forecast(origin, pictures(5), pictures(5))).toMatchObject([{ count: 1 }]);
  store.state.otherBlocks = 75;
  expect(await sets.forecast(origin, pictures(5))).toMatchObject([{ reason: "diskPressure", count: 2 }]);
});

test("a file that cannot fit is not read", async () => {
  using store = setUp();
  const { save, describe } = await store.open();
  store.state.otherBlocks = 95;
  let openCount = 0;
  await save("shop", [file("a", 3), file("b", 3, "picture")], () => openCount++);
  expect([await describe(), openCount]).toEqual([["diskPressure! diskPressure"], 0]);
});

test("a crash loop neither fills the list nor pushes out data", async () => {
  using store = setUp();
  const { sets, save } = await store.open();
  await save("shop", [file("a", 1, "picture")]);
  for (let i = 0; i < 14; i++) await save("shop", [file("db", 1, "database", { isFromStart: true })]);
  for (let i = 0; i < 3; i++) await save("shop", [file("conf", 1, undefined, { isFromStart: true })]);
  expect(sets.list().map(({ stoppedMs }) => stoppedMs)).toEqual([1, 2, 3, 4, 5, 6, 11, 12, 13, 14, 15, 18]);
});

test("a save that takes too long keeps what it has, and an interrupted one leaves nothing", async () => {
  using store = setUp();
  const { save, describe } = await store.open();
  await save("shop", [file("a", 1, "picture"), file("b", 1, "database")], () => (store.state.skippedMs += 240_000));
  expect(await describe()).toEqual(["b time!"]);
  const stop = new AbortController();
  await expect(save("shop", [file("c", 1)], () => stop.abort(), stop.signal)).rejects.toThrow();
  for (const path of [`${store.objects}/incoming`, `${store.path}/sets/c9.json.tmp`]) writeFileSync(path, "half");
  expect([await (await store.open()).describe(), await store.usedBlocks()]).toEqual([["b time!"], 1]);
  expect(readdirSync(`${store.path}/sets`)).toEqual(["c1.json"]);
});

test("a damaged record loses only its own set", async () => {
  using store = setUp();
  const { save, describe } = await store.open();
  await save("shop", [file("a", 1, "picture")]);
  writeFileSync(`${store.path}/sets/c1.json`, "{");
  await save("shop", [file("b", 1, "picture")]);
  expect(await describe()).toEqual(["b"]);
});

test("restored files are no longer a place, and sets expire", async () => {
  using store = setUp();
  const { sets, save } = await store.open();
  const placed = (name: string) => file(name, 1, "database", { place: { path: `/${name}`, isBesideCode: false } });
  await save("shop", [placed("a"), placed("b")]);
  await sets.markRestored("c1", ["/a"]);
  await sets.purgeExpired();
  expect(sets.list()).toMatchObject([{ restoredCount: 1, places: [{ path: "/b" }] }]);
  store.state.skippedMs += 1000;
  await sets.purgeExpired();
  expect([sets.list(), await store.usedBlocks()]).toEqual([[], 0]);
});
