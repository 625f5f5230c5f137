/**
 * The plan file for restoring a whole cluster. It lists the volume data, host paths and images that remain to be
 * restored after the cluster store was restored. `wherry restore` writes it into the data directory, and the server
 * that starts there carries it out. The file contains the backup repository's password, and is deleted at the end.
 */
import { z } from "zod";
import type { Disk } from "../../../env/disk.ts";
import { BackupError } from "../../backup/backup_error.ts";
import { Repository } from "../backup/repository.ts";
import { TrashEntry } from "../trash/trash.ts";
import { mappedNode } from "./node_map.ts";
import { Snapshot } from "./operations.ts";
import { Repin } from "./repin.ts";

const Texts = z.record(z.string(), z.string());
const Manifests = z.array(z.record(z.string(), z.unknown()));

/**
 * The fields shared by volumes and paths. In a plan written by an older Wherry release, `snapshot` is the only optional
 * field that is set.
 */
const Pending = z.object({
  oldNode: z.string(),
  /** The ID of its group: the volumes and paths that the same pods use. */
  group: z.string().optional(),
  /** Absent if no backup has data for it. `missing` then says why. */
  snapshot: Snapshot.optional(),
  missing: z.string().optional(),
  /** The archive that the snapshot belongs to, its time, and the size of the data. */
  backup: z.string().optional(),
  time: z.string().optional(),
  bytes: z.number().optional(),
  warnings: z.array(z.string()).readonly(),
});

/** `volume` is as it was in the backup. */
const PendingVolume = Pending.extend({ volume: TrashEntry.shape.volume });
export type PendingVolume = z.infer<typeof PendingVolume>;

/** A bind mount or a host path. `id` and `title` are the inventory's. */
const PendingPath = Pending.extend({
  id: z.string(),
  title: z.string(),
  namespace: z.string(),
  path: z.string(),
  excludes: z.array(z.string()).readonly(),
  /** Other host paths inside this one. */
  keep: z.array(z.string()).readonly(),
});
export type PendingPath = z.infer<typeof PendingPath>;

const ExpectedNode = z.object({
  labels: Texts,
  pods: Manifests,
  /** True if a workload selects the node by its name. */
  isNamed: z.boolean().optional(),
});

export const ClusterPlan = z.object({
  /** The version is 2 if the plan has paths, so that an older Wherry release does not silently ignore them. */
  version: z.literal([1, 2]),
  /** The path or URL of the archive. */
  source: z.string(),
  repository: Repository.optional(),
  /** The user's `--map-node`. */
  nodeMap: Texts,
  volumes: z.array(PendingVolume),
  paths: z.array(PendingPath).default([]),
  /** The volumes (by name) and paths (by ID) whose data has begun to be put in place. */
  begun: z.array(z.string()).default([]),
  /** The node of each item in `begun`, so that a repeated step does not split a group. */
  begunOn: Texts.optional(),
  /** The titles of the items that the restore has left without data. */
  unrestored: z.array(z.string()).optional(),
  images: z.array(z.object({ snapshot: Snapshot, image: z.string(), node: z.string() })),
  /** Which nodes of the backup this server replaces. It is decided at the first start, before anything is changed. */
  takeover: z
    .object({
      /** The server's own name, and whether its host was this node before the restore. */
      nodeName: z.string(),
      isSameHost: z.boolean(),
      /** Maps every node of the backup to the node that takes its place. */
      nodeMap: Texts,
      /** Labels of replaced nodes, by the node that still has to get them. */
      labels: z.record(z.string(), Texts),
      /** Manifests of the pods of replaced nodes that no controller re-creates. */
      pods: Manifests,
      /**
       * The labels and controller-less pods of each node that is expected back. This server gets them if the node is
       * deleted.
       */
      expected: z.record(z.string(), ExpectedNode).default({}),
      /** The workloads that name a replaced node. */
      repins: z.array(Repin).default([]),
      /** The IDs of the paths that are not restored, because the successor gets the same path of another node. */
      collisions: z.array(z.string()).default([]),
      isApplied: z.boolean(),
    })
    .optional(),
});
export type ClusterPlan = z.infer<typeof ClusterPlan>;
export type Takeover = NonNullable<ClusterPlan["takeover"]>;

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
