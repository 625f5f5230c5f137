import type { HistoryService } from "../../api/history_service.ts";
import { History } from "../../history/history.ts";
import type { ApiServer } from "../api/api_server.ts";
import type { Parts } from "../lifecycle.ts";
import type { Datastore } from "../members/membership.ts";
import type { Config } from "../process/config.ts";
import type { ServerEnv } from "../server_env.ts";
import { historyDesk } from "./history_service.ts";
import { recentEvents } from "./recent_events.ts";

/** Runs the event history, which retains Events beyond their one-hour lifetime. */
export function keepHistory(
  api: ApiServer,
  { store, servers }: Datastore,
  { history: limits, dataDir, nodeName }: Config,
  env: ServerEnv,
  parts: Parts,
): HistoryService | undefined {
  if (limits.maxDays === 0) return undefined;
  const history = new History({
    ...env,
    log: env.log.with({ area: "history" }),
    directory: `${dataDir}/history`,
    maxDays: limits.maxDays,
    maxBytes: limits.maxSizeMb * 1_000_000,
    recent: (afterRevision) => recentEvents(api.admin, store, afterRevision),
  });
  parts.keep("history", history.keep(parts.ending));
  return historyDesk({
    ...env,
    history,
    others: () => servers.others(),
    caPem: api.authority.certificatePem,
    token: () => api.core.authentication.servers.issue(nodeName),
  });
}
