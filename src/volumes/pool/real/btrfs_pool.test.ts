import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, renameSync, rmSync, statSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { basename, join } from "node:path";
import { unmountAll } from "../../../env/real/fs/mounts.ts";
import { expectCode, poolContract } from "../pool_contract.ts";
import { btrfs, execute } from "./btrfs.ts";
import { BtrfsPool } from "./btrfs_pool.ts";
import { releasePool } from "./release_pool.ts";

setDefaultTimeout(120_000);

const mebibyte = 2 ** 20;
const headroomBytes = 128 * mebibyte;
const canRun =
  process.getuid?.() === 0 && (await new BtrfsPool({ dataDir: "/var/tmp" }).unsupportedReason()) === undefined;

describe.skipIf(!canRun)("the btrfs pool (needs root) (needs btrfs)", () => {
  let directory: string;
  let nodes: readonly [ReturnType<typeof node>, ReturnType<typeof node>];

  function node(name: string, poolPath?: string) {
    const dataDir = join(directory, name);
    mkdirSync(dataDir, { recursive: true });
    const pool = new BtrfsPool({ dataDir, poolPath, headroomBytes });
    const writeAt = (path: string, file: string, text: string) => writeFile(join(path, file), text);
    return {
      pool,
      dataDir,
      image: join(dataDir, "pool.img"),
      writeAt,
      write: (volume: string, file: string, text: string) => writeAt(pool.dataPath(volume), file, text),
      async read(volume: string, snapshot?: string) {
        const path = snapshot === undefined ? pool.dataPath(volume) : pool.snapshotPath(volume, snapshot);
        return Object.fromEntries(readdirSync(path).map((file) => [file, readFileSync(join(path, file), "utf8")]));
      },
      createNested: async (volume: string, file: string) =>
        void (await btrfs("subvolume", "create", join(pool.dataPath(volume), file))),
    };
  }

  const deviceOf = async (image: string) => (await execute("losetup", "-nO", "NAME", "-j", image)).stdout.trim();

  beforeAll(() => {
    directory = mkdtempSync("/var/tmp/wherry-pool-");
    nodes = [node("a"), node("b")];
  });
  afterAll(async () => {
    await unmountAll(directory);
    rmSync(directory, { recursive: true });
  });

  poolContract(() => nodes);

  test("checking an idle volume writes nothing, and a write through mmap is a change", async () => {
    const { pool, image, write } = node("idle");
    await pool.create("v", 8 * mebibyte);
    await write("v", "file", "x".repeat(8192));
    await pool.snapshot("v", "first");
    expect(await pool.hasChangedSince("v", "first")).toBe(false);
    const statistics = `/sys/block/${basename(await deviceOf(image))}/stat`;
    const sectorsWritten = () => readFileSync(statistics, "utf8").trim().split(/\s+/)[6];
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

  test("the image grows, uses direct I/O, and stays fully allocated despite fstrim", async () => {
    const { pool, image } = node("growing");
    await pool.create("v", 1024 * mebibyte);
    await execute("fallocate", "--length", "100M", join(pool.dataPath("v"), "file"));
    expect((await pool.ensureHeadroom()).freeBytes).toBeGreaterThanOrEqual(headroomBytes);
    spawnSync("fstrim", [pool.root]);
    const { size, blocks } = statSync(image);
    expect(size).toBeGreaterThan(2 * headroomBytes);
    expect(blocks * 512).toBeGreaterThanOrEqual(size);
    expect((await execute("losetup", "-nO", "DIO", "-j", image)).stdout.trim()).toBe("1");
    await expectCode(pool.stage("v", 2 ** 50), "NoSpace");
    expect(statSync(image).size).toBe(size);
  });

  test("on a full disk, a full pool rejects writes and streams, keeps its data, and recovers", async () => {
    const disk = join(directory, "small");
    mkdirSync(disk);
    await execute("mkfs.ext4", "-q", "-m", "0", `${disk}.img`, "330M");
    await execute("mount", "-o", "loop", `${disk}.img`, disk);
    const { pool, write, read } = node("small");
    await pool.create("v", 1024 * mebibyte);
    await write("v", "file", "one");
    await pool.snapshot("v", "good");
    await expect(execute("dd", "if=/dev/zero", `of=${disk}/other`, "bs=1M")).rejects.toThrow("No space");
    await expect(execute("dd", "if=/dev/zero", `of=${pool.dataPath("v")}/large`, "bs=1M")).rejects.toThrow("No space");
    await pool.snapshot("v", "large");
    await expectCode(pool.ensureHeadroom(), "NoSpace");
    const { signal } = new AbortController();
    await expectCode(pool.receive("copy", "large", pool.send("v", "large", undefined, signal), signal), "NoSpace");
    expect([await pool.snapshots("copy"), await read("v", "good")]).toEqual([[], { file: "one" }]);

    renameSync(pool.directoryOf("v"), join(pool.root, "trashed"));
    await pool.removeTrashed(join(pool.root, "trashed"));
    await pool.create("next", 64 * mebibyte);
    await write("next", "file", "x".repeat(32 * mebibyte));
    await pool.snapshot("next", "synced");
    await unmountAll(disk);
  });

  test("a restarted node mounts its pool, and a missing image is an error and is not created again", async () => {
    const { pool, image, dataDir, write } = node("restarted");
    await pool.create("v", 8 * mebibyte);
    await write("v", "file", "one");
    await unmountAll(pool.root);
    renameSync(image, `${image}.aside`);
    const restarted = node("restarted");
    for (const each of [pool, restarted.pool]) await expectCode(each.create("v", 8 * mebibyte), "NoPool");
    expect(existsSync(image)).toBe(false);
    renameSync(`${image}.aside`, image);
    expect(await restarted.pool.hasData("v")).toBe(true);
    expect(await restarted.read("v")).toEqual({ file: "one" });
    expect(await releasePool(dataDir)).toBe(image);
    expect(readdirSync(dataDir)).toEqual(["pool.img"]);
  });

  test("a clone that was interrupted between its renames is undone", async () => {
    const [{ pool, write, read }] = nodes;
    await pool.create("torn", 8 * mebibyte);
    await write("torn", "file", "one");
    await btrfs("subvolume", "create", `${pool.dataPath("torn")}.new`);
    renameSync(pool.dataPath("torn"), `${pool.dataPath("torn")}.old`);
    expect(await pool.hasData("torn")).toBe(true);
    expect(await read("torn")).toEqual({ file: "one" });
    expect(readdirSync(pool.directoryOf("torn"))).toEqual(["data"]);
  });

  test("the owner's directory must be on btrfs, and must keep containing the same pool", async () => {
    await expectCode(node("wrong", directory).pool.create("v", 8 * mebibyte), "Unsupported");
    const path = join(nodes[1].pool.root, "owner");
    mkdirSync(path);
    const owner = node("owner", path);
    await owner.pool.create("v", 8 * mebibyte);
    expect([await owner.pool.volumes(), existsSync(owner.image)]).toEqual([["v"], false]);
    renameSync(path, `${path}.aside`);
    mkdirSync(path);
    await expectCode(owner.pool.create("v", 8 * mebibyte), "NoPool");
    await expectCode(node("owner").pool.create("v", 8 * mebibyte), "NoPool");
  });
});
