import type { HistoryService } from "../../api/history_service.ts";
import type { History } from "../../health/history/history.ts";
import {
  addOrMergeEvent,
  asEvent,
  belongsTo,
  type HistoryEvent,
  mergeServerCopies,
  type NamespaceIdentity,
  toHistoryEventWithLogLines,
  withoutRunOutput,
} from "../../health/history/history_event.ts";
import type { IncidentService } from "../../health/incidents/incident_service.ts";
import type { Rpc } from "../rpc/open_rpc.ts";
import { readHistory } from "../rpc/server_operations.ts";

export interface HistoryServiceOptions {
  readonly history: History;
  readonly incidents: IncidentService;
  /** The namespaces that exist now, by name. */
  readonly namespaces: () => Promise<ReadonlyMap<string, NamespaceIdentity>>;
  /** When the namespace's present app was created. */
  readonly createdMs: (namespace: string, app: undefined) => Promise<number>;
  readonly rpc: Pick<Rpc, "handlers" | "callServers">;
}

/** The timeout for reading another server's history. It is short, because the local history is usually complete. */
const peerTimeoutMs = 2000;
/** The maximum number of events in a response. The latest events are returned. */
const maxEvents = 5000;

/**
 * Returns a service that merges the event histories of all servers, because a server that was down has gaps in its
 * history. Also registers the RPC handler through which the other servers read this server's history.
 */
export function historyService(options: HistoryServiceOptions): HistoryService {
  const { history, incidents, rpc } = options;
  const service: HistoryService = {
    readIncidents: (query) => incidents.list(query),
    async read(query) {
      const { namespace, includesLogLines, isLocalOnly, hidesEarlierApps } = query;
      const createdMs = hidesEarlierApps && namespace ? await options.createdMs(namespace, undefined) : undefined;
      const sinceMs = Math.max(query.sinceMs, createdMs ?? 0);
      const currentNamespace = namespace === undefined ? undefined : (await options.namespaces()).get(namespace);
      // If the namespace was re-created, leave out the events of the deleted namespace that had the same name.
      const isWanted = (event: HistoryEvent) =>
        namespace === undefined ||
        (event.namespace === namespace && (currentNamespace === undefined || belongsTo(event, currentNamespace)));
      const [localEvents, peerResponses, findingEvents] = await Promise.all([
        history.read(sinceMs, isWanted),
        isLocalOnly ? [] : Array.fromAsync(rpc.callServers(readHistory, { namespace, sinceMs }, peerTimeoutMs)),
        isLocalOnly ? [] : incidents.events({ namespace, sinceMs }),
      ]);
      const mergedEvents = new Map<string, HistoryEvent>();
      for (const { namespaceUid: _, ...event } of localEvents) addOrMergeEvent(mergedEvents, event);
      const peerEvents = peerResponses.flatMap((response) =>
        response.ok ? response.result.items.map(toHistoryEventWithLogLines) : [],
      );
      for (const event of peerEvents.filter(isWanted)) addOrMergeEvent(mergedEvents, event, mergeServerCopies);
      const latest = [...mergedEvents.values(), ...findingEvents].sort((a, b) => a.lastMs - b.lastMs).slice(-maxEvents);
      return (query.hidesRuns ? withoutRunOutput(latest) : latest).map(({ lastLines, ...event }) =>
        asEvent(includesLogLines && lastLines ? { ...event, lastLines } : event),
      );
    },
  };
  rpc.handlers.handle(readHistory, async (query) => ({
    items: [...(await service.read({ ...query, includesLogLines: true, isLocalOnly: true }))],
  }));
  return service;
}
