/** The result of a volume's backups, recorded as JSON in an annotation of its PersistentVolume after each attempt. */
import * as z from "zod/mini";
import { tryParseJsonAs } from "../../lib/json/try_parse.ts";

export const backupStatusAnnotation = "wherry.io/backup-status";
/** The annotation that excludes a volume from backups if it is set to "false" on the PV or its PVC. */
export const backupAnnotation = "wherry.io/backup";

const SavedVolume = z.object({
  /** RFC 3339. */
  time: z.string(),
  /** The backup destination. */
  to: z.string(),
  /** The file name of the archive at the destination. */
  backup: z.string(),
  bytes: z.number(),
  /** The mount point that contained the data on its node. */
  mountPoint: z.optional(z.string()),
});

export const VolumeBackupStatus = z.object({
  version: z.literal(1),
  /** The last backup that is a consistent point-in-time copy of the volume. */
  lastGood: z.optional(SavedVolume),
  lastAttempt: z.object({
    /** RFC 3339. */
    time: z.string(),
    /** "inconsistent" means that the files were saved while pods could still write to them. */
    result: z.enum(["good", "inconsistent", "failed", "excluded"]),
    /** The cause and the next step, if the result is "inconsistent" or "failed". */
    problem: z.optional(z.string()),
  }),
});
export type VolumeBackupStatus = z.infer<typeof VolumeBackupStatus>;

/** Returns undefined if no backup of the volume was attempted, or if the annotation cannot be read. */
export function backupStatusOf(volume: {
  readonly metadata: { readonly annotations?: Readonly<Record<string, string>> | undefined };
}): VolumeBackupStatus | undefined {
  return tryParseJsonAs(VolumeBackupStatus, volume.metadata.annotations?.[backupStatusAnnotation]);
}
