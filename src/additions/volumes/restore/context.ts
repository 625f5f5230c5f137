import type { Random } from "../../../env/random.ts";
import type { Backup } from "../../backup/archive.ts";
import type { Repository } from "../backup/repository.ts";
import type { VolumeCluster } from "../cluster.ts";
import type { Manifests } from "./contents.ts";
import type { RestoreProgress } from "./operations.ts";

/** The dependencies of a restore into a running cluster. The CLI reports to a terminal, and a server to the console. */
export interface RestoreContext extends VolumeCluster {
  readonly random: Random;
  print(line: string): Promise<void>;
  warn(line: string): Promise<void>;
  /** Formats an error for the user. `doing` describes the action that failed, and is put before the message. */
  formatError(error: unknown, doing?: string): string;
  progress(label: string): { show(progress: RestoreProgress): void; clear(): Promise<void> };
}

export interface RestoreSource {
  /** The archive's path or URL. */
  readonly path: string;
  readonly backup: Backup;
  /** Undefined if neither this backup nor an earlier one has volume data, or if the user declined it. */
  readonly repository: Repository | undefined;
  /** The lists of saved data for this backup and the earlier ones. Backups made by older Wherry releases have none. */
  readonly manifests?: Manifests | undefined;
  /**
   * True if the backup has no key file (the encrypted repository password). That is an error if it turns out to have
   * volume data.
   */
  readonly lacksKeyFile?: boolean | undefined;
  /** True if the user asked for the password in the archive to stand in for the key file. */
  readonly isKeyRecovered?: boolean | undefined;
}
