/** What readers need to know about the built-in backups (`data/volumes/backup/built_in/DESIGN.md`). */

/** The name of their schedule's Secret, and of their state's ConfigMap. */
export const builtInObjectRef = { namespace: "kube-system", name: "wherry-backup-built-in" };

export const builtInDirectoryOf = (dataDir: string): string => `${dataDir.replace(/\/+$/, "")}-backups`;

/** The file in that directory that has the passphrase of its backups. */
export const builtInKeyFile = "wherry-built-in.key";

/** The command that gives a cluster a destination of its own. */
export const scheduleCommand = 'wherry backup schedule "0 3 * * *" --to /mnt/backups';

/** A part of their state's ConfigMap. */
export interface BuiltInSummary {
  readonly to: string;
  /** Why they do not run, as a clause that follows "because". */
  readonly obstacle?: string | undefined;
  /** When the last one was taken. */
  readonly last?: string | undefined;
  /** When the one that is being taken has started. */
  readonly running?: string | undefined;
  /** The error of the last attempt, if it failed. */
  readonly problem?: string | undefined;
}
