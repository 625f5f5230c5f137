/** Tests the node's part of a restore on real files. Most tests replace restic with a plain file copy, for speed. */
import { afterAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { silentLog } from "../../../api/registry/cluster.test_support.ts";
import { realClock } from "../../../env/real/clock.ts";
import { realRandom } from "../../../env/real/random.ts";
import { realRestic } from "../backup/real/restic.ts";
import type { Pool } from "../pool/pool.ts";
import { repositoryLocation } from "../repository/repository.ts";
import type { Restic, ResticRepository, Snapshot } from "../repository/restic.ts";
import type { TrashEntry } from "../trash/trash.ts";
import { NodeRestore, type NodeRestoreOptions } from "./node_restore.ts";
import { type StageRequest, stageData } from "./operations.ts";
import type { Volume } from "./placement.ts";
import { realRestoreFiles } from "./real/files.ts";

setDefaultTimeout(120_000);

const testRoot = fs.mkdtempSync(join(tmpdir(), "wherry-restore-"));
afterAll(() => fs.rmSync(testRoot, { recursive: true, force: true }));

type Tree = Readonly<Record<string, string>>;
const backupFiles: Tree = { "orders/1": "saved 1", "orders/[2]*": "saved 2", "logo/big/a.png": "saved logo" };
const liveFiles: Tree = { "orders/1": "live 1", "orders/3": "live 3", note: "live note" };
const volume = { metadata: { name: "pv" }, spec: { claimRef: { name: "data" } } } as Volume;

function writeTree(root: string, tree: Tree): string {
  for (const [path, text] of Object.entries(tree)) {
    fs.mkdirSync(dirname(join(root, path)), { recursive: true });
    fs.writeFileSync(join(root, path), text);
  }
  return root;
}

function readTree(root: string, prefix = ""): Tree {
  if (!fs.existsSync(root)) return {};
  const entries = fs.readdirSync(root, { withFileTypes: true }).flatMap((entry) => {
    const path = join(root, entry.name);
    const name = prefix + entry.name;
    if (entry.isDirectory()) return Object.entries(readTree(path, `${name}/`));
    return [[name, entry.isFile() ? fs.readFileSync(path, "utf8") : "a link"]];
  });
  return Object.fromEntries(entries);
}

const source = writeTree(join(testRoot, "source/data"), backupFiles);
fs.chmodSync(source, 0o2750);
fs.chmodSync(join(source, "logo"), 0o710);

const copyingRepository: Partial<ResticRepository> = {
  sizeBytes: async () => 100,
  ls: async (_snapshot, path) => [{ path, type: "file", bytes: 100 }],
  restore: async (_snapshot, target) => void writeTree(join(target, "data"), backupFiles),
};
const copyingRestic: Restic = { version: async () => "0.14.0", open: () => copyingRepository as ResticRepository };

function createHost(overrides: Partial<NodeRestoreOptions> = {}) {
  const root = fs.mkdtempSync(join(testRoot, "host-"));
  const directory = writeTree(join(root, "storage/pv"), liveFiles);
  const trashed: Tree[] = [];
  const trashedClaimNames: (string | undefined)[] = [];
  const options: NodeRestoreOptions = {
    nodeName: "n1",
    clock: realClock,
    random: realRandom,
    log: silentLog,
    restic: copyingRestic,
    // Skip syncing, because it takes seconds on a busy test host.
    files: { ...realRestoreFiles, sync: async () => {} },
    directories: { setQuota: async () => false },
    pool: {} as Pool,
    isInUse: async () => false,
    trash: {
      list: async () => [],
      markRestored: async () => {},
      async put({ path, volume }) {
        if (!fs.existsSync(path)) return undefined;
        if (Object.keys(readTree(path)).length > 0) trashed.push(readTree(path));
        trashedClaimNames.push(volume?.spec.claimRef?.name);
        fs.rmSync(path, { recursive: true });
        return { path: "in the trash" } as TrashEntry;
      },
    },
    ...overrides,
  };
  const target = { volume: "pv", directory };
  const defaults = { repository: { to: "/", password: "p" }, snapshot: { id: "a", time: "", tags: [], root: "data" } };
  const stage = (node: NodeRestore, request: Partial<StageRequest> = {}) =>
    node.stage({ ...defaults, target, ...request }, { signal: new AbortController().signal, report() {} });
  const restore = async (request: Partial<StageRequest> = {}, node = new NodeRestore(options)) => {
    const { stageId } = await stage(node, request);
    return node.commit({ target, stageId, path: request.path, volume });
  };
  const expectUntouched = () =>
    expect([readTree(directory), fs.readdirSync(dirname(directory))]).toEqual([liveFiles, ["pv"]]);
  return { root, directory, trashed, trashedClaimNames, options, target, stage, restore, expectUntouched };
}

test.each([
  ["a volume", undefined, backupFiles, liveFiles],
  [
    "a path",
    "orders",
    { "orders/1": "saved 1", "orders/[2]*": "saved 2", note: "live note" },
    { "orders/1": "live 1", "orders/3": "live 3" },
  ],
])(
  "restoring %s loses no data after a crash at any step, and can be repeated",
  async (_, path, expectedFiles, expectedTrash) => {
    for (let stepsBeforeCrash = 0, hasCrashed = true; hasCrashed; stepsBeforeCrash++) {
      const { directory, trashed, options, restore } = createHost();
      let stepsLeft = stepsBeforeCrash;
      hasCrashed = false;
      const withCrashes = <T extends object>(dependency: T) =>
        new Proxy(dependency, {
          get:
            (real, name) =>
            async (...args: unknown[]) => {
              hasCrashed ||= stepsLeft-- === 0;
              if (hasCrashed) throw new Error("power cut");
              return Reflect.apply(Reflect.get(real, name) as () => unknown, real, args);
            },
        });
      const node = new NodeRestore({
        ...options,
        files: withCrashes(options.files),
        trash: withCrashes(options.trash),
      });
      await restore({ path }, node).catch((error: Error) => expect(error.message).toBe("power cut"));
      if (path === undefined) expect<Tree[]>([liveFiles, {}, backupFiles]).toContainEqual(readTree(directory));
      if (hasCrashed) await restore({ path });
      expect([readTree(directory), trashed[0], fs.readdirSync(dirname(directory))]).toEqual([
        expectedFiles,
        expectedTrash,
        ["pv"],
      ]);
    }
  },
);

test("a replaced file comes back from the trash, with the modes of the directories that the volume has lost", async () => {
  const entries: TrashEntry[] = [];
  const trash: NodeRestoreOptions["trash"] = {
    list: async () => entries,
    markRestored: async () => {},
    async put({ path, file }) {
      if (!fs.existsSync(path)) return undefined;
      const entry = { id: "1", file, path: `${path}-trashed` } as TrashEntry;
      fs.renameSync(path, entry.path);
      entries.push(entry);
      return entry;
    },
  };
  const { options, directory, restore } = createHost({ trash });
  fs.chmodSync(join(directory, "orders"), 0o751);
  await restore({ path: "orders/1" });
  expect(entries).toMatchObject([{ file: { claim: "data", path: "orders/1" } }]);
  fs.rmSync(join(directory, "orders"), { recursive: true });
  const node = new NodeRestore(options);
  const target = { volume: "pv", directory };
  const { stageId } = await node.stageTrashedFile({ target, trashId: "1" });
  await node.commit({ target, stageId, path: "orders/1", volume });
  expect(readTree(directory)).toEqual({ "orders/1": "live 1", note: "live note" });
  expect(fs.statSync(join(directory, "orders")).mode & 0o777).toBe(0o751);
});

test("preserves files that backups exclude, even if the restore crashes at any step", async () => {
  const excludes = ["/videos", "*.log"];
  const excludedFiles = { "videos/a": "film", "orders/x.log": "log", "new/deep/y.log": "log" };
  for (let stepsBeforeCrash = 0, hasCrashed = true; hasCrashed; stepsBeforeCrash++) {
    const { directory, trashed, options, restore } = createHost();
    writeTree(directory, excludedFiles);
    let stepsLeft = stepsBeforeCrash;
    const maybeCrash = async () => {
      if (stepsLeft-- <= 0) throw new Error("power cut");
    };
    const { files, trash } = options;
    const node = new NodeRestore({
      ...options,
      files: { ...files, rename: (from, to) => maybeCrash().then(() => files.rename(from, to)) },
      trash: { ...trash, put: (item) => maybeCrash().then(() => trash.put(item)) },
    });
    hasCrashed = await restore({ excludes }, node).then(
      () => false,
      () => true,
    );
    if (hasCrashed) await restore({ excludes });
    expect([readTree(directory), trashed[0]]).toEqual([
      { ...backupFiles, ...excludedFiles },
      { ...liveFiles, ...excludedFiles },
    ]);
    expect(fs.readdirSync(dirname(directory))).toEqual(["pv"]);
  }
  const { directory, restore } = createHost();
  writeTree(directory, excludedFiles);
  await restore({ excludes, path: "orders" });
  expect(readTree(directory)).toEqual({
    "orders/1": "saved 1",
    "orders/[2]*": "saved 2",
    note: "live note",
    ...excludedFiles,
  });
  // The backup has a file where the volume has a directory with excluded files.
  fs.rmSync(join(directory, "orders/1"));
  writeTree(directory, { "orders/1/z.log": "log" });
  await expect(restore({ excludes })).rejects.toThrow("is not a directory in the backup");
});

test("restoring a path does not follow a symbolic link that a pod created", async () => {
  const { root, directory, trashedClaimNames, restore } = createHost();
  const outside = writeTree(join(root, "outside"), { "big/a.png": "secret", "1": "secret" });
  for (const name of ["logo", ".wherry-restore"]) fs.symlinkSync(outside, join(directory, name));
  await expect(restore({ path: "logo/big/a.png" })).rejects.toThrow("logo is a symbolic link");
  await restore({ path: "logo" });
  expect(readTree(directory)).toEqual({ ...liveFiles, "logo/big/a.png": "saved logo" });
  expect(readTree(outside)).toEqual({ "big/a.png": "secret", "1": "secret" });
  expect(trashedClaimNames).toEqual([undefined]);
});

test("a request for a path outside the volume is invalid", () => {
  const request = {
    repository: { to: "/", password: "p" },
    snapshot: { id: "a", time: "", tags: [], root: "data" },
    target: { volume: "pv", directory: "/storage/pv" },
  };
  const isValid = (path: string) => stageData.request.safeParse({ ...request, path }).success;
  expect(["a/b", "../b", "a/../../b", "/etc", ""].map(isValid)).toEqual([true, false, false, false, false]);
});

test("leaves the volume unchanged if space is low, the volume is in use, or the node restarted", async () => {
  const hostWithFullDisk = createHost({ files: { ...realRestoreFiles, freeBytes: async () => 1e6 } });
  await expect(hostWithFullDisk.restore()).rejects.toThrow(
    /node n1 has 1.0 MB free in .*, and the restore needs 64 MB/,
  );
  hostWithFullDisk.expectUntouched();

  const { options, target, stage, expectUntouched } = createHost({ isInUse: async () => true });
  const node = new NodeRestore(options);
  const { stageId } = await stage(node);
  await expect(node.commit({ target, stageId, volume })).rejects.toThrow("is using volume pv");
  await expect(new NodeRestore(options).commit({ target, stageId, volume })).rejects.toThrow("was restarted");
  await node.discard(target, stageId);
  expectUntouched();
});

test("without restic, the error says how to install it", async () => {
  const { restore, expectUntouched } = createHost({ restic: realRestic({ executable: join(testRoot, "no-restic") }) });
  await expect(restore()).rejects.toThrow("apt install restic");
  expectUntouched();
});

describe.skipIf(Bun.which("restic") === null)("from a repository (needs restic)", () => {
  const restic = realRestic();
  const repository = { to: join(testRoot, "backups"), password: "a password" };
  let cachedSnapshot: Promise<Snapshot> | undefined;
  const snapshotOfSource = () => {
    cachedSnapshot ??= (async () => {
      const opened = restic.open(repository, new AbortController().signal);
      await opened.init();
      await opened.backUpDirectory(source, { tags: [] });
      return (await opened.snapshots())[0] as Snapshot;
    })();
    return cachedSnapshot;
  };

  test("restores a volume or a single file with the original directory modes", async () => {
    const snapshot = await snapshotOfSource();
    const { directory, trashed, restore } = createHost({ restic });
    const modeOf = (path: string) => fs.statSync(join(directory, path)).mode & 0o7777;
    await restore({ repository, snapshot, path: "logo/big/a.png" });
    expect([readTree(directory), modeOf("logo")]).toEqual([{ ...liveFiles, "logo/big/a.png": "saved logo" }, 0o710]);
    expect(await restore({ repository, snapshot })).toEqual({ trashPath: "in the trash" });
    expect([readTree(directory), modeOf(""), trashed.length]).toEqual([backupFiles, 0o2750, 1]);
  });

  test("leaves the volume unchanged if the password is wrong or the snapshot is missing or damaged", async () => {
    const snapshot = await snapshotOfSource();
    const { root, restore, expectUntouched } = createHost({ restic });
    const copyRepositoryWithPassword = (password: string) => {
      const other = { to: root, password };
      fs.cpSync(repositoryLocation(repository), repositoryLocation(other), { recursive: true });
      return other;
    };
    await expect(restore({ repository: copyRepositoryWithPassword("wrong"), snapshot })).rejects.toThrow(
      "the password does not open",
    );
    await expect(restore({ repository, snapshot: { ...snapshot, id: "0".repeat(64) } })).rejects.toThrow("00000000");
    const damaged = copyRepositoryWithPassword(repository.password);
    const data = join(repositoryLocation(damaged), "data");
    // Corrupt restic's smallest pack file, which in this repository holds the file contents. The metadata stays intact,
    // so restic starts writing files before it fails.
    const [pack = ""] = Object.keys(readTree(data))
      .map((name) => join(data, name))
      .sort((a, b) => fs.statSync(a).size - fs.statSync(b).size);
    fs.chmodSync(pack, 0o600);
    fs.writeFileSync(pack, fs.readFileSync(pack).fill(7, 20, 30));
    await expect(restore({ repository: damaged, snapshot })).rejects.toThrow("is damaged");
    expectUntouched();
  });
});
