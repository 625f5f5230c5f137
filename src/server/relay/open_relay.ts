/** Connects the relay's record to a server. See DESIGN.md. */
import type { RelaySource } from "../../proxy/relay_plan.ts";
import type { ApiServer } from "../api/api_server.ts";
import type { CallerRoute } from "../api/caller_routes.ts";
import type { Config } from "../config/config.ts";
import { runWhileLeader } from "../leadership.ts";
import type { Lifecycle } from "../lifecycle.ts";
import type { Datastore } from "../members/membership.ts";
import type { ServerEnv } from "../server_env.ts";
import type { ConfirmationContext } from "./confirmation.ts";
import { rosterEntries } from "./roster.ts";
import { relayRoutes } from "./routes.ts";
import { runRelayUpkeep } from "./upkeep.ts";
import { watchRelay } from "./watch.ts";

/** Call this after `resumeClusterRestore`, which pauses the relay of a restored cluster. */
export function openRelay(
  api: ApiServer,
  datastore: Datastore,
  cluster: Pick<ConfirmationContext, "nodeRpc" | "serverNames"> & { hasQuorum(): boolean },
  { nodeName }: Config,
  { clock, random, log }: ServerEnv,
  lifecycle: Lifecycle,
): { readonly routes: readonly CallerRoute[]; readonly source: RelaySource } {
  const entries = rosterEntries(datastore, nodeName);
  const context = { ...cluster, client: api.admin, clock, random, entries, log: log.with({ area: "relay" }) };
  const upkeep = runWhileLeader(datastore.store, lifecycle.stopSignal, (_term, signal) =>
    runRelayUpkeep(context, signal),
  );
  lifecycle.trackTask("the relay's roster and list", upkeep);
  return { routes: relayRoutes(context, api.core.authorizer), source: watchRelay(context, entries, lifecycle) };
}
