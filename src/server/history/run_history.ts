import type { HistoryService } from "../../api/history_service.ts";
import { History } from "../../health/history/history.ts";
import type { ApiServer } from "../api/api_server.ts";
import type { Config } from "../config/config.ts";
import type { Lifecycle } from "../lifecycle.ts";
import type { Datastore } from "../members/membership.ts";
import type { Rpc } from "../rpc/open_rpc.ts";
import type { ServerEnv } from "../server_env.ts";
import { historyService } from "./history_service.ts";
import { readNamespaces, readRecentEvents } from "./recent_events.ts";

/** Runs the event history, which retains Events beyond their one-hour lifetime. */
export function runHistory(
  api: ApiServer,
  { store }: Datastore,
  rpc: Rpc,
  { history: limits, dataDir }: Config,
  env: ServerEnv,
  lifecycle: Lifecycle,
): HistoryService | undefined {
  if (limits.maxDays === 0) return undefined;
  const history = new History({
    ...env,
    log: env.log.with({ area: "history" }),
    directory: `${dataDir}/history`,
    maxDays: limits.maxDays,
    maxBytes: limits.maxSizeMb * 1_000_000,
    readRecentEvents: (afterRevision) => readRecentEvents(api.admin, store, afterRevision),
  });
  lifecycle.trackTask("history", history.run(lifecycle.stopSignal));
  return historyService({ history, namespaces: () => readNamespaces(api.admin), rpc });
}
