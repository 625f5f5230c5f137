import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { spawnSync } from "node:child_process";
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statfsSync,
  statSync,
} from "node:fs";
import { open, writeFile } from "node:fs/promises";
import { basename, join } from "node:path";
import { unmountAll } from "../../../../env/real/fs/mounts.ts";
import { until } from "../../../../env/real/real.test_support.ts";
import { defaultThresholdFlags } from "../../../../node/eviction/settings.ts";
import { parseThresholds } from "../../../../node/eviction/thresholds.ts";
import { expectErrorCode, poolContract } from "../pool_contract.ts";
import { btrfs, runWithDefaults, showSubvolume } from "./btrfs.ts";
import { BtrfsPool } from "./btrfs_pool.ts";
import { unmountPoolImage } from "./unmount_pool.ts";

setDefaultTimeout(120_000);

const mebibyte = 2 ** 20;
const headroomBytes = 128 * mebibyte;
const canRun =
  process.getuid?.() === 0 && (await new BtrfsPool({ dataDir: "/var/tmp" }).unsupportedReason()) === undefined;

// A pool is the btrfs file system in which a node stores its replicated volumes. By default, it is inside an image
// file.
describe.skipIf(!canRun)("the btrfs pool (needs root) (needs btrfs)", () => {
  let directory: string;
  let nodes: readonly [ReturnType<typeof createNode>, ReturnType<typeof createNode>];

  function createNode(name: string, poolPath?: string) {
    const dataDir = join(directory, name);
    mkdirSync(dataDir, { recursive: true });
    const pool = new BtrfsPool({ dataDir, poolPath, headroomBytes });
    const writeInDirectory = (path: string, file: string, text: string) => writeFile(join(path, file), text);
    return {
      pool,
      dataDir,
      image: join(dataDir, "pool.img"),
      writeInDirectory,
      write: (volume: string, file: string, text: string) => writeInDirectory(pool.dataPath(volume), file, text),
      async read(volume: string, snapshot?: string) {
        const path = snapshot === undefined ? pool.dataPath(volume) : pool.snapshotPath(volume, snapshot);
        return Object.fromEntries(readdirSync(path).map((file) => [file, readFileSync(join(path, file), "utf8")]));
      },
      createNestedSubvolume: async (volume: string, file: string) =>
        void (await btrfs("subvolume", "create", join(pool.dataPath(volume), file))),
    };
  }

  const deviceOf = async (image: string) =>
    (await runWithDefaults("losetup", "-nO", "NAME", "-j", image)).stdout.trim();

  beforeAll(() => {
    directory = mkdtempSync("/var/tmp/wherry-pool-");
    nodes = [createNode("a"), createNode("b")];
  });
  afterAll(async () => {
    // A mount namespace that another test created meanwhile has a copy of each pool, which keeps the pool's disk busy.
    await unmountAll(directory, /* lazily */ true);
    rmSync(directory, { recursive: true });
  });

  /** Mounts a new file system of this size at DIRECTORY/NAME. */
  async function mountDisk(name: string, bytes: number, ...mkfs: [string, ...string[]]): Promise<string> {
    const path = join(directory, name);
    mkdirSync(path);
    await runWithDefaults("truncate", "--size", String(bytes), `${path}.img`);
    await runWithDefaults(...mkfs, `${path}.img`);
    await runWithDefaults("mount", "-o", "loop,noatime", `${path}.img`, path);
    return path;
  }
  const shell = (path: string, script: string) => runWithDefaults("sh", "-ec", `cd "$0"; ${script}`, path);
  const { signal } = new AbortController();
  const copy = (from: BtrfsPool, to: BtrfsPool, volume: string, name: string, parent?: string) =>
    to.receive(volume, name, from.send(volume, name, parent, signal), signal);

  poolContract(
    () => nodes,
    async () => createNode("on-partition", await mountDisk("partition", 200 * mebibyte, "mkfs.btrfs", "-q")),
  );

  test("sparse files stay sparse through incremental transfers in both directions", async () => {
    const [{ pool: a }, { pool: b }] = nodes;
    const describeFiles = async (path: string) => (await shell(path, "stat -c '%n %s %y' *; cksum *")).stdout;
    await a.create("sparse", 64 * mebibyte);
    await shell(a.dataPath("sparse"), "for f in log punched tail odd; do head -c 8M /dev/urandom >$f; done");
    await a.snapshot("sparse", "first");
    await copy(a, b, "sparse", "first");
    await shell(
      a.dataPath("sparse"),
      `: >log; echo line | dd of=log bs=1M seek=9; fallocate -p -o 0 -l 8M punched; : >tail; truncate -s 12M tail
      : >odd; truncate -s 9000001 odd; head -c 1M /dev/zero >zeros; head -c 70001 /dev/zero >>punched`,
    );
    await a.snapshot("sparse", "second");
    await copy(a, b, "sparse", "second", "first");
    expect(await describeFiles(b.snapshotPath("sparse", "second"))).toBe(await describeFiles(a.dataPath("sparse")));
    await b.clone("sparse", "second", { keepAs: "kept", limitBytes: 64 * mebibyte });
    expect((await b.usage("sparse")).usedBytes).toBeLessThan(2 * mebibyte);
    await shell(b.dataPath("sparse"), "echo more >>tail; : >zeros; truncate -s 1M zeros");
    await b.snapshot("sparse", "third");
    await copy(b, a, "sparse", "third", "second");
    expect(await describeFiles(a.snapshotPath("sparse", "third"))).toBe(await describeFiles(b.dataPath("sparse")));
  });

  test("a clone is writable even if zero-filled files make its source snapshot larger than the size limit", async () => {
    const [{ pool, write }] = nodes;
    await pool.create("zeros", 64 * mebibyte);
    await shell(pool.dataPath("zeros"), "head -c 20M /dev/zero >log; touch -d @1000 log");
    await pool.snapshot("zeros", "first");
    await pool.clone("zeros", "first", { keepAs: "first", limitBytes: 16 * mebibyte });
    await write("zeros", "new", "x".repeat(8 * mebibyte));
    expect(statSync(join(pool.dataPath("zeros"), "log"))).toMatchObject({ size: 20 * mebibyte, mtimeMs: 1_000_000 });
  });

  test("overwriting a file in place does not count towards the size limit", async () => {
    const [{ pool }] = nodes;
    const sizeBytes = 50 * mebibyte;
    const data = pool.dataPath("table");
    await pool.create("table", sizeBytes);
    await shell(data, "head -c 32M /dev/urandom >file; sync file");
    // A node repeats the adjustment too. After a slow du, the next ones measure nothing.
    const adjustUntilMeasured = async () => {
      const deadlineMs = performance.now() + 60_000;
      do await pool.adjustQuota("table", sizeBytes);
      while ((await pool.usage("table")).usedBytes > 33 * mebibyte && performance.now() < deadlineMs);
      expect((await pool.usage("table")).usedBytes).toBeLessThanOrEqual(33 * mebibyte);
    };
    for (const blocks of [255, 254]) {
      await adjustUntilMeasured();
      const overwrite = `dd if=/dev/urandom of=file bs=4k count=${blocks} seek=$((i * 256)) conv=notrunc`;
      await shell(data, `for i in $(seq 0 23); do ${overwrite}; done; sync -f .`);
    }
    await adjustUntilMeasured();
    expect((await pool.usage("table")).limitBytes).toBe(sizeBytes);
    // A node does this regularly. Without it, the pool can be full before the volume is.
    await pool.ensureHeadroom();
    await expect(shell(data, "head -c 50M /dev/urandom >other")).rejects.toThrow("quota exceeded");
    await pool.remove("table");
  });

  test("reports the error message of a btrfs receive that exits early", async () => {
    const [{ pool: a, write }, { pool: b }] = nodes;
    await a.create("orphan", 64 * mebibyte);
    await a.snapshot("orphan", "first");
    await write("orphan", "file", "x".repeat(16 * mebibyte));
    await a.snapshot("orphan", "second");
    await expect(copy(a, b, "orphan", "second", "first")).rejects.toThrow("parent subvol");
  });

  test("resizes the image file so that the disk's free space stays above the eviction thresholds", async () => {
    const disk = await mountDisk("shared", 1024 * mebibyte, "mkfs.ext4", "-q", "-m", "0");
    const { pool, image, write, read } = createNode("shared");
    const thresholds = parseThresholds({
      ...defaultThresholdFlags,
      hard: "nodefs.available<10%,imagefs.available<200Mi",
    });
    pool.setEvictionLimits({ thresholds, dockerRootDir: async () => disk });
    const diskAvailableBytes = () => statfsSync(disk).bavail * statfsSync(disk).bsize;
    await pool.create("v", 2048 * mebibyte);
    for (let index = 0; await pool.ensureHeadroom().then(Boolean, () => false); index++)
      await shell(pool.dataPath("v"), `fallocate -l 50M export${index}`);
    expect(diskAvailableBytes()).toBeGreaterThan(240 * mebibyte);
    await write("v", "file", "written last");
    await shell(pool.dataPath("v"), "sync file; rm export*; sync -f .");
    await runWithDefaults("fallocate", "-l", "100M", join(disk, "logs"));
    await pool.shrink();
    expect(diskAvailableBytes()).toBeGreaterThan(240 * mebibyte);
    // This simulates a crash between resizing the file system and truncating the image.
    await btrfs("filesystem", "resize", "-4M", pool.root);
    await unmountAll(pool.root);
    const { totalBytes } = await createNode("shared").pool.ensureHeadroom();
    expect([totalBytes, await read("v")]).toEqual([statSync(image).size, { file: "written last" }]);
  });

  test("after a scrub finds damage in a standby copy, only a full transfer can replace the copy", async () => {
    const [{ pool: a, write }] = nodes;
    const { pool, image } = createNode("rotten");
    const text = "this block will rot ".repeat(1000);
    for (const volume of ["rotten", "sound"]) {
      await a.create(volume, 8 * mebibyte);
      await write(volume, "file", volume === "rotten" ? text : "x".repeat(20_000));
      await a.snapshot(volume, "copy-1-1");
      await copy(a, pool, volume, "copy-1-1");
    }
    const file = await open(image, "r+");
    await file.write("damage", (await file.readFile()).indexOf(text));
    await file.sync().finally(() => file.close());
    await pool.scrubIfDue(signal);
    expect(await pool.damage()).toEqual({ volumes: [{ volume: "rotten", part: "copy", file: "file" }] });
    const damageFlags = async (volume: string) => (await pool.snapshots(volume)).map(({ isDamaged }) => isDamaged);
    expect([await damageFlags("rotten"), await damageFlags("sound")]).toEqual([[true], [undefined]]);
    await a.snapshot("rotten", "copy-1-2");
    await expectErrorCode(copy(a, pool, "rotten", "copy-1-2", "copy-1-1"), "BadStream");
    await copy(a, pool, "rotten", "copy-1-1");
    expect([await damageFlags("rotten"), await pool.damage()]).toEqual([[undefined], undefined]);
    expect(readFileSync(join(pool.snapshotPath("rotten", "copy-1-1"), "file"), "utf8")).toBe(text);
  });

  test("a volume is still reported as damaged after a rollback, or after it becomes a standby copy", async () => {
    const { pool, image, write } = createNode("former");
    const text = "this block will rot ".repeat(1000);
    await pool.create("v", 8 * mebibyte);
    await pool.snapshot("v", "user-empty");
    await write("v", "file", text);
    await pool.snapshot("v", "user-full");
    const file = await open(image, "r+");
    await file.write("damage", (await file.readFile()).indexOf(text));
    await file.sync().finally(() => file.close());
    await pool.scrubIfDue(signal);
    const damagedParts = async () => (await pool.damage())?.volumes.map(({ part }) => part);
    await pool.clone("v", "user-full", { keepAs: "kept-1", limitBytes: 8 * mebibyte });
    expect(await damagedParts()).toEqual(["data"]);
    await pool.snapshot("v", "copy-1-1");
    await pool.convertDataToSnapshot("v", "kept-2");
    expect(await damagedParts()).toEqual(["copy"]);
    expect((await pool.snapshots("v")).find(({ name }) => name === "copy-1-1")?.isDamaged).toBe(true);
    await pool.clone("v", "user-empty", { keepAs: "kept-3", limitBytes: 8 * mebibyte });
    await pool.scrubIfDue(signal);
    expect(await damagedParts()).toEqual([]);
  });

  test("hasChangedSince causes no disk writes, and detects a write through mmap", async () => {
    const { pool, image, write } = createNode("idle");
    await pool.create("v", 8 * mebibyte);
    await write("v", "file", "x".repeat(8192));
    await pool.snapshot("v", "first");
    expect(await pool.hasChangedSince("v", "first")).toBe(false);
    const deviceStatFile = `/sys/block/${basename(await deviceOf(image))}/stat`;
    const sectorsWritten = () => readFileSync(deviceStatFile, "utf8").trim().split(/\s+/)[6];
    const before = sectorsWritten();
    for (let round = 0; round < 5; round++) {
      readFileSync(join(pool.dataPath("v"), "file"));
      await Promise.all([pool.snapshots("v"), pool.nestedSubvolumes("v"), pool.usage("v"), pool.ensureHeadroom()]);
      expect(await pool.hasChangedSince("v", "first")).toBe(false);
    }
    expect(sectorsWritten()).toBe(before);
    const script = "Bun.mmap(process.argv[1])[0] = 121";
    expect(spawnSync(process.execPath, ["-e", script, join(pool.dataPath("v"), "file")]).status).toBe(0);
    expect(await pool.hasChangedSince("v", "first")).toBe(true);
  });

  test("rapid rounds need no commit to find a change, leave no deleted snapshots, and keep the size limit", async () => {
    const { pool, write } = createNode("rapid");
    const generation = async () => (await showSubvolume(pool.dataPath("v"))).generation;
    await pool.create("v", 8 * mebibyte);
    await pool.snapshot("v", "s0");
    let roundsWithoutCommit = 0;
    for (let round = 1; round <= 12; round++) {
      expect(await pool.hasChangedSince("v", `s${round - 1}`)).toBe(false);
      const before = await generation();
      await write("v", `file${round}`, "x".repeat(50_000));
      expect(await pool.hasChangedSince("v", `s${round - 1}`)).toBe(true);
      if ((await generation()) === before) roundsWithoutCommit++;
      await pool.snapshot("v", `s${round}`);
      await pool.deleteSnapshot("v", `s${round - 1}`);
    }
    // The kernel's cleaner runs in the background, and commits too, so it can do so during any round.
    expect(roundsWithoutCommit).toBeGreaterThan(0);
    const deletedSnapshots = () => spawnSync("btrfs", ["subvolume", "list", "-d", pool.root]).stdout.toString();
    await until(() => deletedSnapshots().split("\n").length < 8, "the cleaner");
    await expect(shell(pool.dataPath("v"), "fallocate --length 16M large")).rejects.toThrow("quota exceeded");
  });

  test("the image grows, uses direct I/O, and stays fully allocated despite fstrim", async () => {
    const { pool, image } = createNode("growing");
    await pool.create("v", 1024 * mebibyte);
    await runWithDefaults("fallocate", "--length", "100M", join(pool.dataPath("v"), "file"));
    expect((await pool.ensureHeadroom()).freeBytes).toBeGreaterThanOrEqual(headroomBytes);
    spawnSync("fstrim", [pool.root]);
    const { size, blocks } = statSync(image);
    expect(size).toBeGreaterThan(2 * headroomBytes);
    expect(blocks * 512).toBeGreaterThanOrEqual(size);
    expect((await runWithDefaults("losetup", "-nO", "DIO", "-j", image)).stdout.trim()).toBe("1");
    await expectErrorCode(pool.stage("v", 2 ** 50), "NoSpace");
    expect(statSync(image).size).toBe(size);
  });

  test("a full pool rejects writes without losing data, and recovers when space is freed", async () => {
    const disk = join(directory, "small");
    mkdirSync(disk);
    await runWithDefaults("mkfs.ext4", "-q", "-m", "0", `${disk}.img`, "330M");
    await runWithDefaults("mount", "-o", "loop", `${disk}.img`, disk);
    const { pool, write, read } = createNode("small");
    await pool.create("v", 1024 * mebibyte);
    await write("v", "file", "one");
    await pool.snapshot("v", "good");
    await expect(runWithDefaults("dd", "if=/dev/zero", `of=${disk}/other`, "bs=1M")).rejects.toThrow("No space");
    await expect(runWithDefaults("dd", "if=/dev/zero", `of=${pool.dataPath("v")}/large`, "bs=1M")).rejects.toThrow(
      "No space",
    );
    await pool.snapshot("v", "large");
    await expectErrorCode(pool.ensureHeadroom(), "NoSpace");
    await expectErrorCode(pool.receive("copy", "large", pool.send("v", "large", undefined, signal), signal), "NoSpace");
    expect([await pool.snapshots("copy"), await read("v", "good")]).toEqual([[], { file: "one" }]);

    renameSync(pool.directoryOf("v"), join(pool.root, "trashed"));
    await pool.removeTrashed(join(pool.root, "trashed"));
    await pool.create("next", 64 * mebibyte);
    await write("next", "file", "x".repeat(32 * mebibyte));
    await pool.snapshot("next", "synced");
  });

  test("after a restart, a missing image file is reported instead of being re-created", async () => {
    const { pool, image, dataDir, write } = createNode("restarted");
    await pool.create("v", 8 * mebibyte);
    await write("v", "file", "one");
    await unmountAll(pool.root);
    renameSync(image, `${image}.aside`);
    const restarted = createNode("restarted");
    for (const each of [pool, restarted.pool]) await expectErrorCode(each.create("v", 8 * mebibyte), "NoPool");
    expect(existsSync(image)).toBe(false);
    renameSync(`${image}.aside`, image);
    expect(await restarted.pool.hasData("v")).toBe(true);
    expect(await restarted.read("v")).toEqual({ file: "one" });
    expect(await unmountPoolImage(dataDir)).toBe(image);
    expect(readdirSync(dataDir)).toEqual(["pool.img"]);
  });

  test("restores the old data if a clone was interrupted while swapping in the new data", async () => {
    const [{ pool, write, read }] = nodes;
    await pool.create("torn", 8 * mebibyte);
    await write("torn", "file", "one");
    await btrfs("subvolume", "create", `${pool.dataPath("torn")}.new`);
    renameSync(pool.dataPath("torn"), `${pool.dataPath("torn")}.old`);
    expect(await pool.hasData("torn")).toBe(true);
    expect(await read("torn")).toEqual({ file: "one" });
    expect(readdirSync(pool.directoryOf("torn"))).toEqual(["data"]);
  });

  test("rejects a user-provided pool directory that is not on btrfs or has been replaced", async () => {
    await expectErrorCode(createNode("wrong", directory).pool.create("v", 8 * mebibyte), "Unsupported");
    const path = join(nodes[1].pool.root, "owner");
    mkdirSync(path);
    const customPathNode = createNode("owner", path);
    await customPathNode.pool.create("v", 8 * mebibyte);
    expect([await customPathNode.pool.volumes(), existsSync(customPathNode.image)]).toEqual([["v"], false]);
    renameSync(path, `${path}.aside`);
    mkdirSync(path);
    await expectErrorCode(customPathNode.pool.create("v", 8 * mebibyte), "NoPool");
    await expectErrorCode(createNode("owner").pool.create("v", 8 * mebibyte), "NoPool");
  });
});
