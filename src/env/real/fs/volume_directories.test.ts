import { afterEach, beforeEach, expect, test } from "bun:test";
import { mkdir, mkdtemp, readdir, rm, stat, symlink, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { realVolumeDirectories as directories } from "./volume_directories.ts";

let root = "";
beforeEach(async () => {
  root = await mkdtemp(join(tmpdir(), "wherry-storage-"));
});
afterEach(() => rm(root, { recursive: true, force: true }));

const modeOf = async (path: string) => (await stat(join(root, path))).mode & 0o7777;

test("create makes a world-writable volume directory with private parents", async () => {
  const path = join(root, "srv", "volumes", "pvc-1");
  await directories.create(path);
  expect([await modeOf("srv"), await modeOf("srv/volumes"), await modeOf("srv/volumes/pvc-1")]).toEqual([
    0o700, 0o700, 0o777,
  ]);
  await writeFile(join(path, "file"), "data");
  await directories.create(path);
  expect(await directories.list(path)).toEqual(["file"]);
  expect(await directories.freeBytes(join(path, "not", "there"))).toBeGreaterThan(0);
});

test("remove deletes a tree without following links, and removeEmpty deletes only an empty directory", async () => {
  const path = join(root, "volumes", "pvc-1");
  await directories.create(path);
  await mkdir(join(root, "link-target"));
  await writeFile(join(root, "link-target", "file"), "data");
  await symlink(join(root, "link-target"), join(path, "link"));
  expect(await directories.removeEmpty(path)).toBe(false);
  await directories.remove(path);
  await directories.remove(path);
  expect(await directories.list(join(root, "volumes"))).toEqual([]);
  expect(await readdir(join(root, "link-target"))).toEqual(["file"]);
  expect(await directories.removeEmpty(join(root, "volumes"))).toBe(true);
  expect([await directories.removeEmpty(join(root, "volumes")), await directories.list(join(root, "volumes"))]).toEqual(
    [true, []],
  );
});

test("setting a size limit returns false on a file system without project quotas", async () => {
  await directories.create(join(root, "pvc-1"));
  expect(await directories.setQuota(join(root, "pvc-1"), 2 ** 30)).toBe(false);
});
