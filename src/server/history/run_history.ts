import type { HistoryService } from "../../api/history_service.ts";
import { appDates } from "../../apps/model/releases/app_dates.ts";
import { History } from "../../health/history/history.ts";
import { readNamespaces, readRecentEvents } from "../../health/history/recent_events.ts";
import { IncidentService } from "../../health/incidents/incident_service.ts";
import { IncidentStore } from "../../health/incidents/incident_store.ts";
import { recordLostQuorum } from "../../health/incidents/record_lost_quorum.ts";
import { recordStops } from "../../health/incidents/record_stops.ts";
import { incidentDays } from "../../wherry_api/cluster/incidents.ts";
import type { ApiServer } from "../api/api_server.ts";
import type { Config } from "../config/config.ts";
import type { Lifecycle } from "../lifecycle.ts";
import type { Datastore } from "../members/membership.ts";
import type { Rpc } from "../rpc/open_rpc.ts";
import type { ServerEnv } from "../server_env.ts";
import { historyService } from "./history_service.ts";

/** The incidents' share of `--history-maxsize`. */
const incidentShare = 1 / 8;

/** Runs the event history, which retains Events beyond their one-hour lifetime. */
export function runHistory(
  api: ApiServer,
  { store, cluster, servers }: Datastore,
  rpc: Rpc,
  { hasAgents, clusterUid }: { readonly hasAgents: () => boolean; readonly clusterUid: string },
  { history: limits, dataDir, nodeName }: Config,
  env: ServerEnv,
  lifecycle: Lifecycle,
): HistoryService | undefined {
  if (limits.maxDays === 0) return undefined;
  const options = { ...env, log: env.log.with({ area: "history" }), directory: `${dataDir}/history` };
  const maxBytes = limits.maxSizeMb * 1_000_000;
  const history = new History({
    ...options,
    maxDays: limits.maxDays,
    maxBytes: maxBytes * (1 - incidentShare),
    readRecentEvents: (afterRevision) => readRecentEvents(api.admin, store, afterRevision),
  });
  const incidents = new IncidentStore(store, env.clock, cluster);
  const incidentHistory = new History({
    ...options,
    directory: `${options.directory}/incidents`,
    maxDays: Math.max(limits.maxDays, incidentDays),
    maxBytes: maxBytes * incidentShare,
    readRecentEvents: (afterRevision) => incidents.readEnded(api.admin, afterRevision),
  });
  const { stopSignal } = lifecycle;
  lifecycle.trackTask("history", Promise.all([history.run(stopSignal), incidentHistory.run(stopSignal)]));
  lifecycle.trackTask("record of stops", recordStops({ ...options, incidents, nodeName, clusterUid }, stopSignal));
  if (cluster)
    lifecycle.trackTask("record of lost quorums", recordLostQuorum(cluster, incidents, env.clock, stopSignal));
  const shared = { namespaces: () => readNamespaces(api.admin), rpc };
  const clusterSize = () => ({ servers: 1 + servers.otherNames().length, hasAgents: hasAgents() });
  const { createdMs } = appDates({ client: api.admin, clock: env.clock });
  const incidentService = new IncidentService({
    ...shared,
    createdMs,
    history: incidentHistory,
    incidents,
    clusterSize,
  });
  return historyService({ ...shared, createdMs, history, incidents: incidentService });
}
