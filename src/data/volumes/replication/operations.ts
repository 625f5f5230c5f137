/**
 * The requests that a node accepts about its replicated volumes. They come from the leader, the CLI, a volume's holder
 * (the node that serves it) or its standby (the node that stores its copy).
 */
import { z } from "zod";
import type { Download, Operation } from "../../../cluster/rpc/operation.ts";
import { Lineage } from "./lineage.ts";

const Name = z.string().regex(/^[a-z0-9][a-z0-9.-]{0,252}$/);

export const CopyStatus = z.object({
  /** The reason why the node cannot have a pool (a btrfs file system for replicated volumes). Absent if it can. */
  unsupported: z.string().optional(),
  /** The volume's epoch as this node last recorded it. The epoch increases whenever the holder changes. */
  epoch: z.number().optional(),
  /** Whether the node has the writable volume, as a holder does. */
  hasData: z.boolean(),
  /** Whether a container still mounts the data. Reported only by a holder whose Docker is down. */
  isMountedWithoutDocker: z.boolean().optional(),
  /** Whether the node's trash has the deleted volume. */
  inTrash: z.boolean(),
  /**
   * The snapshots taken for replication ("copies"), oldest first. `ageMs` is how far a copy may lag behind the volume:
   * only writes from the last `ageMs` can be missing.
   */
  copies: z.array(z.object({ name: z.string(), id: z.string(), ageMs: z.number().optional() })),
  /** The `ageMs` of the newest copy. Absent if there is no copy. */
  ageMs: z.number().optional(),
  /** Set if the holder may have written after the copies, because one of the two nodes was stopped. */
  isInterrupted: z.boolean().optional(),
  /** Snapshots of the data as it was before a failover or a rollback replaced it. */
  kept: z.array(z.object({ name: z.string(), createdAtMs: z.number(), path: z.string() })),
  /** The snapshots that the node's data descends from. */
  lineage: Lineage,
  /**
   * A file that failed checksum verification (a btrfs scrub), and the path of the subvolume that contains it. `copies`
   * omits a damaged copy.
   */
  damage: z.object({ file: z.string(), path: z.string() }).optional(),
  /** Data from an earlier epoch that the node could not preserve as a snapshot. Only this node has those files. */
  stranded: z.object({ path: z.string(), reason: z.string() }).optional(),
});
export type CopyStatus = z.infer<typeof CopyStatus>;

/** Returns the status of a volume on a node. It writes nothing. */
export const copyStatusOperation: Operation<{ volume: string }, CopyStatus> = {
  name: "replica-status",
  allowed: "admins",
  request: z.object({ volume: Name }),
  result: CopyStatus,
};

/** Lists the volumes that have any data or snapshots in the node's pool, including deleted volumes. */
export const listPoolVolumesOperation: Operation<Record<string, never>, string[]> = {
  name: "replica-volumes",
  allowed: "admins",
  request: z.strictObject({}),
  result: z.array(z.string()),
};

const SyncRequest = z.object({
  volume: Name,
  epoch: z.number().int(),
  holder: z.string(),
  snapshot: z.object({ name: Name, id: z.string() }),
  parent: Name.optional(),
  /**
   * The time since the snapshot was last known to be up to date. A duration is sent instead of a timestamp, so that the
   * nodes' clocks need not agree.
   */
  ageMs: z.number().nonnegative(),
  /** The earlier snapshots that this snapshot descends from. */
  lineage: Lineage,
  /**
   * The name of an earlier copy that the standby must not delete yet. Volumes that the same pods use form a group, and
   * their snapshots are sent one at a time. Until the last snapshot has arrived, the earlier copies are the standby's
   * only consistent set.
   */
  retain: Name.optional(),
  /** Set if the holder is stopping without having disarmed the volume, so that its pods may write on. */
  isInterrupted: z.boolean().optional(),
});
export type SyncRequest = z.infer<typeof SyncRequest>;

/**
 * Asks the standby to store a snapshot. The standby downloads the snapshot from the holder if necessary, and responds
 * once the snapshot is on disk. It responds with 409 if the sender is not the holder, 422 if the stream could not be
 * applied, and 507 if there is no space.
 */
export const syncCopyOperation: Operation<SyncRequest, null> = {
  name: "replica-sync",
  allowed: "servers",
  request: SyncRequest,
  result: z.null(),
};

/**
 * Asks the holder to start a "round" now: to snapshot all volumes of the group and copy the snapshots to the standby.
 * The holder responds without waiting for the round.
 */
export const startRoundOperation: Operation<{ volume: string }, null> = {
  name: "replica-round",
  allowed: "admins",
  request: z.object({ volume: Name }),
  result: z.null(),
};

/** Makes the standby mark its copy as interrupted, so that it is not promoted automatically. */
export const interruptCopyOperation: Operation<{ volume: string }, null> = {
  name: "replica-interrupt",
  allowed: "servers",
  request: z.object({ volume: Name }),
  result: z.null(),
};

export const snapshotDownload: Download<{ volume: string; snapshot: string; parent?: string | undefined }> = {
  name: "replica-stream",
  allowed: "servers",
  request: z.object({ volume: Name, snapshot: Name, parent: Name.optional() }),
};

/** Permanently deletes a snapshot of replaced data, or the standby copy of a volume that no longer exists. */
export const deleteCopyOperation: Operation<{ volume: string; snapshot: string }, null> = {
  name: "replica-delete",
  allowed: "admins",
  request: z.object({ volume: Name, snapshot: Name }),
  result: z.null(),
};
