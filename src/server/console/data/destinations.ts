/**
 * Accesses backup destinations (directories or S3 buckets) with a timeout, so that a hung destination does not block a
 * request forever.
 */
import { BackupError } from "../../../data/backup/backup_error.ts";
import type { Destination } from "../../../data/backup/destination.ts";
import { type BackupSchedule, destinationAt } from "../../../data/backup/schedule.ts";
import type { Env } from "../../../env/env.ts";

/** `to` is the directory or the s3:// URL, and `s3` holds the bucket's endpoint and credentials. */
type Target = Pick<BackupSchedule, "to" | "s3">;

const defaultTimeoutMs = 20_000;

export class Destinations {
  readonly #env: Pick<Env, "clock" | "disk" | "httpClient">;

  constructor(env: Pick<Env, "clock" | "disk" | "httpClient">) {
    this.#env = env;
  }

  /** Opens a destination without a timeout, for callers that enforce their own timeout. */
  open({ to, s3 }: Target, signal: AbortSignal): Destination {
    return destinationAt(to, s3, this.#env, signal);
  }

  /** Opens the destination and runs `work` on it. Throws BackupError if `work` does not finish in time. */
  async runWithTimeout<T>(
    target: Target,
    work: (destination: Destination) => Promise<T>,
    timeoutMs = defaultTimeoutMs,
  ) {
    const { to } = target;
    const advice = "check that it is reachable from the servers";
    const abortController = new AbortController();
    const result = work(this.open(target, abortController.signal));
    const { promise: timeout, reject } = Promise.withResolvers<never>();
    const timer = this.#env.clock.schedule(timeoutMs, () => {
      reject(new BackupError(`${to} did not respond within ${timeoutMs / 1000} s: ${advice}`));
      abortController.abort();
    });
    return Promise.race([result, timeout]).finally(() => timer.cancel());
  }
}
