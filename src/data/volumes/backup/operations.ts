/**
 * The RPCs that a backup's coordinator (the CLI or the leader) sends to nodes.
 *
 * An item is a volume, host path, database dump or image. A group is a set of volumes and paths that must be captured
 * at the same instant.
 */

import { z } from "zod";
import type { Operation } from "../../../cluster/rpc/operation.ts";
import { ExactImage } from "../../../wherry_api/deploy/exact_images.ts";
import { ImageDetails } from "../../../wherry_api/storage/saved_image.ts";
import { Repository } from "../repository/repository.ts";
import { Consistency } from "../repository/tags.ts";
import { WalBase } from "../wal/operations.ts";

export const LocalImage = z.object({
  image: z.string(),
  imageId: z.string(),
  /** If absent, the image is exported every time. */
  details: ImageDetails.optional(),
});
export type LocalImage = z.infer<typeof LocalImage>;

/** Asks what the built-in backups in the directory `to` have room for. */
const RoomRequest = z.object({
  to: z.string().startsWith("/"),
  items: z.array(
    z.object({
      id: z.string(),
      path: z.string().optional(),
      volume: z.string().optional(),
      imageId: z.string().optional(),
      excludes: z.array(z.string()),
    }),
  ),
});
export type RoomRequest = z.infer<typeof RoomRequest>;

const RoomResult = z.object({
  /** The most that the directory may hold. */
  quotaBytes: z.number(),
  /** The most that may be written now. */
  writableBytes: z.number(),
  /** The items' sizes by ID. An item whose data is missing has none. */
  sizes: z.record(z.string(), z.number()),
  /** The bind mounts that share a file system with neither the data directory nor the backups. They have no size. */
  elsewhere: z.array(z.string()),
});
export type RoomResult = z.infer<typeof RoomResult>;

const PreflightRequest = z.object({
  room: RoomRequest.optional(),
  images: z.array(z.string()),
  exactImages: z.array(ExactImage).optional(),
  /** If set, the node checks whether this path exists, and reports the result in `hasFile`. */
  file: z.string().optional(),
});
const PreflightResult = z.object({
  /** Why the node cannot run restic. */
  resticProblem: z.string().optional(),
  /** The requested images that the node can save. */
  localImages: z.array(LocalImage),
  /** The requested images for which Docker returned an error. */
  imageProblems: z.array(z.object({ image: z.string(), problem: z.string(), isInvalidName: z.boolean() })).optional(),
  hasFile: z.boolean(),
  room: RoomResult.optional(),
  /** The archives whose data the node is saving. */
  runningBackups: z.array(z.string()).default([]),
});
export type PreflightResult = z.infer<typeof PreflightResult>;

/** Checks a node before the backup starts. */
export const preflightOperation: Operation<z.infer<typeof PreflightRequest>, PreflightResult> = {
  name: "backup-survey",
  allowed: "admins",
  request: PreflightRequest,
  result: PreflightResult,
};

/** The item's ID and display name. */
const itemFields = { item: z.string(), title: z.string() };

const storageFields = {
  ...itemFields,
  excludes: z.array(z.string()),
  /** If true, an empty directory is an error unless it is still below `mountPoint`. */
  mustHaveFiles: z.boolean(),
  /** The mount point that contained the data at its last good backup, if that is known. */
  mountPoint: z.string().optional(),
  /** The size of the files in its last backup. Absent if that was not good. */
  savedBytes: z.number().optional(),
};

export const VolumeJob = z.object({
  ...storageFields,
  kind: z.literal("volume"),
  volume: z.string(),
  /** The PVC, as "NAMESPACE/NAME". */
  claim: z.string().optional(),
  /** The volume's directory on the node. Absent for a replicated volume. */
  path: z.string().optional(),
  /**
   * The Compose service that uses the volume. It is set only if the volume was created for an image's VOLUME
   * instruction. Pod specs do not list such volumes, so the node finds their pods through the service.
   */
  service: z.object({ namespace: z.string(), project: z.string(), service: z.string() }).optional(),
});
export type VolumeJob = z.infer<typeof VolumeJob>;

/** A bind mount or host path. */
const PathJob = z.object({
  ...storageFields,
  kind: z.literal("path"),
  namespace: z.string(),
  path: z.string().startsWith("/"),
  /** True if nothing is frozen for it. */
  isReadOnly: z.boolean().optional(),
});
const StorageJob = z.discriminatedUnion("kind", [VolumeJob, PathJob]);
export type StorageJob = z.infer<typeof StorageJob>;

const GroupJob = z.object({
  id: z.string(),
  namespace: z.string(),
  members: z.array(StorageJob),
  /** Lowers the pods' own freeze limit. With 0, the group is only read while its pods run. */
  maxFreezeMs: z.int().nonnegative().optional(),
});
export type GroupJob = z.infer<typeof GroupJob>;

/**
 * A job that saves the output of a pod's dump command. `pod` is "NAMESPACE/NAME". If that pod is gone, another pod of
 * `workload` is used.
 */
const DumpJob = z.object({ ...itemFields, namespace: z.string(), workload: z.string(), pod: z.string() });
export type DumpJob = z.infer<typeof DumpJob>;

const ImageJob = LocalImage.extend({ ...itemFields, lastBytes: z.number().optional() });
export type ImageJob = z.infer<typeof ImageJob>;

const Jobs = z.object({ groups: z.array(GroupJob), dumps: z.array(DumpJob), images: z.array(ImageJob) });
export type Jobs = z.infer<typeof Jobs>;

const SaveRequest = Jobs.extend({
  repository: Repository,
  /** The backup's name. This is also the file name of the archive that holds the backup's API objects. */
  backup: z.string(),
  // The maximum duration of a pod's backup command, such as pg_dump.
  commandLimitMs: z.int().positive().optional(),
  dumpLimitBytes: z.int().positive().optional(),
  /** True for a built-in backup, which the node stops before it fills the disk. */
  watchesRoom: z.boolean().optional(),
});
export type SaveRequest = z.infer<typeof SaveRequest>;

const JobResult = z.object({
  item: z.string(),
  /** Absent if nothing was saved. */
  saved: z
    .object({
      snapshotId: z.string(),
      bytes: z.number(),
      addedBytes: z.number(),
      consistency: Consistency.optional(),
      mountPoint: z.string().optional(),
      wal: WalBase.optional(),
    })
    .optional(),
  /** Why the item failed or is inconsistent. */
  problem: z.string().optional(),
  /** Set if the node is not allowed to save this path. The value is the reason. */
  skipped: z.string().optional(),
  /** The exclude patterns that the node added to those of the job. */
  excludes: z.array(z.string()).optional(),
  /** How long the item's pods were paused. */
  frozenMs: z.number().optional(),
});
export type JobResult = z.infer<typeof JobResult>;

const SaveResult = z.object({
  results: z.array(JobResult),
  /** The errors of failed post-backup commands. */
  problems: z.array(z.string()),
  /** The snapshots that the caller must remove with `restic forget` after all nodes have finished. */
  superseded: z.array(z.string()),
});
export type SaveResult = z.infer<typeof SaveResult>;

export const TransferReport = z.object({
  /** What is being transferred, for example "volume shop/data". */
  subject: z.string(),
  doneBytes: z.number(),
  totalBytes: z.number().optional(),
  elapsedSeconds: z.number(),
});
export type TransferReport = z.infer<typeof TransferReport>;

/**
 * A progress message. The first message has an empty `finished` list, and signals that the restic repository exists.
 */
const SaveProgress = z.union([z.object({ finished: z.array(JobResult) }), TransferReport]);
export type SaveProgress = z.infer<typeof SaveProgress>;

export const saveOperation: Operation<SaveRequest, SaveResult, SaveProgress> = {
  name: "backup-save",
  allowed: "admins",
  request: SaveRequest,
  result: SaveResult,
  progress: SaveProgress,
};

const ForgetRequest = z.object({ repository: Repository, snapshots: z.array(z.string().regex(/^[0-9a-f]+$/)) });
export type ForgetRequest = z.infer<typeof ForgetRequest>;

export const forgetOperation: Operation<ForgetRequest, null> = {
  name: "backup-forget",
  allowed: "admins",
  request: ForgetRequest,
  result: z.null(),
};

const MaintenanceRequest = z.object({
  repository: Repository,
  /**
   * If set, the node verifies the repository first. It reads only a fraction of the data, with `restic check
   * --read-data-subset=PART/PARTS`.
   */
  check: z.object({ part: z.int().min(1), parts: z.int().min(1).max(256) }).optional(),
  /**
   * The names of the backups whose snapshots are removed with `restic forget`. The last good snapshot of each volume,
   * path and dump is kept.
   */
  forget: z.array(z.string()),
  /**
   * The backups in `forget` that the user has allowed to be deleted completely. Their snapshots are removed even if
   * they are the last good copy of an item.
   */
  released: z.array(z.string()).optional(),
  /** The snapshots of images that later backups share. */
  shared: z.array(z.string()).optional(),
  prune: z.boolean(),
});
export type MaintenanceRequest = z.infer<typeof MaintenanceRequest>;

export const maintenanceOperation: Operation<MaintenanceRequest, { forgotten: number }> = {
  name: "backup-maintenance",
  allowed: "admins",
  request: MaintenanceRequest,
  result: z.object({ forgotten: z.number() }),
};
