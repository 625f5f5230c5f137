/** Restores a cluster's store into a data directory, with the plan by which its first server restores the volumes. */
import type { Backup } from "../../backup/archive.ts";
import { BackupError } from "../../backup/backup_error.ts";
import { namesIn, objectsOf } from "../../backup/objects.ts";
import { restoreBackup } from "../../backup/restore.ts";
import { restoredSettingsFile } from "../../backup/restored_settings.ts";
import { imageVolumeOf } from "../../kinds/storage/image_volumes.ts";
import { isReplicated } from "../../kinds/storage/replicated.ts";
import { formatBytes } from "../../lib/byte_size.ts";
import { ResticError, type ResticRepository } from "../../volumes/backup/restic.ts";
import { BackupContents, imageFilter } from "../../volumes/restore/choose.ts";
import { type ClusterPlan, clusterPlanFile, encodeClusterPlan } from "../../volumes/restore/cluster_plan.ts";
import type { RestoreSource } from "../../volumes/restore/context.ts";
import { parseNodeMap } from "../../volumes/restore/node_map.ts";
import { displayName, nodeOfVolume, type Volume } from "../../volumes/restore/placement.ts";
import { spaceNeeded } from "../../volumes/restore/space.ts";
import type { Cli } from "../cli.ts";
import { baseName } from "../path.ts";

export interface ClusterRestoreFlags {
  readonly dataDir: string;
  readonly revision?: number | undefined;
  readonly mapNode?: readonly string[] | undefined;
  /** `wherry up --restore` runs this command, and starts the server itself. */
  readonly starting?: boolean | undefined;
}

/** The defaults of `wherry up`. */
const usual: Readonly<Record<string, string>> = {
  "cluster-cidr": "10.42.0.0/16",
  "service-cidr": "10.43.0.0/16",
  "service-node-port-range": "30000-32767",
  "cluster-dns": "10.43.0.10",
  "cluster-domain": "cluster.local",
};

/** Everything that can be checked is checked before the first write. */
export async function restoreCluster(cli: Cli, source: RestoreSource, flags: ClusterRestoreFlags): Promise<void> {
  const { env } = cli;
  const { path, backup, repository } = source;
  const { dataDir, revision } = flags;
  const { manifest } = backup;
  const nodeMap = parseNodeMap(flags.mapNode ?? [], namesIn(backup, "nodes", revision));
  const opened = repository && localEffects(cli).restic.open(repository, new AbortController().signal);
  const contents = new BackupContents(baseName(path), (await opened?.snapshots().catch(offerObjectsOnly)) ?? []);
  const volumes = objectsOf(backup, "kube-system", revision, env.random).volumes.flatMap(({ object }) => {
    // Sound: stored objects were validated against their kinds' schemas.
    const volume = object as unknown as Volume;
    const oldNode = nodeOfVolume(volume);
    const { snapshot, warnings = [] } = contents.volume(volume.metadata.name) ?? {};
    const { metadata, spec, status } = volume;
    const isDeleted =
      metadata.deletionTimestamp || (status.phase === "Released" && spec.persistentVolumeReclaimPolicy === "Delete");
    return oldNode === undefined || isDeleted ? [] : [{ volume, oldNode, snapshot, warnings }];
  });
  const images = contents.images(imageFilter(() => allObjects(cli, backup, revision)));
  const plan: ClusterPlan = { version: 1, source: path, repository, nodeMap, volumes, images };
  const bytes = opened && (await checkSpace(cli, opened, plan, dataDir));
  const settings = Object.entries(manifest.settings).filter(([name, value]) => usual[name] !== value);
  const files = {
    [clusterPlanFile]: encodeClusterPlan(plan),
    [restoredSettingsFile]: new TextEncoder().encode(`${JSON.stringify(Object.fromEntries(settings))}\n`),
  };

  const restored = await restoreBackup(backup, { dataDir, revision, files }, env);
  await cli.print(
    `Restored the backup of ${manifest.created} into ${dataDir} (revision ${restored.revision}, ${restored.keys} keys)`,
  );
  await reportVolumes(cli, plan, bytes ?? 0);
  if (flags.starting) return;
  const flagsOfUp = settings.map(([name, value]) => ` --${name} ${value}`).join("");
  await cli.print(`To start the server, run: wherry up --data-dir ${dataDir}${flagsOfUp}`);
  await cli.print(
    "Then join any other servers as new members, each with an empty data directory. For a join token, run: wherry token create",
  );
  if (restored.nodes.length > 0)
    await cli.print(
      `Nodes in the backup: ${restored.nodes.join(", ")}. On a new host, the server replaces every node that --map-node does not name. On one of these nodes, it waits for the others; if one is permanently lost, run: wherry delete node NAME`,
    );
}

function localEffects({ env: { restic, restoreFiles: files } }: Cli) {
  if (restic === undefined || files === undefined)
    throw new BackupError("volume data cannot be restored here: add --no-volumes");
  return { restic, files };
}

function offerObjectsOnly(error: unknown): never {
  if (!(error instanceof ResticError)) throw error;
  throw new BackupError(
    `the backup's volume data cannot be read, so nothing was restored: ${error.message}. To restore only the objects, run wherry restore with --no-volumes`,
  );
}

function allObjects({ env }: Cli, backup: Backup, revision: number | undefined): unknown {
  return namesIn(backup, "namespaces", revision).map((name) => objectsOf(backup, name, revision, env.random).objects);
}

/** Returns the size of all volume data. Each node checks again before it writes a volume. */
async function checkSpace(cli: Cli, repository: ResticRepository, plan: ClusterPlan, dataDir: string): Promise<number> {
  const { files } = localEffects(cli);
  const storage = cli.env.environment.WHERRY_DEFAULT_LOCAL_STORAGE_PATH || `${dataDir}/storage`;
  let [total, local] = [0, 0];
  for (const { volume, oldNode, snapshot } of plan.volumes) {
    const bytes = snapshot === undefined ? 0 : await repository.sizeBytes(snapshot).catch(offerObjectsOnly);
    total += bytes;
    const isInStorage = !isReplicated(volume) && imageVolumeOf(volume) === undefined;
    if (isInStorage && !Object.hasOwn(plan.nodeMap, oldNode)) local += bytes;
  }
  // Volumes that survived on this host are kept, and need no space.
  if (local === 0 || (await files.list(storage)).some((name) => name.startsWith("pvc-"))) return total;
  const free = await files.freeBytes(storage);
  if (free >= spaceNeeded(local)) return total;
  throw new BackupError(
    `the volumes need ${formatBytes(spaceNeeded(local))}, and ${storage} has ${formatBytes(free)} free, so nothing was restored. Mount a larger disk there, or map some nodes to other hosts`,
  );
}

async function reportVolumes(cli: Cli, { repository, volumes, images }: ClusterPlan, bytes: number): Promise<void> {
  const missing = volumes.filter(({ snapshot }) => snapshot === undefined);
  if (repository !== undefined)
    await cli.print(
      `When the server starts, it restores ${volumes.length - missing.length} volume(s) (${formatBytes(bytes)}) and ${images.length} image(s). Each pod waits for its data`,
    );
  for (const { volume, warnings } of volumes)
    for (const warning of warnings) await cli.warn(`WARNING: volume ${displayName(volume)}: ${warning}`);
  if (missing.length === 0) return;
  const names = missing.map(({ volume, oldNode }) => `${displayName(volume)} (on ${oldNode})`).join(", ");
  await cli.warn(
    `WARNING: NO DATA is restored for these volumes: ${names}. Unless their nodes still have the data, their pods will wait rather than start empty. To start one empty, delete its claim and create it again`,
  );
}
