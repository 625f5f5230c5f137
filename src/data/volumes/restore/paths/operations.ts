/** The requests that the restore of a bind mount or host path sends to a node. `host_path_restorer.ts` handles them. */

import { z } from "zod";
import type { Operation } from "../../../../cluster/rpc/operation.ts";
import { Replayed } from "../../../../wherry_api/storage/continuous_backup.ts";
import { Repository } from "../../repository/repository.ts";
import { Replacement } from "../../trash/trash.ts";
import { Replay } from "../../wal/operations.ts";
import { RelativePath, RestoreProgress, Snapshot } from "../operations.ts";

const AbsolutePath = z
  .string()
  .refine((path) => path.startsWith("/") && RelativePath.safeParse(path.slice(1)).success, "must be a normalized path");

const PathScope = z.object({
  path: AbsolutePath,
  /** Exclude patterns in restic's syntax. The restore leaves matching files unchanged. */
  excludes: z.array(z.string()).readonly().optional(),
  /** The other host paths that pods mount on this node. The restore skips any of them that is nested inside `path`. */
  keep: z.array(z.string()).readonly().optional(),
});
export type PathScope = z.infer<typeof PathScope>;

function operation<Request, Result>(name: string, request: z.ZodType<Request>, result: z.ZodType<Result>) {
  return { name, allowed: "admins", request, result } satisfies Operation<Request, Result>;
}

const PathState = z.object({
  /**
   * What the path contains. Placeholders such as .gitkeep do not count as data, and neither do entries that match
   * `excludes` or `keep`.
   */
  contains: z.enum(["nothing", "data"]),
  exists: z.boolean(),
});
export type PathState = z.infer<typeof PathState>;

/** Reports what a host path contains. The node responds with 403 if a restore must not write to the path. */
export const inspectHostPath = operation("restore-path-inspect", PathScope, PathState);

export const findHostPathUsers = operation(
  "restore-path-use",
  z.object({ path: AbsolutePath }),
  z.object({
    /** The node's pods that mount the path and have not finished. */
    podUids: z.array(z.string()),
    /** A running pod that may be using the path, as "NAMESPACE/NAME". */
    running: z.string().optional(),
    /** A pod that is not in the API, but whose containers still run. Its mounts are unknown. */
    orphaned: z.string().optional(),
  }),
);

export const PathSource = z.union([
  z.object({ repository: Repository, snapshot: Snapshot, replay: Replay.optional() }),
  /** Restore from a trash entry. The entry stays in the trash, and its files are hard-linked to the restored path. */
  z.object({ trashId: z.string() }),
]);
export type PathSource = z.infer<typeof PathSource>;

const StagePathRequest = PathScope.extend({ source: PathSource });
export type StagePathRequest = z.infer<typeof StagePathRequest>;

const StagePathResult = z.object({ stageId: z.string(), bytes: z.number(), replayed: z.optional(Replayed) });

/** Writes the data to a temporary directory near the path, and syncs it. The path's pods may keep running. */
export const stageHostPath: Operation<StagePathRequest, z.infer<typeof StagePathResult>, RestoreProgress> = {
  ...operation("restore-path-stage", StagePathRequest, StagePathResult),
  progress: RestoreProgress,
};

const StageReference = z.object({ path: AbsolutePath, stageId: z.string() });

/**
 * The request to move staged data into place ("commit"). The replaced data goes to the trash, and the fields below are
 * stored in its trash entry.
 */
const CommitPathRequest = StageReference.extend({
  itemId: z.string(),
  namespace: z.string(),
  /** An ID shared by all data that this restore replaces. */
  group: z.string().optional(),
  // Describes the restored data that takes the old data's place.
  replacement: Replacement.optional(),
});
export type CommitPathRequest = z.infer<typeof CommitPathRequest>;

/**
 * Replaces the path's contents with the staged data. The path must have a hold (a marker that keeps pods from mounting
 * it), and no pod may be using it. Returns the trash paths of the replaced data, oldest first.
 */
export const commitHostPath = operation(
  "restore-path-commit",
  CommitPathRequest,
  z.object({ trashPaths: z.array(z.string()) }),
);

export const discardHostPath = operation("restore-path-discard", StageReference, z.object({}));
