/** The requests that the restore of a bind mount or host path sends to a node. `node_paths.ts` handles them. */
import { z } from "zod";
import type { Operation } from "../../../rpc/operation.ts";
import { Repository } from "../../backup/repository.ts";
import { Replacement } from "../../trash/trash.ts";
import { InnerPath, RestoreProgress, Snapshot } from "../operations.ts";

const AbsolutePath = z
  .string()
  .refine((path) => path.startsWith("/") && InnerPath.safeParse(path.slice(1)).success, "must be a normalized path");

const PathScope = z.object({
  path: AbsolutePath,
  /** restic's patterns. Files that match stay as they are. */
  excludes: z.array(z.string()).readonly().optional(),
  /** Other paths of the node. Those inside `path` stay as they are. */
  keep: z.array(z.string()).readonly().optional(),
});
export type PathScope = z.infer<typeof PathScope>;

function operation<Request, Result>(name: string, request: z.ZodType<Request>, result: z.ZodType<Result>) {
  return { name, allowed: "admins", request, result } satisfies Operation<Request, Result>;
}

const PathState = z.object({
  /** "nothing" includes a directory that has only placeholders such as .gitkeep, or entries that stay. */
  contains: z.enum(["nothing", "data"]),
  exists: z.boolean(),
});
export type PathState = z.infer<typeof PathState>;

/** Reports what a host path contains. The node responds with 403 if a restore must not write to the path. */
export const inspectHostPath = operation("restore-path-inspect", PathScope, PathState);

export const hostPathUse = operation(
  "restore-path-use",
  z.object({ path: AbsolutePath }),
  z.object({
    /** The node's pods that mount the path and have not finished. */
    podUids: z.array(z.string()),
    /** A pod, as "NAMESPACE/NAME", whose containers run and may be using the path. */
    running: z.string().optional(),
    /** A pod that is not in the API, but whose containers still run. Its mounts are unknown. */
    orphaned: z.string().optional(),
  }),
);

export const PathSource = z.union([
  z.object({ repository: Repository, snapshot: Snapshot }),
  /** The entry stays in the trash, and shares its files with the path after the commit. */
  z.object({ trashId: z.string() }),
]);
export type PathSource = z.infer<typeof PathSource>;

const StagePath = PathScope.extend({ source: PathSource });
export type StagePath = z.infer<typeof StagePath>;

/** Writes the data beside the path, and syncs it. The path is not changed, so its pods may be running. */
export const stageHostPath: Operation<StagePath, { stageId: string; bytes: number }, RestoreProgress> = {
  ...operation("restore-path-stage", StagePath, z.object({ stageId: z.string(), bytes: z.number() })),
  progress: RestoreProgress,
};

const StageName = z.object({ path: AbsolutePath, stageId: z.string() });

/** The other fields are recorded in the trash with the data that is replaced. */
const CommitPath = StageName.extend({
  itemId: z.string(),
  namespace: z.string(),
  group: z.string().optional(),
  replacement: Replacement.optional(),
});
export type CommitPath = z.infer<typeof CommitPath>;

/**
 * Replaces the path's contents with the staged data. The path must have a hold, and no pod may be using it. The result
 * says where the replaced data is, oldest first.
 */
export const commitHostPath = operation(
  "restore-path-commit",
  CommitPath,
  z.object({ trashPaths: z.array(z.string()) }),
);

export const discardHostPath = operation("restore-path-discard", StageName, z.object({}));
