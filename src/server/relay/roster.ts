/** The servers that may dial the relay. */
import { z } from "zod";
import { formatHexId } from "../../store/membership/members_file.ts";
import { parseStored, type RelayConfigMap, relayKeys } from "../../wherry_api/networking/relay_config.ts";
import type { Datastore } from "../members/membership.ts";

const StoredRoster = z.object({ revision: z.int(), servers: z.array(z.string()) });
export type StoredRoster = z.infer<typeof StoredRoster>;

export const readRoster = (configMap: RelayConfigMap | undefined): StoredRoster | undefined =>
  parseStored(StoredRoster, configMap?.data?.[relayKeys.roster]);

export interface RosterEntries {
  own(): string;
  all(): string[];
}

/** An entry is a member's ID, so that a removed server stays out even if a new one takes its name. */
export function rosterEntries(
  { cluster, servers }: Pick<Datastore, "cluster" | "servers">,
  nodeName: string,
): RosterEntries {
  if (cluster === undefined) return { own: () => nodeName, all: () => [nodeName, ...servers.otherNames()] };
  return {
    own: () => formatHexId(cluster.status().memberId),
    all: () => cluster.members().flatMap(({ id, role }) => (role === "witness" ? [] : formatHexId(id))),
  };
}

/**
 * Returns `stored` itself unless the servers have changed. A revision is at least the time in seconds, so that it also
 * grows after `--recover majority` on a server that had missed the last change.
 */
export function nextRoster(stored: StoredRoster | undefined, entries: readonly string[], nowMs: number): StoredRoster {
  const servers = entries.toSorted();
  if (stored !== undefined && stored.servers.join() === servers.join()) return stored;
  return { revision: Math.max((stored?.revision ?? 0) + 1, Math.floor(nowMs / 1000)), servers };
}
