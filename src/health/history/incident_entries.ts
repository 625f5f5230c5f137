/** Converts between findings, the history's entries and incidents. The functions here are pure. */

import { humanDuration } from "../../lib/duration.ts";
import { type Incident, incidentIds } from "../../wherry_api/cluster/incidents.ts";
import { legacyTextForOwner } from "../../wherry_api/deploy/legacy_text.ts";
import { type HistoryEvent, truncate } from "./history_event.ts";

/** The `kind` of an entry. */
export type EntryKind = "Finding" | "Fault" | "Release" | "ServerStop";

/** The `type` of a finding that takes a site down, and of a server's stop that also stopped its containers. */
const outageType = "Outage";

/** `key` and the start identify the entry. It is written again under the same `uid` if it changes. */
export function incidentEntry(kind: EntryKind, key: string, incident: Incident): HistoryEvent {
  const { id, namespace, name, text, isOutage, startMs, endMs = startMs, count = 1 } = incident;
  const uid = `${key}@${startMs}`;
  return {
    namespace,
    kind,
    name,
    uid,
    reason: id,
    message: truncate(text),
    // Entries that differ in `part` are never merged as repeats.
    part: uid,
    type: isOutage ? outageType : "Warning",
    by: "wherry",
    firstMs: startMs,
    lastMs: endMs,
    count,
    before: 0,
  };
}

export const keyOfEntry = ({ uid }: HistoryEvent) => uid.replace(/@[^@]*$/, "");

export function incidentOf(entry: HistoryEvent): Incident {
  const { reason, namespace, name, message, type, firstMs, lastMs, count } = entry;
  const times = { startMs: firstMs, endMs: lastMs, ...(count > 1 && { count }) };
  // The findings about apps have always had their reader's terms, which may be Kubernetes'.
  const text = /^(App|Pod|Job|Release)/.test(reason) ? message : legacyTextForOwner(message);
  // A failover is about "NAMESPACE on NODE".
  const lostServer = /^FailedOver \S+ on (\S+)/.exec(keyOfEntry(entry))?.[1];
  return {
    id: reason,
    namespace,
    name,
    text,
    isOutage: type === outageType,
    ...times,
    ...(lostServer && { lostServer }),
  };
}

/** A finding's start and its end, as entries of the ordinary history. */
export function startAndEndEvents({ part: _, ...entry }: HistoryEvent, hasEnded: boolean): HistoryEvent[] {
  const start = { ...entry, type: "Warning", lastMs: entry.firstMs };
  const message = `resolved after ${humanDuration(entry.lastMs - entry.firstMs)}: ${entry.message}`;
  return hasEnded ? [start, { ...entry, type: "Normal", reason: "Resolved", message, firstMs: entry.lastMs }] : [start];
}

export interface ClusterSize {
  readonly servers: number;
  readonly hasAgents: boolean;
}

/**
 * The periods in which most servers were stopped, so that no leader recorded findings. Such a period is an outage if no
 * node was left to run the apps.
 */
export function periodsWithoutLeader(stops: readonly Incident[], { servers, hasAgents }: ClusterSize): Incident[] {
  const periods = stops.flatMap(({ startMs }): Incident[] => {
    const stopped = stops.filter((other) => other.startMs <= startMs && startMs < (other.endMs ?? 0));
    const ends = stopped.map(({ endMs = 0 }) => endMs).sort((a, b) => b - a);
    // The quorum is back when fewer than a majority are still stopped.
    const endMs = ends[Math.floor(servers / 2)];
    if (endMs === undefined) return [];
    const names = [...new Set(stopped.map(({ name }) => name))].sort().join(", ");
    const isOutage = !hasAgents && stopped.length >= servers && stopped.some((stop) => stop.isOutage);
    const [id, text] = isOutage
      ? [incidentIds.serversOff, `${servers === 1 ? `the server ${names} was` : "all servers were"} off or restarting`]
      : [incidentIds.notWatched, `Wherry did not run on ${names}`];
    return [{ id, namespace: "", name: "", text, isOutage, startMs, endMs }];
  });
  // In a power cut, the servers' stops begin at slightly different times, and yield periods with the same end.
  const byEnd = Map.groupBy(periods, ({ endMs }) => endMs);
  return [...byEnd.values()].flatMap((same) => same.find(({ isOutage }) => isOutage) ?? same.slice(0, 1));
}
