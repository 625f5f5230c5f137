/** Tests the node's side of a path restore on real directories. */
import { afterEach, beforeEach, expect, test } from "bun:test";
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname } from "node:path";
import { realClock } from "../../../../env/real/clock.ts";
import { SeededRandom } from "../../../../sim/random.ts";
import type { Restic, ResticRepository } from "../../repository/restic.ts";
import type { TrashEntry } from "../../trash/trash.ts";
import type { RestoreFiles } from "../files.ts";
import { realRestoreFiles } from "../real/files.ts";
import { HostPathRestorer, type HostPathRestorerOptions } from "./host_path_restorer.ts";
import { findExcluded } from "./kept.ts";
import type { PathScope } from "./operations.ts";

let testRoot = "";
beforeEach(() => {
  testRoot = mkdtempSync(`${tmpdir()}/wherry-paths-`);
});
afterEach(() => rmSync(testRoot, { recursive: true, force: true }));

type Tree = Record<string, string>;

/** Writes the files of `tree` below `root`. The key "" makes `root` itself a file. */
function write(root: string, tree: Tree): void {
  for (const [name, text] of Object.entries(tree)) {
    const path = name === "" ? root : `${root}/${name}`;
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, text);
  }
}

function read(root: string): Tree {
  if (statSync(root).isFile()) return { "": readFileSync(root, "utf8") };
  const names = readdirSync(root, { recursive: true, encoding: "utf8" }).filter(
    (name) => !name.includes(".wherry-restore") && statSync(`${root}/${name}`).isFile(),
  );
  return Object.fromEntries(names.map((name) => [name, readFileSync(`${root}/${name}`, "utf8")]));
}

function nodeWithBackup(
  backupFiles: Tree,
  fileOverrides: Partial<RestoreFiles> = {},
  options: Partial<HostPathRestorerOptions> = {},
) {
  const repository: Partial<ResticRepository> = {
    sizeBytes: async () => 1,
    restore: async ({ root }, target) => write(`${target}/${root}`, backupFiles),
  };
  const trashed: TrashEntry[] = [];
  const log = { debug() {}, info() {}, warn() {}, error() {}, with: () => log };
  const node = new HostPathRestorer({
    nodeName: "n1",
    restic: { open: () => repository } as unknown as Restic,
    files: { ...realRestoreFiles, sync: async () => undefined, ...fileOverrides },
    trash: {
      list: async () => trashed,
      async put({ path, baseDirectory }) {
        if ((await realRestoreFiles.kindOf(path)) === undefined) return undefined;
        const id = String(trashed.length);
        const entry = { id, path: mkdtempSync(`${baseDirectory}/trash-`).concat("/data") } as TrashEntry;
        await realRestoreFiles.rename(path, entry.path);
        trashed.push(entry);
        return entry;
      },
    },
    protectedDirectories: async () => [`${testRoot}/wherry`],
    findPodsUsingPath: async () => ({ podUids: [] }),
    isHeld: async () => true,
    findMissingMount: async () => undefined,
    clock: realClock,
    random: new SeededRandom(1),
    log,
    ...options,
  });
  const snapshot = { id: "a", time: "", tags: [], root: "saved" };
  // Restores from the backup, or from the trash entry `trashId`. Returns the file trees that were moved to the trash.
  const restore = async (scope: PathScope, trashId?: string) => {
    const source = trashId ? { trashId } : { repository: { to: `${testRoot}/data/backups`, password: "" }, snapshot };
    const { stageId } = await node.stage({ ...scope, source }, { signal: new AbortController().signal, report() {} });
    return (await node.commit({ path: scope.path, stageId, itemId: "id", namespace: "shop" })).map(read);
  };
  return { node, restore };
}

test("neither inspects nor restores a path whose disk is not mounted", async () => {
  const path = `${testRoot}/nas/db`;
  const findMissingMount = async () => ({ path, mountPoint: `${testRoot}/nas`, node: "n1" });
  const { node, restore } = nodeWithBackup({ rows: "saved" }, {}, { findMissingMount });
  await expect(node.inspect({ path })).rejects.toThrow(`is not mounted at ${testRoot}/nas`);
  await expect(restore({ path })).rejects.toThrow(`wherry volume adopt ${path} --node n1`);
  expect(readdirSync(testRoot)).toEqual([]);
});

test("moves a replaced directory or file to the trash, from where it can be restored", async () => {
  for (const name of ["", "sub/file"]) {
    const path = `${testRoot}/data${name.length}`;
    write(path, { [name]: "new" });
    const { restore } = nodeWithBackup({ [name]: "saved" });
    expect(await restore({ path })).toEqual([{ [name]: "new" }]);
    expect(read(path)).toEqual({ [name]: "saved" });
    expect(readFileSync(`${testRoot}/.wherry-restore/.gitignore`, "utf8")).toBe("*\n");
    expect(await restore({ path }, "0")).toEqual([{ [name]: "saved" }]);
    expect(read(path)).toEqual({ [name]: "new" });
  }
});

test("creates missing parent directories and leaves no temporary files", async () => {
  const { node, restore } = nodeWithBackup({ file: "saved" });
  const path = `${testRoot}/shop/db/data`;
  expect(await node.inspect({ path })).toEqual({ contains: "nothing", exists: false });
  expect(await restore({ path })).toEqual([]);
  expect(read(path)).toEqual({ file: "saved" });
  expect(readdirSync(testRoot)).toEqual(["shop"]);
});

test("a restore leaves excluded files, other bind mounts, mount points and the backup destination unchanged", async () => {
  const path = `${testRoot}/data`;
  const preserved = { "videos/a": "1", "app/x.log": "2", "app/inner/b": "3", "disk/c": "4", "backups/d": "5" };
  write(path, preserved);
  const scope = { path, excludes: ["/videos", "*.log"], keep: [`${path}/app/inner`] };
  const backupFiles = { "app/code": "saved", "app/inner/b": "saved", "disk/c": "saved" };
  const { node, restore } = nodeWithBackup(backupFiles, { mountsBelow: async () => [`${path}/disk`] });
  expect((await node.inspect({ ...scope, keep: [...scope.keep, `${path}/backups`] })).contains).toBe("nothing");
  write(path, { "app/code": "new", extra: "new" });
  expect(await restore(scope)).toEqual([{ "app/code": "new", extra: "new" }]);
  expect(read(path)).toEqual({ ...preserved, "app/code": "saved" });
});

test("restores into a mount point without replacing the directory itself", async () => {
  const path = `${testRoot}/data`;
  write(path, { a: "new", b: "new" });
  const { ino } = statSync(path);
  const isMountPoint = async (each: string) => each === path;
  const crashingNode = nodeWithBackup(
    { a: "saved" },
    {
      isMountPoint,
      async renameEntries(from, to) {
        await realRestoreFiles.renameEntries(from, to, ["a"]);
        throw new Error("power cut");
      },
    },
  );
  await expect(crashingNode.restore({ path })).rejects.toThrow("power cut");
  // Add a directory whose name is not valid UTF-8.
  mkdirSync(Buffer.concat([Buffer.from(`${path}/caf`), Buffer.of(0xe9)]));
  const trashed: string[][] = [];
  const { restore } = nodeWithBackup(
    { a: "saved" },
    { isMountPoint },
    {
      trash: {
        list: async () => [],
        async put({ path: old }) {
          trashed.push([...(await realRestoreFiles.list(old))].sort());
          await realRestoreFiles.remove(old);
          return undefined;
        },
      },
    },
  );
  await restore({ path });
  expect(trashed).toEqual([["a"], ["b", "caf\udce9"]]);
  expect([read(path), statSync(path).ino]).toEqual([{ a: "saved" }, ino]);
});

test("refuses to restore into Wherry's own directory or a system path, even through a symbolic link", async () => {
  symlinkSync(`${testRoot}/wherry/store`, `${testRoot}/link`);
  const resolve = async (path: string) => (path === `${testRoot}/system` ? "/usr/bin" : realRestoreFiles.resolve(path));
  const { node } = nodeWithBackup({}, { resolve });
  await expect(node.inspect({ path: `${testRoot}/link/sub` })).rejects.toThrow("belongs to Wherry or Docker");
  await expect(node.inspect({ path: `${testRoot}/system` })).rejects.toThrow("part of the host's system");
});

test("refuses to replace a path if pods are not blocked from mounting it, or if a pod still uses it", async () => {
  const path = `${testRoot}/data`;
  write(path, { file: "new" });
  await expect(nodeWithBackup({ file: "saved" }, {}, { isHeld: async () => false }).restore({ path })).rejects.toThrow(
    "no hold",
  );
  const findPodsUsingPath = async () => ({ podUids: [], running: "shop/db" });
  await expect(nodeWithBackup({ file: "saved" }, {}, { findPodsUsingPath }).restore({ path })).rejects.toThrow(
    "shop/db",
  );
  expect(read(path)).toEqual({ file: "new" });
});

test.each([
  ["cache", ["a/cache", "cache"]],
  ["/cache", ["cache"]],
  ["a/*.tmp", ["a/x.tmp"]],
  ["/a/**/y.[s-u]mp", ["a/b/y.tmp"]],
  ["/\\[1]", ["[1]"]],
  ["?.tmp", ["a/b/y.tmp", "a/x.tmp"]],
])("the exclude pattern %s preserves %j", async (pattern, kept) => {
  write(testRoot, { "cache/f": "", "a/cache/f": "", "a/x.tmp": "", "a/b/y.tmp": "", "[1]": "" });
  expect((await findExcluded(realRestoreFiles, testRoot, [pattern])).sort()).toEqual(kept);
});
