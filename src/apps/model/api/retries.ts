/** Repeats a request while the cluster does not answer. */

import { sleep } from "../../../env/clock.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import type { DeployContext } from "./context.ts";

/** Retries `work` while the API is unavailable, for example during a leader change. */
export async function withRetries<T>(
  { clock, signal }: Pick<DeployContext, "clock" | "signal">,
  work: () => Promise<T>,
  timeoutMs = 30_000,
): Promise<T> {
  for (let untilMs: number | undefined; ;)
    try {
      return await work();
    } catch (error) {
      untilMs ??= clock.monotonicMs() + timeoutMs;
      const isPermanent = error instanceof StatusError && error.code < 429;
      if (isPermanent || signal?.aborted || clock.monotonicMs() >= untilMs) throw error;
      await sleep(clock, 1000, signal);
    }
}
