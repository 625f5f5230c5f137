/** The response of `GET /wherry/v1/data/backups`, as the console and a laptop's commands read it. */
import type { BackupsOverview } from "./data_api.ts";

export type ListedBackup = BackupsOverview["backups"][number] & {
  /** True if it lacks data that it was meant to save. */
  readonly isIncomplete?: boolean | undefined;
  /** True if it is in the directory of the built-in backups, which are also listed beside those of a schedule. */
  readonly isBuiltIn?: boolean | undefined;
  /** The namespace whose data it saved before a deploy. Such a backup also has `fork`. */
  readonly releaseOf?: string | undefined;
};

export interface BackupListing extends BackupsOverview {
  readonly backups: readonly ListedBackup[];
  /** Without a schedule: the directory of the built-in backups, which `backups` then lists. */
  readonly builtInDirectory?: string | undefined;
  /** Without a schedule: whether an earlier one has written backups, which need its key. */
  readonly hadSchedule?: boolean | undefined;
  /** Without a schedule: the public keys that earlier ones have used, by destination. */
  readonly earlierKeys?: Readonly<Record<string, readonly string[]>> | undefined;
  /** The time of the oldest backup that has a namespace's data, for each namespace that has one. */
  readonly reach?: Readonly<Record<string, string>> | undefined;
  /** Why the destination cannot be listed, or has lost backups. It is also among `problems`. */
  readonly destinationProblem?: string | undefined;
}
