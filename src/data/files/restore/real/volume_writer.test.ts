import { afterEach, beforeEach, expect, test } from "bun:test";
import { createHash } from "node:crypto";
import { chmod, mkdir, mkdtemp, readdir, readFile, rm, stat, symlink, writeFile } from "node:fs/promises";
import { tmpdir, userInfo } from "node:os";
import { join } from "node:path";
import type { KeepFiles, User } from "../operations.ts";
import { volumeWriter } from "./volume_writer.ts";

const { uid, gid } = userInfo();
let directory = "";
let volume = "";
let kept: Record<string, string>;

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), "volume-writer-"));
  volume = join(directory, "volume");
  kept = {};
  await mkdir(volume, 0o755);
});
afterEach(() => rm(directory, { recursive: true }));

const keepAll: KeepFiles = async (files) => {
  for (const { path } of files) kept[path] = await readFile(path.replace("/data", volume), "utf8");
  return "kept";
};

/** Restores one unit, and returns its problem. */
async function restore(
  contents: Record<string, string>,
  {
    replaces = false,
    keep = keepAll,
    user = { uid, gid, supplementalGroups: [] } as User,
    extra = "",
    subPath = "",
  } = {},
) {
  const mount = { path: volume, mountPath: "/data", subPath };
  const files = Object.entries(contents).map(([path, text]) => {
    const digest = createHash("sha256").update(text).digest("hex");
    return { path, digest, bytes: text.length, modifiedMs: 5000, mode: 0o6750, uid, gid };
  });
  const pieces = Object.values(contents).flatMap((text, file) =>
    ["", btoa(text + extra)].map((base64) => ({ file, base64 })),
  );
  await volumeWriter.stage(mount, pieces);
  const units = [{ path: files[0]?.path ?? "", user, files, replaces }];
  return Object.values((await volumeWriter.place(mount, units, keep, new AbortController().signal)).problems)[0];
}

test("a file gets its directories, time and mode, without setuid bits", async () => {
  expect(await restore({ "/data/a/b/c": "text" })).toBeUndefined();
  const { mode, mtimeMs } = await stat(join(volume, "a/b/c"));
  expect([mode & 0o7777, mtimeMs, await readdir(volume)]).toEqual([0o750, 5000, ["a"]]);
});

test("a database replaces another only with consent, after that and its journals are kept", async () => {
  for (const name of ["db", "db-journal", "db-wal"]) await writeFile(join(volume, name), `old ${name}`);
  const unit = { "/data/db": "new", "/data/db-wal": "log" };
  expect(await restore(unit)).toContain("just created");
  await expect(restore(unit, { replaces: true, keep: () => Promise.reject(new Error("full")) })).rejects.toThrow(
    "full",
  );
  expect(await restore(unit, { replaces: true, extra: "!" })).toContain("damaged");
  expect(await restore(unit, { replaces: true })).toBeUndefined();
  expect(kept).toEqual({ "/data/db": "old db", "/data/db-wal": "old db-wal", "/data/db-journal": "old db-journal" });
  expect([(await readdir(volume)).sort(), await readFile(join(volume, "db-wal"), "utf8")]).toEqual([
    ["db", "db-wal"],
    "log",
  ]);
});

test("a file that changes after it was kept is not replaced", async () => {
  await writeFile(join(volume, "db"), "old");
  const keep: KeepFiles = (files) => keepAll(files).finally(() => writeFile(join(volume, "db"), "newer"));
  expect(await restore({ "/data/db": "new" }, { replaces: true, keep })).toContain("another program");
});

test("no link is followed", async () => {
  await writeFile(join(directory, "other"), "outside");
  await symlink("..", join(volume, "up"));
  await symlink("../other", join(volume, "file"));
  for (const path of ["/data/up/new", "/data/file"])
    expect(await restore({ [path]: "text" }, { replaces: true })).toContain("symbolic link");
  await expect(restore({ "/data/new": "text" }, { subPath: "up" })).rejects.toThrow("leaves the volume");
  await symlink("..", join(volume, ".wherry-incoming"));
  await expect(restore({ "/data/new": "text" })).rejects.toThrow("symbolic link");
  expect([(await readdir(directory)).sort(), kept]).toEqual([["other", "volume"], {}]);
});

test("nothing is written or kept where the service's user could not", async () => {
  const user = { uid: uid + 1, gid: gid + 1, supplementalGroups: [] };
  expect(await restore({ "/data/a/b": "text" }, { user })).toContain("may not write to /data");
  await chmod(volume, 0o777);
  await writeFile(join(volume, "private"), "secret", { mode: 0o600 });
  expect(await restore({ "/data/private": "text" }, { user, replaces: true })).toContain("may not read");
});
