/** Answers for the incidents of all servers, because a server that was down or has joined later lacks some. */

import { z } from "zod";
import type { GroupCall } from "../../cluster/rpc/call_all.ts";
import type { NodeRpcServer } from "../../cluster/rpc/handlers.ts";
import { type IncidentList, type IncidentQuery, incidentIds } from "../../wherry_api/cluster/incidents.ts";
import type { History } from "../history/history.ts";
import { belongsTo, HistoryEvent, type NamespaceIdentity } from "../history/history_event.ts";
import { type ClusterSize, incidentOf, periodsWithoutLeader, startAndEndEvents } from "../history/incident_entries.ts";
import type { IncidentStore } from "./incident_store.ts";

export interface IncidentServiceOptions {
  readonly history: History;
  readonly incidents: IncidentStore;
  readonly namespaces: () => Promise<ReadonlyMap<string, NamespaceIdentity>>;
  readonly createdMs: (namespace: string, app: string | undefined) => Promise<number>;
  readonly clusterSize: () => ClusterSize;
  readonly rpc: { readonly handlers: NodeRpcServer; readonly callServers: GroupCall };
}

/** Returns the incidents that have ended, from the called server's own history. */
export const readIncidentsOperation = {
  name: "incidents",
  allowed: "servers",
  isAlwaysAvailable: true,
  request: z.object({ namespace: z.string().optional(), sinceMs: z.number() }),
  result: z.object({ items: z.array(HistoryEvent) }),
} as const;

const peerTimeoutMs = 2000;
const maxEntries = 5000;

/** A reader of one namespace may know when a server was lost or short of space, as its Events tell them too. */
const isAboutServer = ({ kind, reason }: HistoryEvent) =>
  kind === "ServerStop" || ["NodeNotReady", "DiskPressure", incidentIds.notWatched].includes(reason);

/** Faults have a limit of their own, so that they displace no outage or release. */
const newest = (entries: readonly HistoryEvent[]) =>
  [...Map.groupBy(entries, ({ kind }) => kind === "Fault").values()].flatMap((same) => same.slice(-maxEntries));

export class IncidentService {
  readonly #options: IncidentServiceOptions;

  constructor(options: IncidentServiceOptions) {
    this.#options = options;
    options.rpc.handlers.handle(readIncidentsOperation, async (query) => ({ items: await this.#readLocal(query) }));
  }

  async list(query: IncidentQuery): Promise<IncidentList> {
    const { ended, open } = await this.#read(query);
    const { stops = [], others = [] } = Object.groupBy(ended, ({ kind }) =>
      kind === "ServerStop" ? "stops" : "others",
    );
    const incidents = [
      ...periodsWithoutLeader(stops.map(incidentOf), this.#options.clusterSize()),
      ...others.map(incidentOf),
      ...open.map((entry) => ({ ...incidentOf(entry), endMs: undefined })),
    ];
    const createdMs = query.namespace === undefined ? 0 : await this.#options.createdMs(query.namespace, query.app);
    const recordedSinceMs = await this.#options.incidents.recordedSinceMs();
    return {
      incidents: incidents.filter(({ endMs = createdMs }) => endMs >= createdMs).sort((a, b) => a.startMs - b.startMs),
      recordedSinceMs: recordedSinceMs && Math.max(recordedSinceMs, createdMs),
    };
  }

  /** The starts and ends of findings, as entries of the ordinary history. */
  async events(query: IncidentQuery): Promise<HistoryEvent[]> {
    const { ended, open } = await this.#read(query);
    return [...ended, ...open]
      .filter(({ kind, namespace }) => kind === "Finding" && namespace === (query.namespace ?? namespace))
      .flatMap((entry) => startAndEndEvents(entry, !open.includes(entry)))
      .filter(({ lastMs }) => lastMs >= query.sinceMs);
  }

  async #read(query: IncidentQuery) {
    const { incidents, rpc } = this.#options;
    // The open ones are read first, so that one that ends meanwhile is not missed.
    const open = (await incidents.readOpen()).filter(await this.#matcher(query));
    const [local, responses] = await Promise.all([
      this.#readLocal(query),
      Array.fromAsync(rpc.callServers(readIncidentsOperation, query, peerTimeoutMs)),
    ]);
    const copies = [...local, ...responses.flatMap((response) => (response.ok ? response.result.items : []))];
    const latest = new Map(copies.sort((a, b) => a.lastMs - b.lastMs).map((entry) => [entry.uid, entry]));
    return { ended: newest([...latest.values()]), open: open.filter(({ uid }) => !latest.has(uid)) };
  }

  async #readLocal(query: IncidentQuery): Promise<HistoryEvent[]> {
    return newest(await this.#options.history.read(query.sinceMs, await this.#matcher(query)));
  }

  async #matcher({ namespace }: IncidentQuery): Promise<(entry: HistoryEvent) => boolean> {
    if (namespace === undefined) return () => true;
    const current = (await this.#options.namespaces()).get(namespace);
    return (entry) =>
      isAboutServer(entry) || (entry.namespace === namespace && (current === undefined || belongsTo(entry, current)));
  }
}
