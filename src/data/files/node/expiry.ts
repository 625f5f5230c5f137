/** Expires saved files, except those that a service is still going to get back. */
import type { Clock } from "../../../env/clock.ts";
import type { AppContainers } from "./containers.ts";
import { isSameService, type Origin } from "./records.ts";
import type { SavedSets, SetSummary } from "./saved_sets.ts";

export interface ExpiryOptions {
  readonly clock: Clock;
  readonly containers: AppContainers;
  readonly sets: SavedSets;
  readonly retentionMs: number;
  /** Whether the container's workload still exists, and is stopped or still has its pod. Throws if that is unknown. */
  isAwaited(origin: Origin): Promise<boolean>;
}

/** An awaited set is renewed at half of its retention, so that it also outlasts a slow start. */
export async function expireSets({ clock, containers, sets, retentionMs, isAwaited }: ExpiryOptions): Promise<void> {
  const isRunning = (origin: Origin) =>
    containers.all().some(({ record, stoppedMs }) => stoppedMs === undefined && isSameService(origin, record.origin));
  const isDue = ({ origin, savedMs, hasFilesToPutBack }: SetSummary) =>
    hasFilesToPutBack && clock.now() - savedMs >= retentionMs / 2 && !isRunning(origin);
  const awaited: string[] = [];
  const unknown: string[] = [];
  for (const { origin } of sets.list().filter(isDue))
    try {
      if (await isAwaited(origin)) awaited.push(origin.id);
    } catch {
      unknown.push(origin.id);
    }
  if (awaited.length > 0) await sets.renew(awaited);
  await sets.purgeExpired(({ origin }) => unknown.includes(origin.id));
}
