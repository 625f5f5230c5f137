/**
 * Decides which entries of a data directory Wherry created, so that `wherry uninstall` removes only those entries. See
 * DESIGN.md.
 */
import type { Disk } from "../../env/disk.ts";
import { agentStateFile } from "../../wherry_api/cluster/agent_state.ts";
import { type DiskReader, readText } from "./files.ts";
import { isSamePath } from "./local_node.ts";
import { installationRecordFile, readInstallationRecord } from "./record.ts";
import { nodeService, witnessService } from "./service.ts";

/** The entries that a node creates in its data directory. */
const wherryEntryNames = [
  agentStateFile,
  "api-address",
  "app-logs",
  "build-cache",
  "cluster-uid",
  "history",
  installationRecordFile,
  "kubeconfig.yaml",
  "kubelet",
  "lock",
  "majority-recovered",
  "memory-short",
  "minimum-version.json",
  "pki",
  "pods",
  "proxy",
  "public-images.json",
  "pulled-images.json",
  "docker-store.json",
  "restore-plan.json",
  "restore-under-way",
  "restored-settings.json",
  "saved-files",
  "series",
  "store",
  "trash.json",
  "upgrade",
  "wireguard.key",
  "restic-cache",
  "frozen-containers.json",
  "witness",
];
/**
 * Matches the copies of the store that a restore or recovery leaves behind. Uninstall removes them, because they
 * contain the cluster's objects.
 */
const storeCopyPattern = /^store\.(restoring|recovering|damaged-\d+)$/;

/**
 * For each subdirectory, a pattern for the files that hold the node's keys, objects and Secrets. Uninstall removes
 * these files even if the subdirectory existed before the node's first start.
 */
const wherryFilePatterns: Readonly<Record<string, RegExp>> = {
  kubelet: /^(pods|memory)$/,
  pki: /^((ca|apiserver|peer|node|front-proxy-client)\.(crt|key)|ca\.sha256|apiserver\.names|admin\.token|encryption\.keys|added-names|token-warning|etcd)$/,
  store: /^(wal|incoming-.+|snapshot(\..+)?|members\.json|place-lost)$/,
  upgrade: /^backups$/,
  witness: /^(record|members\.json|place-lost)$/,
};

/**
 * The name of the keep file, which lists paths that uninstall must not remove. These paths existed before the node's
 * first start, and only happen to have names that Wherry uses. Uninstall also leaves the keep file itself.
 */
export const keepListFileName = ".wherry-keep";

/**
 * The sets of paths that identify a data directory. A directory qualifies if it contains every path of at least one
 * set. Names such as `store` and `pki` are too common to be enough by themselves.
 */
const identifyingPathGroups = [
  ["cluster-uid"],
  ["restore-under-way"],
  ["store/wal", "pki/peer.key"],
  ["witness", "pki/peer.key"],
  ["pki/peer.key", "pki/encryption.keys"],
  [agentStateFile, "pki/node.key"],
  ["kubelet", "pulled-images.json"],
  ["upgrade/backups/passphrase"],
  ["proxy/ports.json", "proxy/state.json", "kubelet"],
];
/** Matches the files in pki/ that a node writes while it joins a cluster. */
const joinKeyPattern = /^(peer\.(key|crt)|node\.key|ca\.sha256)$/;
/**
 * The entries that uninstall removes last, in this order. As long as they exist, the directory is still recognized as a
 * data directory, so an interrupted uninstall can be run again.
 */
const removedLast = ["pki", "cluster-uid", installationRecordFile];

export class UnusableDirectory extends Error {
  override readonly name = "UnusableDirectory";
}

const isWherryEntryName = (name: string) => wherryEntryNames.includes(name) || storeCopyPattern.test(name);

async function isDataDirectory(disk: DiskReader, dataDir: string, entries: readonly string[]): Promise<boolean> {
  if ([nodeService, witnessService].some(({ defaultDataDir }) => isSamePath(defaultDataDir, dataDir))) return true;
  if ((await readInstallationRecord(disk, dataDir).catch(() => undefined))?.role !== undefined) return true;
  const exists = (path: string) => disk.exists(`${dataDir}/${path}`).catch(() => false);
  for (const paths of identifyingPathGroups) if ((await Promise.all(paths.map(exists))).every(Boolean)) return true;
  // Recognize a leftover store by its files. Versions before 0.2.1 did not remove store copies on uninstall, and an
  // interrupted uninstall could leave the store itself.
  for (const store of entries.filter((name) => name === "store" || storeCopyPattern.test(name))) {
    const segments = await disk.list(`${dataDir}/${store}/wal`).catch(() => []);
    if (segments.some((name) => /^\d{12}\.wal$/.test(name)) && (await exists(`${store}/snapshot`))) return true;
  }
  // Recognize a directory that contains only the node's keys, which versions before 0.2.1 left behind after a failed
  // join.
  const keys = await disk.list(`${dataDir}/pki`).catch(() => []);
  return (
    keys.length > 0 &&
    keys.every((name) => joinKeyPattern.test(name)) &&
    entries.every((name) => name === "pki" || name === "lock")
  );
}

async function entriesWithWherryNames(disk: DiskReader, dataDir: string): Promise<string[]> {
  return (await disk.exists(dataDir)) ? (await disk.list(dataDir)).filter(isWherryEntryName).sort() : [];
}

async function childrenWithWherryNames(disk: DiskReader, dataDir: string, entry: string): Promise<string[]> {
  const pattern = wherryFilePatterns[entry];
  if (pattern === undefined) return [];
  const names = await disk.list(`${dataDir}/${entry}`).catch(() => []);
  return names
    .filter((name) => pattern.test(name))
    .map((name) => `${entry}/${name}`)
    .sort();
}

async function keptPathsIn(disk: DiskReader, dataDir: string): Promise<string[]> {
  return ((await readText(disk, `${dataDir}/${keepListFileName}`)) ?? "").split(/\s+/).filter((path) => path !== "");
}

async function saveKeptPaths(disk: Disk, dataDir: string, paths: readonly string[]): Promise<void> {
  if (paths.length === 0) await disk.remove(`${dataDir}/${keepListFileName}`);
  else await disk.writeFileAtomic(`${dataDir}/${keepListFileName}`, new TextEncoder().encode(`${paths.join("\n")}\n`));
}

/**
 * Updates the keep file by dropping the paths that no longer exist. If the node later creates such a path, the path
 * belongs to the node, and uninstall must remove it.
 */
async function forgetMissingPaths(disk: Disk, dataDir: string): Promise<void> {
  const listed = await keptPathsIn(disk, dataDir);
  const present: string[] = [];
  for (const path of listed) if (await disk.exists(`${dataDir}/${path}`)) present.push(path);
  if (present.length < listed.length) await saveKeptPaths(disk, dataDir, present);
}

/** Returns the entries that existed before the node's first start. The node may have written to them since. */
export async function preexistingEntriesIn(disk: DiskReader, dataDir: string): Promise<string[]> {
  return (await keptPathsIn(disk, dataDir)).filter(isWherryEntryName);
}

/** The relative paths that uninstall removes, in order. Empty if `dataDir` is not recognized as a data directory. */
export async function removablePathsIn(disk: DiskReader, dataDir: string): Promise<string[]> {
  const entries = await entriesWithWherryNames(disk, dataDir);
  if (entries.length === 0 || !(await isDataDirectory(disk, dataDir, entries))) return [];
  const kept = await keptPathsIn(disk, dataDir);
  const paths: string[] = [];
  for (const entry of entries.sort((a, b) => removedLast.indexOf(a) - removedLast.indexOf(b)))
    paths.push(...(kept.includes(entry) ? await childrenWithWherryNames(disk, dataDir, entry) : [entry]));
  return paths.filter((path) => !kept.includes(path));
}

/** Returns a warning about the entries that uninstall leaves because it cannot tell whether a node created them. */
export async function describeUnrecognizedEntries(disk: DiskReader, dataDir: string): Promise<string | undefined> {
  const entries = await entriesWithWherryNames(disk, dataDir).catch(() => []);
  if (entries.length === 0 || (await isDataDirectory(disk, dataDir, entries))) return undefined;
  const kept = await preexistingEntriesIn(disk, dataDir);
  const unrecognized = entries.filter((name) => name !== "lock" && !kept.includes(name));
  if (unrecognized.length === 0) return undefined;
  return `${dataDir} is not recognized as a data directory, so these entries are kept: ${unrecognized.join(", ")}. If an earlier node left them, delete them, because they may contain its keys`;
}

/**
 * Records the existing entries that uninstall must keep, and returns a warning about them. Call this before a node or a
 * restore first writes to the directory. Throws UnusableDirectory if a running node would delete an existing entry.
 */
export async function protectExistingEntries(disk: Disk, dataDir: string): Promise<string | undefined> {
  // Ignore I/O errors here. If the directory is unusable, the caller reports that.
  await forgetMissingPaths(disk, dataDir).catch(() => undefined);
  const entries = await entriesWithWherryNames(disk, dataDir).catch(() => []);
  if (entries.length === 0 || (await isDataDirectory(disk, dataDir, entries))) return undefined;
  const existing: string[] = [];
  // Do not protect these three files. The node overwrites them, so uninstall can treat them as the node's own.
  for (const name of entries.filter((entry) => !["lock", "kubeconfig.yaml", installationRecordFile].includes(entry))) {
    const files = await disk.list(`${dataDir}/${name}`).catch(() => undefined);
    const isEmpty = files?.every((file) => file === "lost+found");
    const isUserProvidedPki =
      name === "pki" && files?.every((file) => /^(ca\.(crt|key)|encryption\.keys|admin\.token)$/.test(file));
    if (!isEmpty && !isUserProvidedPki) existing.push(name);
  }
  if (existing.length === 0) return undefined;
  if (existing.includes("pods"))
    throw new UnusableDirectory(
      `cannot use the data directory ${dataDir}: Wherry did not create its entry "pods", and a node would take it over. Move that entry, or choose an empty directory with --data-dir`,
    );
  const children = await Promise.all(existing.map((entry) => childrenWithWherryNames(disk, dataDir, entry)));
  await saveKeptPaths(disk, dataDir, [...existing, ...children.flat()]);
  return `${dataDir} already contains ${existing.join(", ")}. The node may write there, and uninstall will keep these entries. Prefer an empty directory for --data-dir`;
}
