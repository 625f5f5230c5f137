import { formatBytes } from "../../../lib/byte_size.ts";
import { humanDuration } from "../../../lib/duration.ts";
import type { RestoreProgress } from "./operations.ts";

/** Formats a restore's progress, such as "120 MB of 1.2 GB (10%), 40 MB/s, 27s left". */
export function describeProgress({ doneBytes, totalBytes, elapsedMs, logTime }: RestoreProgress): string {
  const percent = totalBytes === 0 ? 100 : Math.floor((100 * doneBytes) / totalBytes);
  if (logTime !== undefined) return `replaying the log, now at ${logTime} (${percent}%)`;
  const amount = `${formatBytes(doneBytes)} of ${formatBytes(totalBytes)} (${percent}%)`;
  if (doneBytes >= totalBytes) return `${amount}, verifying`;
  if (doneBytes === 0 || elapsedMs === 0) return amount;
  const bytesPerMs = doneBytes / elapsedMs;
  const left = humanDuration((totalBytes - doneBytes) / bytesPerMs);
  return `${amount}, ${formatBytes(bytesPerMs * 1000)}/s, ${left} left`;
}
