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
  /** Whether the container's service is stopped, or its pod is waiting to restart. Undefined if that is unknown. */
  isAwaited(origin: Origin): boolean | undefined;
}

/** An awaited set is renewed at half of its retention, so that it also outlasts a slow start. */
export async function expireSets({ clock, containers, sets, retentionMs, isAwaited }: ExpiryOptions): Promise<void> {
  const isRunning = (origin: Origin) =>
    containers.all().some(({ record, stoppedMs }) => stoppedMs === undefined && isSameService(origin, record.origin));
  const isDue = ({ origin, savedMs, hasFilesToPutBack }: SetSummary) =>
    hasFilesToPutBack && clock.now() - savedMs >= retentionMs / 2 && !isRunning(origin);
  const due = sets.list().filter(isDue);
  const awaited = due.filter(({ origin }) => isAwaited(origin));
  const unknown = due.filter(({ origin }) => isAwaited(origin) === undefined);
  if (awaited.length > 0) await sets.renew(awaited.map(({ origin }) => origin.id));
  await sets.purgeExpired(({ origin }) => unknown.some((set) => set.origin.id === origin.id));
}
