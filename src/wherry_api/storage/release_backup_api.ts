/** The route that saves an app's data before a deploy changes it. It streams one `ReleaseBackupResult`. */
import * as z from "zod/mini";

export const releaseBackupsPath = "/wherry/v1/release-backups";

/** The time that the last pass may add to a deploy. */
export const releaseBackupLimitMs = 3 * 60_000;

export const ReleaseBackupRequest = z.strictObject({
  namespace: z.string().check(z.regex(/^[a-z0-9-]{1,63}$/)),
  /** The Compose project's label. Absent for a set of manifests. */
  project: z.optional(z.string()),
  /** The app's objects. */
  objects: z.array(z.strictObject({ kind: z.string(), name: z.string() })),
  /** True to only read the data ahead, without a freeze, so that the last pass has less to write. */
  isFirstPass: z.boolean(),
});
export type ReleaseBackupRequest = z.infer<typeof ReleaseBackupRequest>;

export const ReleaseBackupResult = z.object({
  /** The archive's name. Absent if no backup can undo the deploy. */
  backup: z.optional(z.string()),
  /** Why not, as a clause that follows "because". Absent if there is no data, or the owner wants no such backups. */
  problem: z.optional(z.string()),
  /** The titles of the data that backups leave out on purpose. */
  leftOut: z.optional(z.array(z.string())),
});
export type ReleaseBackupResult = z.infer<typeof ReleaseBackupResult>;
