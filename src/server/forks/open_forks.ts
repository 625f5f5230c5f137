/** Connects forks to a server: the route, whose code is loaded on first use, and the leader's task. */

import type { NodeRpcClient } from "../../cluster/rpc/operation.ts";
import { deleteExpiredForks } from "../../data/forks/lease.ts";
import type { Env } from "../../env/env.ts";
import { forksPath } from "../../wherry_api/storage/fork_api.ts";
import type { ApiServer } from "../api/api_server.ts";
import type { CallerRoute } from "../api/caller_routes.ts";
import { runWhileLeader } from "../leadership.ts";
import type { Lifecycle } from "../lifecycle.ts";
import type { Datastore } from "../members/membership.ts";

export function forkRoute({ core }: ApiServer, env: Env, { stopSignal }: Lifecycle): CallerRoute {
  let handler: Promise<CallerRoute["handle"]> | undefined;
  return {
    path: forksPath,
    handle: async (request, caller) => {
      handler ??= import("./fork_service.ts").then(({ forkService }) => forkService(env, core.authorizer, stopSignal));
      return (await handler)(request, caller);
    },
  };
}

export function startForkExpiry(
  { admin: client }: ApiServer,
  { store }: Datastore,
  nodeRpc: NodeRpcClient,
  { clock, random, log }: Env,
  lifecycle: Lifecycle,
): void {
  const options = { client, nodeRpc, clock, random, log: log.with({ area: "forks" }) };
  const run = (_term: number, signal: AbortSignal) => deleteExpiredForks(options, signal);
  lifecycle.trackTask("forks", runWhileLeader(store, lifecycle.stopSignal, run));
}
