/** Finds the saved data that will expire unless its owner acts. */
import type { UnclaimedSet } from "../operations.ts";
import type { ExpiryOptions } from "./expiry.ts";
import { isLastOfService } from "./serve.ts";

export async function listUnclaimed(options: ExpiryOptions): Promise<UnclaimedSet[]> {
  const { containers, sets, retentionMs, isAwaited } = options;
  await containers.loaded;
  const unclaimed: UnclaimedSet[] = [];
  for (const { origin, savedMs, places, gaps, isPutBack } of sets.list()) {
    const paths = places.flatMap(({ path, isFromStart }) => (isFromStart ? [] : path));
    // The storage driver is no fault of the app, and `status` has a note on it.
    const loss = gaps.find(({ isData, reason }) => isData && !isPutBack && reason !== "unsupported")?.message;
    if (origin.isReplaced || (paths.length === 0 && loss === undefined)) continue;
    if (isLastOfService(options, origin) && isAwaited(origin)) continue;
    const { namespace, app, service, createdMs } = origin;
    unclaimed.push({ namespace, app, service, createdMs, expiresMs: savedMs + retentionMs, paths, loss });
  }
  return unclaimed;
}
