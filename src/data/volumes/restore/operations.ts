/**
 * The requests that a restore sends to a node; serve.ts handles them. Data is restored in two steps: "stage" writes it
 * next to the volume, and "commit" moves it into place. Replicated volumes are stored in the node's pool, its btrfs
 * file system.
 */

import { z } from "zod";
import type { Download, Operation } from "../../../cluster/rpc/operation.ts";
import { Replayed } from "../../../wherry_api/storage/continuous_backup.ts";
import { Repository } from "../repository/repository.ts";
import { TrashEntry } from "../trash/trash.ts";
import { Replay } from "../wal/operations.ts";

export const Snapshot = z.object({
  id: z.string().regex(/^[0-9a-f]+$/),
  time: z.string(),
  tags: z.array(z.string()).readonly(),
  // The name of the snapshot's only top-level entry, such as the volume's directory.
  root: z.string().regex(/^(?!\.\.?$)[^/\0]+$/),
});

const isNormalizedRelativePath = (path: string) =>
  path.split("/").every((part) => !["", ".", ".."].includes(part) && !part.includes("\0"));
/** A path relative to a volume's root. */
export const RelativePath = z.string().refine(isNormalizedRelativePath, 'must be a relative path without "." or ".."');

const DockerVolumeName = z.string().regex(/^[a-zA-Z0-9][\w.-]*$/);

/** Where a volume's data is, or will be, on the node. */
export const Target = z.object({
  /** The name of the PersistentVolume, which may not exist yet. */
  volume: z.string().regex(/^[a-z0-9][a-z0-9.-]*$/),
  /** Absent for a volume in the btrfs pool. */
  directory: z
    .string()
    .refine(
      (path) => path.startsWith("/") && isNormalizedRelativePath(path.slice(1)),
      "must be a normalized absolute path",
    )
    .optional(),
  /** Set if the directory belongs to a Docker volume. */
  dockerVolume: DockerVolumeName.optional(),
  /** Absent if the volume's size is not enforced. */
  limitBytes: z.number().positive().optional(),
});
export type Target = z.infer<typeof Target>;

export const RestoreProgress = z.object({
  doneBytes: z.number(),
  totalBytes: z.number(),
  elapsedMs: z.number(),
  /** The time that the replay of a database's log has reached. The amounts then count its segments. */
  logTime: z.string().optional(),
});
export type RestoreProgress = z.infer<typeof RestoreProgress>;

function operation<Request, Result>(
  name: string,
  request: z.ZodType<Request>,
  result: z.ZodType<Result>,
): Operation<Request, Result> {
  return { name, allowed: "admins", request, result };
}

export const listSnapshots = operation("restore-list", z.object({ repository: Repository }), z.array(Snapshot));

/** The maximum number of entries that `listFiles` returns, because a directory can have millions. */
export const maxListedFiles = 2000;

/**
 * Lists a directory in a snapshot. `entries` starts with `path` itself. `omitted` counts the entries over the limit.
 */
export const listFiles = operation(
  "restore-files",
  z.object({ repository: Repository, snapshot: Snapshot, path: RelativePath.optional() }),
  z.object({
    entries: z.array(z.object({ path: z.string(), type: z.string(), bytes: z.number() })),
    omitted: z.number(),
  }),
);

/** Returns the directory in which the node creates `local-path` volumes. */
export const describeStorage = operation("restore-storage", z.object({}), z.object({ baseDirectory: z.string() }));

/** Creates the Docker volume behind an image's VOLUME if it does not exist, and returns its directory. */
export const ensureDockerVolume = operation(
  "restore-docker-volume",
  z.object({ name: DockerVolumeName }),
  z.object({ directory: z.string() }),
);

export const inspectTarget = operation(
  "restore-inspect",
  z.object({ target: Target }),
  z.object({
    /**
     * What the target contains. An empty directory counts as "nothing". "copies" means that the pool has snapshots of
     * the volume, but no live data.
     */
    contains: z.enum(["nothing", "copies", "data"]),
    /**
     * The volume's epoch, as recorded in the pool. The epoch increases whenever a replicated volume moves to another
     * node.
     */
    epoch: z.number().optional(),
  }),
);

/** Tells whether PostgreSQL's data at a path, or in a volume of the pool, links to a tablespace or to its log. */
export const inspectPostgresData = operation(
  "restore-inspect-postgres",
  z.union([z.object({ path: z.string().startsWith("/") }), Target.pick({ volume: true })]),
  z.object({ hasLinks: z.boolean() }),
);

/**
 * Finds non-empty `local-path` directories that are named after a PVC, in `directory` and in the node's storage
 * directory.
 */
export const findClaimDirectories = operation(
  "restore-claim-directories",
  z.object({ directory: z.string().startsWith("/"), namespace: z.string(), claim: z.string() }),
  z.array(z.string()),
);

/** Finds the non-empty Docker volumes in `directory` that are named after a Compose service. */
export const findServiceDirectories = operation(
  "restore-service-directories",
  z.object({ directory: z.string().startsWith("/"), namespace: z.string(), project: z.string(), service: z.string() }),
  z.array(z.string()),
);

const EntryName = z.string().regex(/^[a-z]+$/);

const StageRequest = z.object({
  repository: Repository,
  snapshot: Snapshot,
  target: Target,
  path: RelativePath.optional(),
  /**
   * Patterns for files that are excluded from the restore. If the target has matching files, the commit step keeps
   * them.
   */
  excludes: z.array(z.string()).readonly().optional(),
  /** Restores the snapshot, which may be a single file, as this entry of the volume instead of as its root. */
  entry: EntryName.optional(),
  /** Replays a database's log into the stage. */
  replay: Replay.optional(),
});
export type StageRequest = z.infer<typeof StageRequest>;

/** The result of staging. A coordinator of 0.6.0 requires `keepsExcluded`, which nothing else reads. */
const StageResult = z.object({
  stageId: z.string(),
  bytes: z.number(),
  keepsExcluded: z.boolean().optional(),
  replayed: z.optional(Replayed),
});

/** Restores a snapshot into a directory next to the target, and syncs it. The target's pods may keep running. */
export const stageData: Operation<StageRequest, z.infer<typeof StageResult>, RestoreProgress> = {
  name: "restore-stage",
  allowed: "admins",
  request: StageRequest,
  result: StageResult,
  progress: RestoreProgress,
};

const CopyRequest = z.object({ target: Target, path: z.string().startsWith("/"), entry: EntryName.optional() });
export type CopyRequest = z.infer<typeof CopyRequest>;

/**
 * Stages a new volume whose only entry is a copy of a path on the node. Without `entry`, the path must be a snapshot of
 * kept data, and the volume is a copy of it.
 */
export const stageCopy = operation("restore-stage-copy", CopyRequest, StageResult);

const TrashedFileRequest = z.object({ target: Target, trashId: z.string() });
export type TrashedFileRequest = z.infer<typeof TrashedFileRequest>;

/** Stages the file or directory of a trash entry, for a commit with its path. The entry stays in the trash. */
export const stageTrashedFile = operation("restore-stage-trashed", TrashedFileRequest, StageResult);

/** Begins the name of a volume that is restored for a fork. Nobody repeats such a restore. */
export const forkVolumePrefix = "fork-";

/** Removes the stages that interrupted forks have left, and returns the free space for `local-path` volumes. */
export const prepareForFork = operation("restore-fork-space", z.object({}), z.object({ freeBytes: z.number() }));

const CommitRequest = z.object({
  target: Target,
  stageId: z.string(),
  /** Replace only this path, and leave the rest of the target as it is. */
  path: RelativePath.optional(),
  /** The PersistentVolume to record in the trash entry of the replaced data. */
  volume: TrashEntry.shape.volume,
  backupTimeMs: z.number().optional(),
  /**
   * An ID shared by all volumes of one restore. It groups the data that the restore replaces, so that the user can
   * recover that data for all volumes at once.
   */
  runId: z
    .string()
    .regex(/^\d{14}-[0-9a-f]+$/)
    .optional(),
  /** The epoch to record in the pool (see `inspectTarget`). */
  epoch: z.int().positive().optional(),
});
export type CommitRequest = z.infer<typeof CommitRequest>;

const CommitResult = z.object({
  /** The directory in the trash that has the replaced data, if it was moved there. */
  trashPath: z.string().optional(),
  /** The snapshot in the pool that has the replaced data, if it was kept there. */
  keptSnapshot: z.string().optional(),
});
export type CommitResult = z.infer<typeof CommitResult>;

/** Renames staged data into place. No pod may be using the target. */
export const commitData = operation("restore-commit", CommitRequest, CommitResult);

export const discardStage = operation(
  "restore-discard",
  z.object({ target: Target, stageId: z.string() }),
  z.object({}),
);

/**
 * Loads an image from the backup. It does nothing if the node has an image of that name, because that image may be
 * newer.
 */
export const loadImage = operation(
  "restore-image",
  z.object({ repository: Repository, snapshot: Snapshot, image: z.string() }),
  z.object({ isLoaded: z.boolean() }),
);

export const downloadDump: Download<{ repository: Repository; snapshot: z.infer<typeof Snapshot> }> = {
  name: "restore-dump",
  allowed: "admins",
  request: z.object({ repository: Repository, snapshot: Snapshot }),
};
