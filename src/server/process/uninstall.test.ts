import { expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import {
  closeSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  rmdirSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { protectExistingEntries } from "../../cluster/installation/data_directory.ts";
import { diskWith, unitFileText, unitPath } from "../../cluster/installation/disk.test_support.ts";
import { realDisk } from "../../env/real/fs/disk.ts";
import { dataDirsToRemove, describeNodeRemoval, removeEmptyDirectory, removeNode, unmountBelow } from "./uninstall.ts";

const recordRole = (dataDir: string, role: string) =>
  writeFileSync(join(dataDir, "installation.json"), JSON.stringify({ role }));

test("a data directory that is a mount point is left in place, without an error (needs root)", async () => {
  const directory = mkdtempSync(join(tmpdir(), "wherry-uninstall-"));
  expect(spawnSync("mount", ["-t", "tmpfs", "tmpfs", directory]).status).toBe(0);
  try {
    expect(await removeEmptyDirectory(directory)).toBe(false);
    expect(existsSync(directory)).toBe(true);
  } finally {
    spawnSync("umount", [directory]);
    rmdirSync(directory);
  }
});

test("a volume that is still in use is unmounted first, so that its files are not deleted (needs root)", async () => {
  const dataDir = mkdtempSync(join(tmpdir(), "wherry-uninstall-"));
  const storage = join(dataDir, "storage");
  const volume = join(dataDir, "kubelet");
  for (const directory of [storage, volume]) mkdirSync(directory);
  writeFileSync(join(storage, "file"), "kept");
  recordRole(dataDir, "server");
  expect(spawnSync("mount", ["--bind", storage, volume]).status).toBe(0);
  const openFile = openSync(join(volume, "file"), "r");
  try {
    await unmountBelow(dataDir);
    expect(readdirSync(volume)).toEqual([]);
    expect(readdirSync(storage)).toEqual(["file"]);
  } finally {
    closeSync(openFile);
    spawnSync("umount", [volume]);
    rmSync(dataDir, { recursive: true });
  }
});

test("an empty data directory is removed", async () => {
  const directory = mkdtempSync(join(tmpdir(), "wherry-uninstall-"));
  expect(await removeEmptyDirectory(directory)).toBe(true);
  expect(existsSync(directory)).toBe(false);
});

test("uninstalling a witness (a Raft voter without data) removes only its data directory", async () => {
  const dataDir = mkdtempSync(join(tmpdir(), "wherry-uninstall-"));
  for (const entry of ["pki", "witness"]) mkdirSync(join(dataDir, entry));
  writeFileSync(join(dataDir, "pki/peer.key"), "");
  const node = { dataDir, dockerHost: undefined };
  expect(await describeNodeRemoval(node)).toEqual([`${dataDir} (witness, pki), including the witness's voting state`]);
  const output: string[] = [];
  await removeNode(node, async (line) => void output.push(line));
  expect(output).toEqual([`Removed ${dataDir}.`]);
  expect(existsSync(dataDir)).toBe(false);
});

test("the storage directory is removed if it is empty, and is otherwise kept and reported", async () => {
  const uninstallWithVolumes = async (...volumes: string[]) => {
    const dataDir = mkdtempSync(join(tmpdir(), "wherry-uninstall-"));
    for (const entry of ["witness", "storage", ...volumes]) mkdirSync(join(dataDir, entry));
    recordRole(dataDir, "witness");
    const output: string[] = [];
    await removeNode(
      { dataDir, dockerHost: undefined },
      async (line) => void output.push(line.replace(dataDir, "DIR")),
    );
    const remainingEntries = existsSync(dataDir) ? readdirSync(dataDir, { recursive: true }) : undefined;
    rmSync(dataDir, { recursive: true, force: true });
    return { output, remainingEntries };
  };
  expect(await uninstallWithVolumes()).toEqual({ output: ["Removed DIR."], remainingEntries: undefined });
  expect(await uninstallWithVolumes("storage/pvc-1")).toEqual({
    output: [
      "Volume data was kept in DIR/storage. Delete that directory if you no longer need it.",
      "Removed the node's other data.",
    ],
    remainingEntries: ["storage", "storage/pvc-1"],
  });
});

test("saved data that was not restored is kept as ordinary files, which only root can read", async () => {
  const dataDir = mkdtempSync(join(tmpdir(), "wherry-uninstall-"));
  for (const entry of ["witness", "saved-files/sets", "saved-files/objects"])
    mkdirSync(join(dataDir, entry), { recursive: true });
  recordRole(dataDir, "witness");
  const files = [
    { path: "/app/db.sqlite3", kind: "database" },
    { path: "/app/media/a.png", kind: "picture" },
    { path: "/app/media/restored.png", kind: "picture", isRestored: true },
    { path: "/app/views.pyc" },
  ].map((file, index) => {
    writeFileSync(join(dataDir, "saved-files/objects", `${index}`), file.path);
    return { bytes: 1, modifiedMs: 0, mode: 0, uid: 0, gid: 0, isFromStart: false, digest: `${index}`, ...file };
  });
  const origin = { id: "abc", namespace: "shops", app: "shop", service: "web", createdMs: 0, startedMs: 0 };
  const set = { origin, stoppedMs: 0, savedMs: 0, files, gaps: [] };
  writeFileSync(join(dataDir, "saved-files/sets/abc.json"), JSON.stringify(set));
  const output: string[] = [];
  try {
    await removeNode({ dataDir, dockerHost: undefined }, async (line) => void output.push(line));
    expect(output).toEqual([
      expect.stringContaining(`kept in ${dataDir}/saved-data.`),
      "Removed the node's other data.",
    ]);
    expect([readdirSync(dataDir), statSync(join(dataDir, "saved-data")).mode & 0o777]).toEqual([["saved-data"], 0o700]);
    const folder = join(dataDir, "saved-data/shops/shop-web-abc");
    const kept = ["/app/db.sqlite3", "/app/media/a.png"];
    expect(files.map(({ path }) => path).filter((path) => existsSync(folder + path))).toEqual(kept);
    expect(kept.map((path) => readFileSync(folder + path, "utf8"))).toEqual(kept);
  } finally {
    rmSync(dataDir, { recursive: true });
  }
});

test.each(["default-local-storage-path", "volume-pool-path"])("the data in --%s is kept and reported", async (flag) => {
  const tempDir = mkdtempSync(join(tmpdir(), "wherry-uninstall-"));
  const dataDir = join(tempDir, "data");
  const disk = join(tempDir, "disk");
  // Use the witness role, because uninstalling a witness does not touch the host's network.
  for (const path of [join(dataDir, "witness"), join(disk, "volume")]) mkdirSync(path, { recursive: true });
  writeFileSync(join(dataDir, "installation.json"), JSON.stringify({ role: "witness", settings: { [flag]: disk } }));
  const output: string[] = [];
  try {
    await removeNode({ dataDir, dockerHost: undefined }, async (line) => void output.push(line));
    expect(output[0]).toStartWith(`Volume data was kept in ${disk}.`);
    expect(readdirSync(disk)).toEqual(["volume"]);
  } finally {
    rmSync(tempDir, { recursive: true });
  }
});

test("uninstall keeps mounted volumes and storage disks when the data directory is a symbolic link (needs root)", async () => {
  const tempDir = mkdtempSync(join(tmpdir(), "wherry-uninstall-"));
  const dataDir = join(tempDir, "link");
  const disk = join(tempDir, "data/storage/disk");
  const mounted = join(tempDir, "data/kubelet/pods/1/volume");
  for (const path of [disk, mounted, join(tempDir, "data/witness")]) mkdirSync(path, { recursive: true });
  symlinkSync(join(tempDir, "data"), dataDir);
  recordRole(dataDir, "witness");
  expect(spawnSync("mount", ["-t", "tmpfs", "tmpfs", disk]).status).toBe(0);
  writeFileSync(join(disk, "file"), "kept");
  expect(spawnSync("mount", ["--bind", disk, mounted]).status).toBe(0);
  try {
    // Uninstalling a witness skips the unmount step, so the volume is still mounted during the first attempt. That
    // attempt must fail instead of deleting the volume's files.
    const uninstall = () => removeNode({ dataDir, dockerHost: undefined }, async () => {});
    await expect(uninstall()).rejects.toThrow("something is mounted at");
    mkdirSync(join(dataDir, "witness"), { recursive: true });
    await unmountBelow(dataDir);
    await uninstall();
    expect(readdirSync(dataDir)).toEqual(["storage"]);
    expect(readdirSync(disk)).toEqual(["file"]);
  } finally {
    for (const path of [mounted, disk]) spawnSync("umount", [path]);
    rmSync(tempDir, { recursive: true });
  }
});

test("upgrade backups and copies of the store are removed", async () => {
  const dataDir = mkdtempSync(join(tmpdir(), "wherry-uninstall-"));
  // Use the witness role, because uninstalling a witness touches nothing outside its data directory.
  for (const entry of ["witness", "upgrade/backups", "store.damaged-2", "store.restoring", "store.mine"])
    mkdirSync(join(dataDir, entry), { recursive: true });
  for (const file of ["upgrade/backups/passphrase", "minimum-version.json", "majority-recovered", "api-address"])
    writeFileSync(join(dataDir, file), "");
  recordRole(dataDir, "witness");
  try {
    await removeNode({ dataDir, dockerHost: undefined }, async () => {});
    expect(readdirSync(dataDir)).toEqual(["store.mine"]);
  } finally {
    rmSync(dataDir, { recursive: true });
  }
});

test("a witness on the same host is uninstalled along with the node only if the executable is removed too", async () => {
  const disk = await diskWith({ [unitPath.replace("wherry", "wherry-witness")]: unitFileText("witness") });
  const node = { dataDir: "/nonexistent/wherry", dockerHost: undefined };
  expect(await dataDirsToRemove({ ...node, removesBinary: false }, disk)).toEqual([node.dataDir]);
  expect(await dataDirsToRemove({ ...node, removesBinary: true }, disk)).toEqual([
    node.dataDir,
    "/var/lib/wherry-witness",
  ]);
});

test("the containers and the network of another node on the host are kept", async () => {
  const tempDir = mkdtempSync(join(tmpdir(), "wherry-uninstall-"));
  const createDataDir = (name: string, entry: string, clusterUid?: string) => {
    mkdirSync(join(tempDir, name, entry), { recursive: true });
    recordRole(join(tempDir, name), "server");
    if (clusterUid !== undefined) writeFileSync(join(tempDir, name, "cluster-uid"), clusterUid);
    return join(tempDir, name);
  };
  const uninstall = async (dataDir: string, runningNodeDir?: string) => {
    const output: string[] = [];
    const node = { dataDir, dockerHost: `unix://${tempDir}/docker.sock` };
    await removeNode(
      node,
      async (line) => void output.push(line),
      async () => runningNodeDir,
    );
    expect(existsSync(dataDir)).toBe(false);
    return output.join("\n");
  };
  try {
    const restored = createDataDir("restored", "kubelet", "uid");
    await expect(uninstall(createDataDir("original", "kubelet", "uid"), restored)).rejects.toThrow("the same cluster");
    expect(readdirSync(join(tempDir, "original")).sort()).toEqual(["cluster-uid", "installation.json", "kubelet"]);
    expect(await uninstall(createDataDir("no-kubelet", "store", "uid"), restored)).toContain(
      "The pod network was kept",
    );
    expect(await uninstall(createDataDir("failed-join", "pki"))).not.toContain("network");
  } finally {
    rmSync(tempDir, { recursive: true });
  }
});

test("files that were in the directory before the node was created are kept", async () => {
  const tempDir = mkdtempSync(join(tmpdir(), "wherry-uninstall-"));
  const dataDir = join(tempDir, "srv");
  const entries = ["history", "proxy", "upgrade"];
  for (const entry of entries) {
    mkdirSync(join(dataDir, entry), { recursive: true });
    writeFileSync(join(dataDir, entry, "notes"), "");
  }
  try {
    for (let round = 0; round < 2; round++) {
      expect(await describeNodeRemoval({ dataDir })).toEqual([]);
      await protectExistingEntries(realDisk, dataDir);
      recordRole(dataDir, "server");
      mkdirSync(join(dataDir, "store"));
      // Pretend that another node is running, so that this host's network is not touched.
      await removeNode(
        { dataDir, dockerHost: undefined },
        async () => {},
        async () => tempDir,
      );
      expect(readdirSync(dataDir).sort()).toEqual([".wherry-keep", ...entries]);
      for (const entry of entries) expect(readdirSync(join(dataDir, entry))).toEqual(["notes"]);
    }
  } finally {
    rmSync(tempDir, { recursive: true });
  }
});

test("the target of a symbolic link is kept and reported", async () => {
  const tempDir = mkdtempSync(join(tmpdir(), "wherry-uninstall-"));
  const dataDir = join(tempDir, "data");
  const target = join(tempDir, "keys");
  for (const path of [join(dataDir, "witness"), target]) mkdirSync(path, { recursive: true });
  writeFileSync(join(target, "peer.key"), "");
  symlinkSync(target, join(dataDir, "pki"));
  const lines: string[] = [];
  try {
    await removeNode({ dataDir, dockerHost: undefined }, async (line) => void lines.push(line));
    expect(lines.join("\n")).toContain(`${target} was kept`);
    expect(readdirSync(target)).toEqual(["peer.key"]);
  } finally {
    rmSync(tempDir, { recursive: true });
  }
});
