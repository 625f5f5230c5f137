import type { Random } from "../../../env/random.ts";
import type { Backup } from "../../backup/archive.ts";
import type { VolumeCluster } from "../cluster.ts";
import type { Repository } from "../repository/repository.ts";
import type { Base } from "../wal/periods.ts";
import type { Until } from "../wal/replay/choose.ts";
import type { DataManifests } from "./contents.ts";
import type { RestoreProgress } from "./operations.ts";

/** The dependencies of a restore into a running cluster. Output goes to a terminal, or to the web console. */
export interface RestoreContext extends VolumeCluster {
  readonly random: Random;
  print(line: string): Promise<void>;
  warn(line: string): Promise<void>;
  /** Formats an error for the user. `failedAction` is put before the message. */
  formatError(error: unknown, failedAction?: string): string;
  /** Prints `notes` if Ctrl-C ends the process, until the returned function is called. */
  readonly onInterrupt?: ((notes: () => readonly string[]) => () => void) | undefined;
  /** Creates a progress indicator with the given label. */
  progress(label: string): { show(progress: RestoreProgress): void; clear(): Promise<void> };
}

export interface RestoreSource {
  /** The archive's path or URL. */
  readonly path: string;
  readonly backup: Backup;
  /** True if `backup` has the cluster's current objects, whose claims may have other volumes by now. */
  readonly hasLiveObjects?: boolean | undefined;
  /**
   * The restic repository that stores the volume data. Undefined if neither this backup nor an earlier one has volume
   * data, or if the user chose not to restore the data.
   */
  readonly repository: Repository | undefined;
  /**
   * The lists of saved volume data, for this backup and for earlier backups. Versions before 0.2.1 wrote no such lists.
   */
  readonly manifests?: DataManifests | undefined;
  /**
   * True if the backup has no key file (the encrypted repository password). This is an error if the backup has volume
   * data.
   */
  readonly lacksKeyFile?: boolean | undefined;
  /** True if the user asked to use the password stored in the archive instead of the key file. */
  readonly usesPasswordFromArchive?: boolean | undefined;
  /**
   * How far to replay the databases' logs: to a time in milliseconds, to their end, or not at all because the user has
   * named the backup. The plan then names the logs that it leaves out.
   */
  readonly until?: Until | undefined;
  /** The bases of those logs in all backups, oldest first. */
  readonly bases?: readonly Base[] | undefined;
  /** True if no extra backup may stand in for this one, because it may have the mistake that is to be undone. */
  readonly skipsExtraBackups?: boolean | undefined;
}
