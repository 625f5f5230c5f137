/** Connects the conversion of local volumes: the route that checks and stores a request, and the leader's task. */
import { z } from "zod";
import { authorize } from "../../api/authorization.ts";
import { readJson } from "../../api/http/wherry/json_body.ts";
import type { NodeRpcClient } from "../../cluster/rpc/operation.ts";
import { type CheckContext, checkConversion } from "../../data/volumes/convert/checks.ts";
import { runConversions } from "../../data/volumes/convert/controller.ts";
import { configMapOf, listConversions } from "../../data/volumes/convert/conversion.ts";
import { nameSuffix } from "../../env/random.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { formatBytes } from "../../lib/byte_size.ts";
import {
  type ConversionCheck,
  type ConversionProgress,
  type ConversionRequest,
  conversionsPath,
} from "../../wherry_api/deploy/failover.ts";
import { maxHoldMs } from "../../wherry_api/networking/holds.ts";
import { forkOfLabel } from "../../wherry_api/storage/fork.ts";
import type { ApiServer } from "../api/api_server.ts";
import type { CallerRoute } from "../api/caller_routes.ts";
import type { Config } from "../config/config.ts";
import { holdForRestart } from "../holds/hold_route.ts";
import { runWhileLeader } from "../leadership.ts";
import type { Lifecycle } from "../lifecycle.ts";
import type { Datastore } from "../members/membership.ts";
import type { ServerEnv } from "../server_env.ts";
import { toleratesServerFailure } from "./start_replication.ts";

const Name = z.string().regex(/^[a-z0-9][-a-z0-9.]{0,252}$/);
const Request = z.object({
  namespace: Name,
  claims: z.array(z.object({ claim: Name, className: Name })).max(100),
  needsFailover: z.boolean(),
  needsSyncWrites: z.boolean().optional(),
  isDryRun: z.boolean(),
});

export function conversionRoute(
  { admin: client, core }: ApiServer,
  { cluster, servers }: Datastore,
  nodeRpc: NodeRpcClient,
  { nodeName }: Config,
  { clock, random }: ServerEnv,
): CallerRoute {
  const context: CheckContext = {
    client,
    nodeRpc,
    clock,
    serverNames: () => [nodeName, ...servers.otherNames()].sort(),
    toleratesServerFailure: () => toleratesServerFailure(cluster),
  };
  const conversionsIn = async (namespace: string) =>
    (await listConversions(client)).filter((one) => one.namespace === namespace);

  const start = async (request: ConversionRequest): Promise<ConversionCheck> => {
    const { namespace, claims, isDryRun } = request;
    if (claims.length > 0) {
      // The caller waits for this one, and then asks for whatever is still local.
      const running = (await conversionsIn(namespace)).find(({ phase }) => phase === "converting");
      if (running !== undefined) return { problems: [], notes: [], id: running.id };
      if ((await client.get(namespaceKind, { name: namespace })).metadata.labels?.[forkOfLabel] !== undefined)
        return { problems: ["a fork's volumes cannot be replicated"], notes: [] };
    }
    const { members, problems } = await checkConversion(context, request);
    const volumes = members.map(({ claim, usedBytes, size }) => `${claim} (${formatBytes(usedBytes)} of ${size})`);
    const note = `these volumes become replicated, and can then hold no more than their size: ${volumes.join(", ")}. They are copied while the app runs, and their services then restart. Visitors wait for up to ${maxHoldMs / 1000} s, and get errors after that`;
    const check = { problems, notes: members.length === 0 ? [] : [note] };
    if (isDryRun || problems.length > 0 || members.length === 0) return check;
    const id = nameSuffix(random, 10);
    const state = { phase: "converting", sinceMs: clock.now(), message: "" } as const;
    await client.create(configMapKind, configMapOf({ version: 1, id, namespace, members, ...state }));
    return { ...check, id };
  };

  const progressOf = async (namespace: string, id: string | null): Promise<ConversionProgress> => {
    const { phase, message = "" } = (await conversionsIn(namespace)).find((one) => one.id === id) ?? {};
    return { state: phase === "converting" ? "running" : phase === "failed" ? "failed" : "done", message };
  };

  return {
    path: conversionsPath,
    async handle(request, { identity }) {
      const requireRight = (verb: string, resource: string, namespace: string) =>
        authorize(core.authorizer, { identity, verb, group: "", resource, namespace });
      if (request.method === "GET") {
        const query = new URL(request.url).searchParams;
        const namespace = query.get("namespace") ?? "";
        requireRight("get", "persistentvolumeclaims", namespace);
        return Response.json(await progressOf(namespace, query.get("id")));
      }
      if (request.method !== "POST")
        throw new StatusError(405, "MethodNotAllowed", `${conversionsPath} takes only GET and POST`);
      const body = await readJson(request, Request);
      requireRight("patch", "persistentvolumeclaims", body.namespace);
      if (body.claims.length > 0) requireRight("delete", "pods", body.namespace);
      return Response.json({ ...(await start(body)), supportsSyncWrites: true });
    },
  };
}

export function startConversions(
  api: ApiServer,
  { store }: Datastore,
  nodeRpc: NodeRpcClient,
  { clock, random, log }: ServerEnv,
  lifecycle: Lifecycle,
  /** Resolves when any restore of this cluster has put the volumes' data back. */
  restored: Promise<void>,
): void {
  const run = (term: number, signal: AbortSignal) => {
    const cluster = { client: api.leaderClient("system:kube-controller-manager", term), nodeRpc, clock };
    return runConversions(
      { ...cluster, random, log, holdRequests: (pods) => holdForRestart({ ...cluster, signal }, pods) },
      signal,
    );
  };
  lifecycle.trackTask(
    "volume conversions",
    restored.then(() => runWhileLeader(store, lifecycle.stopSignal, run)),
  );
}
