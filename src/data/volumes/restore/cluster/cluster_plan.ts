/**
 * The plan file for restoring a whole cluster. It lists the volume data, host paths and images that remain to be
 * restored after the cluster store was restored. `wherry restore` writes it into the data directory, and the server
 * that starts there carries it out. The file contains the backup repository's password, and is deleted at the end.
 */

import { z } from "zod";
import type { Disk } from "../../../../env/disk.ts";
import { BackupError } from "../../../backup/backup_error.ts";
import { Repository } from "../../repository/repository.ts";
import { TrashEntry } from "../../trash/trash.ts";
import { Replay } from "../../wal/operations.ts";
import { mappedNode } from "../node_map.ts";
import { Snapshot } from "../operations.ts";
import { Rename } from "../renames.ts";
import { Repin } from "../repin.ts";

const StringMap = z.record(z.string(), z.string());
const Manifests = z.array(z.record(z.string(), z.unknown()));

/** The fields shared by volumes and paths. */
const PendingItem = z.object({
  /** The node that had the item when the backup was taken. */
  oldNode: z.string(),
  /** The ID of the item's group: the volumes and paths that the same pods use. */
  group: z.string(),
  /**
   * The restic snapshot to restore. Absent if no backup has the item's data, in which case `missing` gives the reason.
   */
  snapshot: Snapshot.optional(),
  missing: z.string().optional(),
  /** True if the item is a fork's. Backups leave those out, so its missing data is no fault. */
  isInFork: z.boolean().optional(),
  /** The name of the backup that the snapshot belongs to. */
  backup: z.string().optional(),
  /** When that backup was taken. */
  time: z.string().optional(),
  replay: Replay.optional(),
  /** The size of the item's data. */
  bytes: z.number().optional(),
  warnings: z.array(z.string()).readonly(),
});

const StoredVolume = PendingItem.extend({ group: z.string().optional(), volume: TrashEntry.shape.volume });

/** Versions before 0.2.1 restored no paths, and stored no groups, so each of their volumes is its own group. */
function upgradeVolume(stored: z.infer<typeof StoredVolume>) {
  return { ...stored, group: stored.group ?? stored.volume.metadata.name };
}

/** A volume that remains to be restored. `volume` is the PersistentVolume from the backup. */
const PendingVolume = StoredVolume.transform(upgradeVolume);
export type PendingVolume = z.infer<typeof PendingVolume>;

/**
 * A bind mount or host path that remains to be restored. `id` identifies it across backups, and `title` is its display
 * name.
 */
const PendingPath = PendingItem.extend({
  id: z.string(),
  title: z.string(),
  namespace: z.string(),
  path: z.string(),
  excludes: z.array(z.string()).readonly(),
  /** Other host paths inside this one, which the restore must leave unchanged. */
  keep: z.array(z.string()).readonly(),
});
export type PendingPath = z.infer<typeof PendingPath>;

/**
 * A node in the backup that is expected to rejoin the cluster. `pods` lists its bare pods (those without a controller).
 */
const ExpectedNode = z.object({
  labels: StringMap,
  pods: Manifests,
  /** True if a workload selects the node by its name. */
  isNamed: z.boolean().optional(),
});

export const ClusterPlan = z.object({
  /**
   * A plan with host paths has version 2, so that a version before 0.2.1 rejects the plan instead of ignoring the
   * paths. One with a replay has version 3.
   */
  version: z.literal([1, 2, 3]),
  /** The path or URL of the archive. */
  source: z.string(),
  /** With a replay: the `--at` that chooses the same data. */
  at: z.string().optional(),
  repository: Repository.optional(),
  /** True if the owner has said that this cluster replaces the original. Otherwise its backups are paused. */
  replacesOriginal: z.boolean().optional(),
  /** True if the owner has said that the original goes on. The cluster then starts in quarantine. */
  isPractice: z.boolean().optional(),
  /** The user's `--map-node` values: the new node name for each old node name. */
  nodeMap: StringMap,
  volumes: z.array(PendingVolume),
  paths: z.array(PendingPath).default([]),
  /** The volumes (by name) and paths (by ID) for which the restore has begun to move data into place. */
  begun: z.array(z.string()).default([]),
  /** The node of each item in `begun`, so that a retry restores the rest of the item's group on the same node. */
  begunOn: StringMap.optional(),
  /** The titles of the items that the restore has left without data. */
  unrestored: z.array(z.string()).optional(),
  images: z.array(
    z.object({ snapshot: Snapshot, image: z.string(), node: z.string(), isForRollback: z.boolean().optional() }),
  ),
  /** Which nodes of the backup this server replaces. It is decided at the first start, before anything is changed. */
  takeover: z
    .object({
      /** This server's node name. */
      nodeName: z.string(),
      /** True if this host already ran the node `nodeName` before the restore. */
      isSameHost: z.boolean(),
      /** Maps every node of the backup to the node that takes its place. */
      nodeMap: StringMap,
      /** The labels that still have to be copied from replaced nodes, keyed by the name of the replacement node. */
      labels: z.record(z.string(), StringMap),
      /** The manifests of pods that ran on replaced nodes and have no controller to re-create them. */
      pods: Manifests,
      /**
       * The nodes that are expected to rejoin, by name. If the user deletes such a node before it rejoins, this server
       * takes over the node's labels and bare pods.
       */
      expected: z.record(z.string(), ExpectedNode).default({}),
      /** The workloads that select a replaced node by name, and must be updated to select its replacement. */
      repins: z.array(Repin).default([]),
      /** Everything else that names a replaced node. */
      renames: z.array(Rename).optional(),
      /**
       * The IDs of the paths that cannot be restored because of a collision: two nodes in the backup used the same
       * path, and one node replaces both of them.
       */
      collisions: z.array(z.string()).default([]),
      /** True once the takeover has been written to the cluster. */
      isApplied: z.boolean(),
    })
    .optional(),
});
export type ClusterPlan = z.infer<typeof ClusterPlan>;
export type Takeover = NonNullable<ClusterPlan["takeover"]>;

/** Returns the node that takes the place of `oldNode`, which may be that node itself. */
export const successorOf = ({ nodeMap, nodeName }: Pick<Takeover, "nodeMap" | "nodeName">, oldNode: string): string =>
  mappedNode(nodeMap, oldNode) ?? nodeName;

export const clusterPlanFile = "restore-plan.json";

export const encodeClusterPlan = (plan: ClusterPlan): Uint8Array => new TextEncoder().encode(JSON.stringify(plan));

export async function readClusterPlan(disk: Disk, path: string): Promise<ClusterPlan> {
  const text = new TextDecoder().decode(await disk.readFile(path));
  try {
    return ClusterPlan.parse(JSON.parse(text));
  } catch {
    // Omit the cause, because a parse error could quote the password.
    throw new BackupError(
      `the restore cannot be completed, because ${path} is damaged or from a later release. Restore the backup again into an empty data directory`,
    );
  }
}
