import { expect, test } from "bun:test";
import { trashIndexName } from "../../data/volumes/trash/node_trash.ts";
import { describeUnrecognizedEntries, protectExistingEntries, removablePathsIn } from "./data_directory.ts";
import { diskWith } from "./disk.test_support.ts";

/** Returns a disk that has the space-separated `paths` in its data directory. */
const diskWithFiles = (paths: string, dataDir = "/srv/d") =>
  diskWith(Object.fromEntries(paths.split(" ").map((path) => [`${dataDir}/${path}`, "{}"])));

test.each([
  "store/index.ts proxy/nginx.conf witness/main.go lock",
  "pki/tls/cert.pem",
  "pki/ca.crt pki/ca.key kubeconfig.yaml",
  "pki/kubelet.key pods/1/volume",
  "installation.json agent.json history/log upgrade/run.sh",
])("a directory that contains only %s is not treated as a data directory", async (paths) => {
  expect(await removablePathsIn(await diskWithFiles(paths), "/srv/d")).toEqual([]);
});

test.each([
  ["cluster-uid pki/ca.key store/snapshot notes", "store pki cluster-uid"],
  ["store/wal/1 pki/peer.key", "store pki"],
  ["witness/record pki/peer.key", "witness pki"],
  ["pki/node.key", "pki"],
  ["agent.json pki/node.key pki/ca.crt", "agent.json pki"],
  ["pki/peer.key pki/encryption.keys pki/ca.key", "pki"],
  ["store/wal/000000000002.wal store/snapshot kubeconfig.yaml", "kubeconfig.yaml store"],
  ["store.damaged-1/wal/000000000001.wal store.damaged-1/snapshot", "store.damaged-1"],
  ["upgrade/backups/passphrase", "upgrade"],
  ["kubelet/pods/1 pulled-images.json", "kubelet pulled-images.json"],
  ["kubelet/pods/1 proxy/ports.json proxy/state.json", "kubelet proxy"],
])("recognizes an earlier release's data directory that contains %s", async (paths, expectedEntries) => {
  const disk = await diskWithFiles(paths);
  expect(await protectExistingEntries(disk, "/srv/d")).toBeUndefined();
  expect((await removablePathsIn(disk, "/srv/d")).join(" ")).toBe(expectedEntries);
});

test("entries in the default data directory are always treated as Wherry's", async () => {
  const disk = await diskWithFiles(`upgrade/backups/passphrase ${trashIndexName}`, "/var/lib/wherry");
  expect(await removablePathsIn(disk, "/var/lib/wherry")).toEqual([trashIndexName, "upgrade"]);
});

test("uninstall keeps entries that predate the node, but removes a user-provided CA and an initially empty store directory", async () => {
  const disk = await diskWithFiles("pki/ca.crt pki/ca.key store/lost+found/1 history/log");
  expect(await protectExistingEntries(disk, "/srv/d")).toContain("already contains history.");
  await disk.writeFileAtomic("/srv/d/cluster-uid", new Uint8Array());
  expect(await removablePathsIn(disk, "/srv/d")).toEqual(["store", "pki", "cluster-uid"]);
});

test("a node refuses to start if another program created the pods directory", async () => {
  await expect(protectExistingEntries(await diskWithFiles("pods/web.yaml"), "/srv/d")).rejects.toThrow('"pods"');
});

async function writeEmptyFiles(disk: Awaited<ReturnType<typeof diskWithFiles>>, paths: string): Promise<void> {
  for (const path of paths.split(" ")) await disk.writeFileAtomic(`/srv/d/${path}`, new Uint8Array());
}

test("uninstall removes the node's keys and data from directories that existed before the node's first start", async () => {
  const disk = await diskWithFiles("pki/ca.crt pki/ca.key pki/ca.srl store/.keep");
  await protectExistingEntries(disk, "/srv/d");
  await writeEmptyFiles(disk, "cluster-uid pki/admin.token pki/peer.key pki/later.key store/snapshot store/notes");
  await protectExistingEntries(disk, "/srv/d");
  expect((await removablePathsIn(disk, "/srv/d")).join(" ")).toBe(
    "store/snapshot pki/admin.token pki/peer.key cluster-uid",
  );
});

test("a pre-existing file loses its protection once it is deleted, so uninstall removes a later file of the same name", async () => {
  const disk = await diskWithFiles("wireguard.key history/log");
  await protectExistingEntries(disk, "/srv/d");
  await writeEmptyFiles(disk, "cluster-uid");
  await disk.remove("/srv/d/wireguard.key");
  await protectExistingEntries(disk, "/srv/d");
  await writeEmptyFiles(disk, "wireguard.key");
  expect(await removablePathsIn(disk, "/srv/d")).toEqual(["wireguard.key", "cluster-uid"]);
});

test("warns about entries that an earlier node may have left", async () => {
  const warningFor = async (paths: string) => describeUnrecognizedEntries(await diskWithFiles(paths), "/srv/d");
  expect(await warningFor("kubeconfig.yaml lock notes")).toContain("are kept: kubeconfig.yaml.");
  expect(await warningFor("kubeconfig.yaml cluster-uid")).toBeUndefined();
});
