import type { Backup } from "../../backup/archive.ts";
import type { Random } from "../../env/random.ts";
import type { Repository } from "../backup/repository.ts";
import type { VolumeCluster } from "../operations/cluster.ts";
import type { RestoreProgress } from "./operations.ts";

/** What a restore into a running cluster needs. The CLI reports to a terminal, and a server to the console. */
export interface RestoreContext extends VolumeCluster {
  readonly random: Random;
  print(line: string): Promise<void>;
  warn(line: string): Promise<void>;
  /** `doing` is put before the error's message. */
  formatError(error: unknown, doing?: string): string;
  progress(label: string): { show(progress: RestoreProgress): void; clear(): Promise<void> };
}

export interface RestoreSource {
  /** The archive's path or URL. */
  readonly path: string;
  readonly backup: Backup;
  /** Undefined if the backup has no volume data, or if the user declined it. */
  readonly repository: Repository | undefined;
}
