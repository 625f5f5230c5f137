/** Finds out whether a new container fails because the old one holds a lock in a volume that they share. */

import { lastLogLines } from "../../apply/workloads/last_log_lines.ts";
import type { DeployContext } from "../../model/api/context.ts";
import { writableVolumeKeys } from "../../model/objects/usage.ts";
import type { LiveWorkload } from "../../model/readiness/workloads.ts";
import { overlapsVersions } from "../../plan/rolling_updates.ts";

/** Leaves out a package manager's lock file, and the locks in a database, which no order of the update avoids. */
export const mentionsFileLock = (line: string): boolean =>
  /(^|[^a-z]|file|\bf)lock|already running/i.test(line) &&
  !/(package|pnpm)-lock|(composer|file|yarn|poetry|uv|bun|cargo)\.lock|lock wait|advisory|change ?log/i.test(line);

export async function hasMetLock(
  { api, clock }: Pick<DeployContext, "api" | "clock">,
  { ref, object, health, currentPods = [] }: LiveWorkload,
): Promise<boolean> {
  const hasOldPods = (health?.pods.length ?? 0) > currentPods.length;
  if (!hasOldPods || !overlapsVersions({ object }) || writableVolumeKeys(object).length === 0) return false;
  return (await lastLogLines({ api, clock, report: () => undefined }, ref, {})).some(mentionsFileLock);
}

export const lockAdvice = (service: string): string =>
  `. Its log mentions a lock, which the old container may hold. If so, deploy with --update-order ${service}=stop-first`;
