import { afterEach, expect, mock, spyOn, test } from "bun:test";
import { createHash } from "node:crypto";
import { readlinkSync } from "node:fs";
import * as fs from "node:fs/promises";
import { userInfo } from "node:os";
import { basename } from "node:path";
import * as syncs from "../../../../env/real/fs/sync_path.ts";
import { temporaryDirectory } from "../../node/node.test_support.ts";
import { volumeWriter } from "./volume_writer.ts";

const { uid, gid } = userInfo();
afterEach(() => mock.restore());

/** Places units whose files contain their paths. Returns the syncs, renames and removals in their order. */
async function place(volume: string, unitPaths: readonly (readonly string[])[], unsyncable = "") {
  const calls: string[] = [];
  const { rename, unlink } = fs;
  const { trySyncTogether } = syncs;
  const nameOf = (path: string) =>
    readlinkSync(path)
      .replace(volume, "/data")
      .replace(/.*incoming\//, "staged ");
  await using handle = await fs.open(volume);
  spyOn(Object.getPrototypeOf(handle), "sync").mockImplementation(async function (this: fs.FileHandle) {
    const name = nameOf(`/proc/self/fd/${this.fd}`);
    if (name === unsyncable) throw new Error("input/output error");
    calls.push(`sync ${name}`);
  });
  spyOn(syncs, "trySyncTogether").mockImplementation(async (paths) => {
    const isSynced = unsyncable === "" && (await trySyncTogether(paths));
    if (isSynced) calls.push(`sync ${new Set(paths.map(nameOf)).size} together`);
    return isSynced;
  });
  spyOn(fs, "rename").mockImplementation((from, to) =>
    rename(from, to).then(() => void calls.push(`rename ${basename(`${to}`)}`)),
  );
  spyOn(fs, "unlink").mockImplementation((path) =>
    unlink(path).then(() => void calls.push(`remove ${basename(`${path}`)}`)),
  );
  const mount = { path: volume, mountPath: "/data" };
  const fileOf = (path: string) => {
    const digest = createHash("sha256").update(path).digest("hex");
    return { path, digest, bytes: path.length, modifiedMs: 0, mode: 0o644, uid, gid };
  };
  const user = { uid, gid, supplementalGroups: [] };
  const units = unitPaths.map((paths) => ({ path: paths[0] ?? "", user, files: paths.map(fileOf), replaces: true }));
  const pieces = unitPaths.flat().flatMap((path, file) => ["", btoa(path)].map((base64) => ({ file, base64 })));
  await volumeWriter.stage(mount, pieces);
  const keep = async () => `${calls.push("keep")}`;
  const { problems } = await volumeWriter.place(mount, units, keep, new AbortController().signal);
  return { calls, problems };
}

test("all files are synced before the first rename, and all directories above them after the last", async () => {
  using volume = temporaryDirectory();
  const units = Array.from({ length: 40 }, (_, index) => [`/data/uploads/${index}/picture`]);
  const { calls } = await place(volume.path, units);
  expect(calls).toEqual(["sync 40 together", ...units.map(() => "rename picture"), "sync 42 together"]);
  expect(await fs.readFile(`${volume.path}/uploads/7/picture`, "utf8")).toBe("/data/uploads/7/picture");
});

test("a database is kept, leaves before its journal and arrives after the new one, with a sync at each step", async () => {
  using volume = temporaryDirectory();
  for (const name of ["db", "db-journal"]) await fs.writeFile(`${volume.path}/${name}`, "old");
  const { calls } = await place(volume.path, [["/data/db", "/data/db-wal"]]);
  const steps = ["remove db", "remove db-journal", "rename db-wal", "rename db"];
  expect(calls).toEqual(["sync staged 0", "sync staged 1", "keep", ...steps.flatMap((step) => [step, "sync /data"])]);
});

test("a file replaces another in one rename, unless its sync has failed", async () => {
  using volume = temporaryDirectory();
  for (const name of ["a", "b"]) await fs.writeFile(`${volume.path}/${name}`, "old");
  const { calls, problems } = await place(volume.path, [["/data/a"], ["/data/b"]], "staged 1");
  expect(calls).toEqual(["sync staged 0", "keep", "rename a", "sync /data", "remove 1"]);
  expect(problems).toEqual({ "/data/b": "input/output error" });
  expect(await fs.readFile(`${volume.path}/b`, "utf8")).toBe("old");
});
