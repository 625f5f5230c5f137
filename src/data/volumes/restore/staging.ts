/**
 * Helpers for staging: writing restored data to a temporary directory on a node before it replaces a volume or host
 * path.
 */

import type { OperationContext } from "../../../cluster/rpc/operation.ts";
import { type Clock, sleep } from "../../../env/clock.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { childAbortController } from "../../../lib/abort.ts";
import { formatBytes } from "../../../lib/byte_size.ts";
import type { Replayed } from "../../../wherry_api/storage/continuous_backup.ts";
import type { StagedBase } from "../wal/replay/replay.ts";
import type { RestoreFiles } from "./files.ts";
import type { RestoreProgress } from "./operations.ts";
import { spaceNeeded } from "./space.ts";

const progressEveryMs = 1000;

export type ReplayLog = (base: StagedBase) => Promise<Replayed>;

/** Throws a 507 error if files that total `bytes` do not fit in the directory `parent`. An empty `parent` means "/". */
export async function checkFreeSpace(files: RestoreFiles, nodeName: string, parent: string, bytes: number) {
  const directory = parent || "/";
  const free = await files.freeBytes(directory);
  if (free >= spaceNeeded(bytes)) return;
  throw new StatusError(
    507,
    "InsufficientStorage",
    `node ${nodeName} has ${formatBytes(free)} free in ${directory}, and the restore needs ${formatBytes(spaceNeeded(bytes))}. Free some space, for example with "wherry volume purge", or choose another node`,
  );
}

/**
 * Runs `work` and reports its progress. Before version 0.16, restic reports no progress. In that case, progress is
 * estimated from the drop in free space.
 */
export async function withProgress(
  { clock, files }: { readonly clock: Clock; readonly files: RestoreFiles },
  directory: string,
  totalBytes: number,
  { signal, report }: OperationContext<RestoreProgress>,
  work: (onProgress: (doneBytes: number) => void) => Promise<void>,
): Promise<void> {
  const startedMs = clock.monotonicMs();
  const freeBefore = await files.freeBytes(directory);
  const stopReporting = childAbortController(signal);
  let reportedBytes: number | undefined;
  const reporting = (async () => {
    for (let doneBytes = 0; ;) {
      await sleep(clock, progressEveryMs, stopReporting.signal);
      if (stopReporting.signal.aborted) return;
      const estimate = reportedBytes ?? freeBefore - (await files.freeBytes(directory).catch(() => freeBefore));
      doneBytes = Math.min(totalBytes, Math.max(doneBytes, estimate));
      report({ doneBytes, totalBytes, elapsedMs: clock.monotonicMs() - startedMs });
    }
  })();
  try {
    await work((doneBytes) => {
      reportedBytes = doneBytes;
    });
  } finally {
    stopReporting.abort();
    await reporting;
  }
}
