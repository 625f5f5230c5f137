/** Restores a backup into a data directory, from which `wherry up` starts the cluster. */
import { loadPeerIdentity } from "../../api/credentials.ts";
import type { Clock } from "../../env/clock.ts";
import { type Disk, DiskError } from "../../env/disk.ts";
import type { Log } from "../../env/log.ts";
import type { Pki } from "../../env/pki.ts";
import type { Random } from "../../env/random.ts";
import { formatFileSize } from "../../lib/byte_size.ts";
import { createClusterFromState, keyVersionsAt } from "../../store/recovery/new_cluster.ts";
import { type Backup, credentialFiles } from "./archive.ts";
import { BackupError } from "./backup_error.ts";

export interface RestoreEnv {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly random: Random;
  readonly pki: Pki;
}

export interface RestoreOptions {
  readonly dataDir: string;
  /** Default: the newest revision in the backup. */
  readonly revision?: number | undefined;
  /** Additional files to write to the data directory, by name. They are synced to disk before the store is created. */
  readonly files?: Readonly<Record<string, Uint8Array>>;
}

export interface RestoreResult {
  readonly revision: number;
  /** The number of keys in the restored store. */
  readonly keyCount: number;
  /** Names of the nodes that the cluster had. */
  readonly nodeNames: readonly string[];
}

/** Paths whose presence shows that a data directory belongs, or belonged, to a cluster. */
const clusterMarkers = ["store", "store.recovering", "cluster-uid", "pki/ca.key", "pki/ca.crt"];
/** If this file exists and the store does not, a restore was interrupted and may be retried. */
const restoreMarkerPath = (dataDir: string) => `${dataDir}/restore-under-way`;
const nodePrefix = "/registry/core/nodes/";

/** Throws BackupError if the directory already contains a cluster. Writes nothing. */
export async function checkHasNoCluster(disk: Disk, dataDir: string): Promise<void> {
  const wasInterrupted = await disk.exists(restoreMarkerPath(dataDir));
  // An interrupted restore leaves the credentials and cluster-uid behind, so check only for the store.
  for (const marker of wasInterrupted ? clusterMarkers.slice(0, 1) : clusterMarkers)
    if (await disk.exists(`${dataDir}/${marker}`))
      throw new BackupError(
        `${dataDir} already contains a cluster (${marker} exists), and a restore never overwrites one. Choose another --data-dir, or move store, pki and cluster-uid out of it. Leave storage in place: it contains the pods' volumes`,
      );
}

/**
 * Writes the backup's credentials and store into the data directory. The store is renamed into place last, once
 * everything else is durable. An interrupted restore can therefore be run again. In the meantime, `wherry up` refuses
 * to create a new cluster in the directory.
 */
export async function restoreBackup(backup: Backup, options: RestoreOptions, env: RestoreEnv): Promise<RestoreResult> {
  const { disk } = env;
  const { dataDir } = options;
  const { manifest, credentials, snapshot } = backup;
  const revision = options.revision ?? manifest.revision;
  if (revision < manifest.oldestRevision || revision > manifest.revision)
    throw new BackupError(
      `--revision ${revision} is not in this backup, which has revisions ${manifest.oldestRevision} to ${manifest.revision}`,
    );
  await checkHasNoCluster(disk, dataDir);
  const keyValues = keyVersionsAt(snapshot, revision);
  try {
    await disk.makeDirectory(dataDir);
    await disk.writeFileAtomic(restoreMarkerPath(dataDir), new Uint8Array(0));
    await disk.writeFileAtomic(`${dataDir}/cluster-uid`, new TextEncoder().encode(`${manifest.clusterUid}\n`));
    await disk.makeDirectory(`${dataDir}/pki`);
    for (const file of credentialFiles)
      await disk.writeFileAtomic(`${dataDir}/pki/${file}`, credentials[file], { mode: 0o600 });
    for (const [name, content] of Object.entries(options.files ?? {}))
      await disk.writeFileAtomic(`${dataDir}/${name}`, content, { mode: 0o600 });
    // Generate a new key pair for Raft peer connections. The original server may still be running, and the two servers
    // must not share an identity.
    const identity = await loadPeerIdentity(env.pki, "restored", { ...env, dataDir });
    const stagingDirectory = `${dataDir}/store.restoring`;
    const directory = `${dataDir}/store`;
    for (const path of [stagingDirectory, `${stagingDirectory}/wal`])
      if (await disk.exists(path))
        for (const name of await disk.list(path)) if (name !== "wal") await disk.remove(`${path}/${name}`);
    const firstMember = { name: "", peerAddresses: [], clientUrls: [], publicKey: identity.publicKeySha256 };
    await createClusterFromState(
      { ...env, log: silentLog, directory },
      stagingDirectory,
      firstMember,
      snapshot.state,
      keyValues,
    );
    await disk.syncDirectory(stagingDirectory);
    await disk.rename(stagingDirectory, directory);
    await disk.syncDirectory(dataDir);
    await disk.remove(restoreMarkerPath(dataDir));
    await disk.syncDirectory(dataDir);
  } catch (cause) {
    if (!(cause instanceof DiskError)) throw cause;
    const reason =
      cause.code === "ENOSPC" ? `its disk is full (the backup needs ${formatFileSize(snapshot.bytes)})` : cause.message;
    throw new BackupError(
      `Cannot restore to ${dataDir}: ${reason}. Free up space or choose another --data-dir, then run the command again`,
      {
        cause,
      },
    );
  }
  const nodeNames = keyValues.flatMap(({ name }) =>
    name.startsWith(nodePrefix) ? [name.slice(nodePrefix.length)] : [],
  );
  return { revision, keyCount: keyValues.length, nodeNames };
}

/** Discards the new store's log messages, because the caller reports the result. */
const silentLog: Log = { debug() {}, info() {}, warn() {}, error() {}, with: () => silentLog };
