import { afterEach, beforeEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import { execFileSync, spawnSync } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Log } from "../../../env/log.ts";
import { realClock } from "../../../env/real/clock.ts";
import { realDisk } from "../../../env/real/fs/disk.ts";
import { realDiskStats } from "../../../env/real/fs/disk_stats.ts";
import { realVolumeDirectories } from "../../../env/real/fs/volume_directories.ts";
import { realRandom } from "../../../env/real/random.ts";
import { NodeTrash } from "./node_trash.ts";
import type { TrashItem } from "./trash.ts";

setDefaultTimeout(60_000);

const canRun = process.getuid?.() === 0 && Bun.which("mkfs.ext4") !== null && existsSync("/dev/loop-control");

describe.skipIf(!canRun)("the trash on a full ext4 disk (needs root)", () => {
  let directory: string;
  let dataDir: string;
  let trash: NodeTrash;
  let warnings: string[];

  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), "wherry-trash-"));
    dataDir = join(directory, "data");
    mkdirSync(dataDir);
    execFileSync("mkfs.ext4", ["-q", "-m", "0", join(directory, "disk"), "8M"]);
    execFileSync("mount", ["-o", "loop", join(directory, "disk"), dataDir]);
    warnings = [];
    const warn = (message: string) => void warnings.push(message);
    const log: Log = { debug() {}, info() {}, warn, error: warn, with: () => log };
    trash = new NodeTrash({
      clock: realClock,
      random: realRandom,
      log,
      disk: realDisk,
      directories: realVolumeDirectories,
      diskStats: realDiskStats,
      dataDir,
      baseDirectory: join(dataDir, "storage"),
      retentionMs: 86_400_000,
      thresholds: [],
    });
  });

  afterEach(() => {
    execFileSync("umount", [dataDir]);
    rmSync(directory, { recursive: true });
  });

  function createVolume(name: string, reason: TrashItem["reason"] = "deleted"): TrashItem {
    const path = join(dataDir, "storage", name);
    mkdirSync(path, { recursive: true });
    writeFileSync(join(path, "file"), name.repeat(200_000));
    return { path, reason, volume: { metadata: { name }, spec: {} } as TrashItem["volume"] };
  }

  /** Fills the disk in several passes, because ext4 frees its reserved blocks at each sync. */
  function fillDisk(): void {
    for (const name of ["a", "b", "c"]) {
      spawnSync("dd", ["if=/dev/zero", `of=${join(dataDir, name)}`, "bs=1k"]);
      execFileSync("sync", ["--file-system", dataDir]);
    }
    expect(() => mkdirSync(join(dataDir, "another"))).toThrow("ENOSPC");
  }

  const namesInTrash = async () => (await trash.list()).map((entry) => entry.volume.metadata.name);

  test("purges only its oldest entry to make room for a deleted volume", async () => {
    const old = createVolume("old");
    const recent = createVolume("recent");
    const last = createVolume("last");
    await trash.put(old);
    await trash.put(recent);
    fillDisk();
    const entry = await trash.put(last);
    expect(await namesInTrash()).toEqual(["recent", "last"]);
    await trash.recover(entry?.id ?? "", last.path);
    expect(readFileSync(join(last.path, "file"), "utf8")).toBe("last".repeat(200_000));
  });

  test("deletes a volume permanently, with a warning, if there is nothing to purge", async () => {
    const onlyVolume = createVolume("only");
    fillDisk();
    expect(await trash.put(onlyVolume)).toBeUndefined();
    expect(existsSync(onlyVolume.path)).toBe(false);
    expect(warnings).toEqual([expect.stringContaining("too full")]);
  });

  test("keeps the data that a restore would replace and fails with ENOSPC, while existing entries stay recoverable", async () => {
    const deleted = createVolume("deleted");
    const replaced = createVolume("replaced", "restored");
    const entry = await trash.put(deleted);
    fillDisk();
    await expect(trash.put(replaced)).rejects.toMatchObject({ code: "ENOSPC" });
    await trash.recover(entry?.id ?? "", deleted.path);
    for (const { path } of [deleted, replaced]) expect(existsSync(join(path, "file"))).toBe(true);
  });
});
