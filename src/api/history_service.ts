import type { Event } from "../kinds/core/event_versions.ts";
import type { Observed } from "../kinds/kind.ts";
import type { IncidentList, IncidentQuery } from "../wherry_api/cluster/incidents.ts";

/** Provides the Kubernetes Events of the last few days, including expired ones. Implemented in server/history/. */
export interface HistoryService {
  /** Returns the events, oldest first. */
  read(query: HistoryQuery): Promise<readonly Observed<Event>[]>;
  readIncidents(query: IncidentQuery): Promise<IncidentList>;
}

export interface HistoryQuery {
  /** If absent, all namespaces are included. */
  readonly namespace?: string | undefined;
  readonly sinceMs: number;
  /** Whether to include containers' last log lines. */
  readonly includesLogLines: boolean;
  /** Whether to leave out the lines of containers that `run` started. */
  readonly hidesRuns?: boolean | undefined;
  /** Whether to leave out what happened before the namespace's app was created. */
  readonly hidesEarlierApps?: boolean | undefined;
  /** Whether to return only this server's history. Set if the request comes from another server. */
  readonly isLocalOnly: boolean;
}
