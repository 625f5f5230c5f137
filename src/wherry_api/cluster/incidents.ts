/** Incidents: the findings, crashes, releases and stops of servers that the event history keeps for 90 days. */
import { historyPath } from "./event_history.ts";

export const incidentDays = 90;

/** The IDs of incidents that are not findings. */
export const incidentIds = {
  release: "Release",
  /** All servers were off, and the apps with them. */
  serversOff: "ServersOff",
  /** Wherry did not run, or had no quorum, so it recorded no findings. */
  notWatched: "NotWatched",
  crash: "Crashed",
  /** The kernel killed a container, or one of its processes. */
  outOfMemory: "OutOfMemory",
  /** The disk of a server that runs the app had no room. */
  fullDisk: "DiskWasFull",
} as const;

export interface Incident {
  /** A finding's ID, or one of `incidentIds`. */
  readonly id: string;
  /** Empty for the cluster and its servers. */
  readonly namespace: string;
  /** The workload, app, volume or server. It may be empty. */
  readonly name: string;
  readonly text: string;
  /** Whether visitors could not reach a site. */
  readonly isOutage: boolean;
  readonly startMs: number;
  /** Absent while it lasts. A release ends when it got its outcome. */
  readonly endMs?: number | undefined;
  /** How often a crash or a kill was repeated from the start to the end (default: once). */
  readonly count?: number | undefined;
  /** The server whose loss has caused a failover. */
  readonly lostServer?: string | undefined;
  /** Set by the reader, on a release that replaced no other. */
  readonly isFirstRelease?: boolean | undefined;
}

export interface IncidentList {
  /** Oldest first. A namespace's list includes the losses of servers. */
  readonly incidents: readonly Incident[];
  /** When the recording began, or the namespace or the app was created. Absent before the first check. */
  readonly recordedSinceMs?: number | undefined;
}

export interface IncidentQuery {
  /** If absent, all namespaces are included. */
  readonly namespace?: string | undefined;
  /** A Compose project's label. What ended before that app was created is left out. */
  readonly app?: string | undefined;
  readonly sinceMs: number;
}

/** GET returns an `IncidentList`. It needs `list` on the namespace's events. */
export function incidentsUrl({ namespace = "", app = "", sinceMs }: IncidentQuery): string {
  const since = new Date(Math.max(0, sinceMs)).toISOString();
  return `${historyPath}?${new URLSearchParams({ incidents: "true", namespace, app, since })}`;
}
