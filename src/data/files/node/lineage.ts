/** Orders the containers of a service by how recent their files are. */
import type { AppContainers } from "./containers.ts";
import { isSameService, type Origin } from "./records.ts";
import type { SavedSets } from "./saved_sets.ts";

export interface KnownContainers {
  readonly containers: AppContainers;
  readonly sets: SavedSets;
}

/**
 * Returns the service's containers that may have files on this node: those that run, and then the others, the last to
 * stop first. The replica that outlives the others is usually the oldest, so the time of creation only breaks a tie.
 */
export function latestFirst(
  { containers, sets }: KnownContainers,
  service: Pick<Origin, "namespace" | "app" | "service">,
  { withUnlocated = false } = {},
): Origin[] {
  const tracked = containers
    .all()
    .filter(({ record }) => withUnlocated || record.overlay !== undefined)
    .map(({ record, stoppedMs = Number.MAX_SAFE_INTEGER }) => ({ origin: record.origin, stoppedMs }));
  const own = [...tracked, ...sets.list()].filter(({ origin }) => isSameService(service, origin) && !origin.isReplaced);
  const stopTimes = new Map(own.map(({ origin, stoppedMs }) => [origin.id, stoppedMs]));
  const stopTimeOf = ({ id }: Origin) => stopTimes.get(id) ?? 0;
  // A container's own record is more complete than the copy in its set.
  const origins = new Map(own.toReversed().map(({ origin }) => [origin.id, origin]));
  return [...origins.values()].sort((a, b) => stopTimeOf(b) - stopTimeOf(a) || b.createdMs - a.createdMs);
}
