import type { History } from "../../additions/history/history.ts";
import {
  addTo,
  asEvent,
  belongsTo,
  type HistoryEvent,
  historyEventOf,
  mergeReplicas,
  type NamespaceIdentity,
} from "../../additions/history/history_event.ts";
import type { HistoryService } from "../../api/history_service.ts";
import type { Rpc } from "../rpc/open_rpc.ts";
import { readHistory } from "../rpc/server_operations.ts";

export interface HistoryServiceOptions {
  readonly history: History;
  /** The namespaces that exist now, by name. */
  readonly namespaces: () => Promise<ReadonlyMap<string, NamespaceIdentity>>;
  readonly rpc: Pick<Rpc, "handlers" | "callServers">;
}

/** The timeout for another server's history. The local history is usually complete without it. */
const peerTimeoutMs = 2000;
/** Only this many of the latest events are returned. */
const maxEvents = 5000;

/**
 * Returns a service that merges the histories of all servers, because a server that was down has gaps. Also serves this
 * server's history to the other servers.
 */
export function historyService(options: HistoryServiceOptions): HistoryService {
  const { history, rpc } = options;
  const service: HistoryService = {
    async read(query) {
      const { namespace, sinceMs, withLines, isOwn } = query;
      const owner = namespace === undefined ? undefined : (await options.namespaces()).get(namespace);
      const isWanted = (event: HistoryEvent) =>
        namespace === undefined || (event.namespace === namespace && (owner === undefined || belongsTo(event, owner)));
      const [localEvents, outcomes] = await Promise.all([
        history.read(sinceMs, isWanted),
        isOwn ? [] : Array.fromAsync(rpc.callServers(readHistory, { namespace, sinceMs }, peerTimeoutMs)),
      ]);
      const mergedEvents = new Map<string, HistoryEvent>();
      for (const { namespaceUid: _, ...event } of localEvents) addTo(mergedEvents, event);
      const others = outcomes.flatMap((outcome) => (outcome.ok ? outcome.result.items.map(historyEventOf) : []));
      for (const event of others.filter(isWanted)) addTo(mergedEvents, event, mergeReplicas);
      const latest = [...mergedEvents.values()].sort((a, b) => a.lastMs - b.lastMs).slice(-maxEvents);
      return latest.map(({ lastLines, ...event }) => asEvent(withLines && lastLines ? { ...event, lastLines } : event));
    },
  };
  rpc.handlers.handle(readHistory, async (query) => ({
    items: [...(await service.read({ ...query, withLines: true, isOwn: true }))],
  }));
  return service;
}
