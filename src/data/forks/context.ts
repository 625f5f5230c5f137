import type { RestClient } from "../../client/rest/api_connection.ts";
import { describeError } from "../../env/log.ts";
import type { Random } from "../../env/random.ts";
import { fieldOf } from "../../lib/record.ts";
import { type Message, worded } from "../../wherry_api/deploy/wording.ts";
import type { ForkEvent, ForkRequest } from "../../wherry_api/storage/fork_api.ts";
import { BackupError } from "../backup/backup_error.ts";
import type { Destination } from "../backup/destination.ts";
import type { BackupSchedule } from "../backup/schedule.ts";
import type { VolumeCluster } from "../volumes/cluster.ts";
import type { RestoreSource } from "../volumes/restore/context.ts";

/** `api`, `client` and `nodeRpc` have the same rights: a user's, or the leader's. */
export interface ForkContext extends VolumeCluster {
  readonly api: RestClient;
  readonly random: Random;
  /** Aborts the work. The clients stay usable, so that the unfinished fork can be deleted. */
  readonly signal: AbortSignal;
  /** Runs `work` on the schedule's destination, with a time limit. */
  withDestination<T>(
    schedule: BackupSchedule,
    work: (destination: Destination) => Promise<T>,
    timeoutMs?: number,
  ): Promise<T>;
  createArchive(hasVolumeData: boolean): Promise<AsyncIterable<Uint8Array>>;
  /** Resolves with undefined if the server cannot decrypt the archive with the key that it has. */
  openArchive(schedule: BackupSchedule, name: string): Promise<RestoreSource | undefined>;
}

export type ForkOutput = (event: Extract<ForkEvent, { type: "started" | "line" | "progress" }>) => void;

/** A node lacks the disk space or the memory. */
export class NoRoomForFork extends BackupError {}

/** No backup has the app yet. */
export class NotInBackup extends BackupError {}

/** The cluster cannot make the fork now, whatever the backup has. */
export class ForkObstacle extends BackupError {}

type Advice = Partial<Record<ForkRequest["purpose"], Message>>;

/** Adds the rest of the message for each purpose, because only `wherry fork` has the flags that advice may name. */
export const withAdvice = (error: BackupError, advice: Advice): BackupError => Object.assign(error, { advice });

export const describeForkError = (error: unknown, purpose: keyof Advice): Message =>
  worded`${describeError(error)}${fieldOf(error, "advice", purpose) ?? ""}`;
