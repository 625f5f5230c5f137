/** Looks at the schedule's destination between two backups, so that a loss of backups is reported early. */
import type { Client } from "../../../../client/client.ts";
import { abortAfter } from "../../../../env/clock.ts";
import type { Env } from "../../../../env/env.ts";
import { describeError, type Log } from "../../../../env/log.ts";
import { configMapKind } from "../../../../kinds/core/config_map.ts";
import { untilAborted } from "../../../../lib/abort.ts";
import { type BackupSchedule, type BackupState, destinationAt, objectRefOf } from "../../../backup/schedule.ts";
import { describeLostBackups } from "../destination_history.ts";

export interface DestinationWatchOptions extends Pick<Env, "clock" | "disk" | "httpClient"> {
  readonly client: Client;
  readonly log: Log;
}

const directoryIntervalMs = 60_000;
/** A bucket's provider charges for each listing. */
const bucketIntervalMs = 15 * 60_000;
const timeoutMs = 60_000;

export class DestinationWatch {
  readonly #options: DestinationWatchOptions;
  #checkedMs: number;
  /** It stays set while a share hangs, so that at most one thread waits for that. */
  #isChecking = false;

  constructor(options: DestinationWatchOptions) {
    this.#options = options;
    this.#checkedMs = options.clock.monotonicMs();
  }

  /** Call it while no backup is due. A recorded problem is checked at each call, so that it ends soon. */
  checkIfDue(schedule: BackupSchedule, state: BackupState): void {
    const { clock, log } = this.#options;
    const hasOtherProblem = (state.paused ?? state.problem) !== undefined;
    if (this.#isChecking || schedule.builtIn !== undefined || hasOtherProblem) return;
    const intervalMs = schedule.to.startsWith("s3://") ? bucketIntervalMs : directoryIntervalMs;
    if (state.destinationProblem === undefined && clock.monotonicMs() < this.#checkedMs + intervalMs) return;
    this.#isChecking = true;
    void this.#check(schedule, state)
      .catch((error: unknown) =>
        log.warn("cannot record the state of the backup destination; retrying", { error: describeError(error) }),
      )
      .finally(() => {
        this.#isChecking = false;
        this.#checkedMs = clock.monotonicMs();
      });
  }

  async #check(schedule: BackupSchedule, state: BackupState): Promise<void> {
    const { client, clock } = this.#options;
    const { to, s3 } = schedule;
    const timeout = abortAfter(clock, timeoutMs);
    const inspect = async () => describeLostBackups(client, destinationAt(to, s3, this.#options, timeout.signal));
    const inspection = inspect().catch((error: unknown) => `the backups cannot be listed: ${describeError(error)}`);
    try {
      const tooSlow = untilAborted(timeout.signal).then(() => `${to} did not respond within ${timeoutMs / 1000} s`);
      const problem = await Promise.race([inspection, tooSlow]);
      if (problem !== state.destinationProblem) await record(client, schedule, state, problem);
    } finally {
      timeout.cancel();
      await inspection;
    }
  }
}

/** A backup that has begun since `checked` was read knows better, and its own write must not meet a conflict. */
async function record(client: Client, schedule: BackupSchedule, checked: BackupState, problem: string | undefined) {
  const { metadata, data = {} } = await client.get(configMapKind, objectRefOf(schedule));
  if (data.running !== checked.running || data.set !== checked.set || data.last !== checked.last) return;
  await client.patch(configMapKind, objectRefOf(schedule), "application/merge-patch+json", {
    metadata: { resourceVersion: metadata.resourceVersion },
    data: { destinationProblem: problem ?? null },
  });
}

/** Shares what another listing has found. The leader then checks at its next poll, and confirms or clears it. */
export async function reportDestinationProblem(
  client: Client,
  schedule: BackupSchedule,
  state: BackupState,
  problem: string,
): Promise<void> {
  if ((state.destinationProblem ?? state.running ?? state.paused ?? state.problem) !== undefined) return;
  await record(client, schedule, state, problem);
}
