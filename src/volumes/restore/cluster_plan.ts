/**
 * The work that remains after a cluster's store was restored. `wherry restore` writes it into the data directory, and
 * the server that starts there completes it. The file contains the repository's password and is deleted at the end.
 */
import { z } from "zod";
import { BackupError } from "../../backup/backup_error.ts";
import type { Disk } from "../../env/disk.ts";
import { Repository } from "../backup/repository.ts";
import { TrashEntry } from "../trash/trash.ts";
import { Snapshot } from "./operations.ts";

const Texts = z.record(z.string(), z.string());

const PendingVolume = z.object({
  /** As it was in the backup. */
  volume: TrashEntry.shape.volume,
  oldNode: z.string(),
  /** Absent if the backup has no data for the volume. */
  snapshot: Snapshot.optional(),
  warnings: z.array(z.string()).readonly(),
});
export type PendingVolume = z.infer<typeof PendingVolume>;

export const ClusterPlan = z.object({
  version: z.literal(1),
  /** The path or URL of the archive. */
  source: z.string(),
  repository: Repository.optional(),
  /** The user's `--map-node`. */
  nodeMap: Texts,
  volumes: z.array(PendingVolume),
  images: z.array(z.object({ snapshot: Snapshot, image: z.string(), node: z.string() })),
  /** Decided at the first start, before anything is changed. */
  takeover: z
    .object({
      /** The server's own name, and whether its host was this node before the restore. */
      nodeName: z.string(),
      isSameHost: z.boolean(),
      /** Has every node of the backup. */
      nodeMap: Texts,
      /** Labels of replaced nodes, by the node that still has to get them. */
      labels: z.record(z.string(), Texts),
      /** Manifests of the pods of replaced nodes that no controller re-creates. */
      pods: z.array(z.record(z.string(), z.unknown())),
      isApplied: z.boolean(),
    })
    .optional(),
});
export type ClusterPlan = z.infer<typeof ClusterPlan>;
export type Takeover = NonNullable<ClusterPlan["takeover"]>;

export const clusterPlanFile = "restore-plan.json";

export const encodeClusterPlan = (plan: ClusterPlan): Uint8Array => new TextEncoder().encode(JSON.stringify(plan));

export async function readClusterPlan(disk: Disk, path: string): Promise<ClusterPlan> {
  const text = new TextDecoder().decode(await disk.readFile(path));
  try {
    return ClusterPlan.parse(JSON.parse(text));
  } catch {
    // Without the cause, which could quote the password.
    throw new BackupError(
      `the restore cannot be completed, because ${path} is damaged or from a later release. Restore the backup again into an empty data directory`,
    );
  }
}
