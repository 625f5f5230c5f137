/** Connects a node's logs to its containers, to the other nodes and to the API. See health/logs/DESIGN.md. */
import { type Authorizer, authorize } from "../../api/authorization.ts";
import { hidesValuesFrom } from "../../api/rbac/hidden_values.ts";
import type { Informer } from "../../client/informer.ts";
import type { OperationHandlers } from "../../cluster/rpc/operation.ts";
import { sleep } from "../../env/clock.ts";
import type { NodeLogs } from "../../health/logs/node_logs.ts";
import { appAndServiceOf } from "../../health/logs/origin.ts";
import type { Namespace } from "../../kinds/core/namespace.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { overridingRuntime } from "../../node/container/overriding_runtime.ts";
import type { ContainerRuntime, ObservedContainer } from "../../node/container/runtime.ts";
import { hidesRunsParameter, isRunContainer } from "../../wherry_api/access/runs.ts";
import { logsPath } from "../../wherry_api/metrics/logs.ts";
import type { CallerRoute } from "../api/caller_routes.ts";
import type { Lifecycle } from "../lifecycle.ts";
import type { ServerEnv } from "../server_env.ts";
import type { ClusterSearchOptions } from "./cluster_search.ts";
import { searchLogsOperation } from "./operation.ts";

export function serveLogs(handlers: OperationHandlers, logs: NodeLogs | undefined, lifecycle: Lifecycle): void {
  if (logs === undefined) return;
  lifecycle.trackTask("archive of logs", logs.run(lifecycle.stopSignal));
  handlers.handle(searchLogsOperation, (query, { signal }) => logs.search(query, signal));
}

/** The search is loaded on first use. */
export function logsRoute(options: ClusterSearchOptions, authorizer: Authorizer, logs?: NodeLogs): CallerRoute {
  return {
    path: logsPath,
    async handle({ method, url, signal }, { identity }) {
      if (method !== "GET") throw new StatusError(405, "MethodNotAllowed", `${logsPath} takes only GET`);
      const { searchParams } = new URL(url);
      const namespace = searchParams.get("namespace") ?? "";
      const access = { verb: "get", group: "", resource: "pods", subresource: "log" };
      authorize(authorizer, { identity, ...access, namespace: namespace || undefined });
      if (logs === undefined) throw new StatusError(404, "NotFound", "this server keeps no logs");
      const { parseLogQuery, searchCluster } = await import("./cluster_search.ts");
      const hidesRuns = searchParams.has(hidesRunsParameter) || hidesValuesFrom(authorizer, { identity, namespace });
      const query = { ...parseLogQuery(namespace, searchParams), hidesRuns };
      return Response.json(await searchCluster(options, query, signal));
    },
  };
}

/** Returns a runtime that registers each container with the node's logs, and saves its log before removing it. */
export function keepingLogs(
  runtime: ContainerRuntime,
  { pods, namespaces }: { readonly pods: Informer<Pod>; readonly namespaces: Informer<Namespace> },
  { nodeLogs: logs, clock }: Pick<ServerEnv, "nodeLogs" | "clock">,
  lifecycle: Lifecycle,
): ContainerRuntime {
  if (logs === undefined) return runtime;
  let dockerRoot: string | undefined;
  const add = async ({
    id,
    name,
    pod,
    createdAtMs,
  }: Pick<ObservedContainer, "id" | "name" | "pod" | "createdAtMs">) => {
    dockerRoot ??= (await runtime.version()).dataDir;
    const { namespace } = pod;
    const neighbours = () => pods.list().flatMap(({ metadata }) => (metadata.namespace === namespace ? metadata : []));
    const own = pods.list().find(({ metadata }) => metadata.uid === pod.uid);
    const namespaceLabels = namespaces.list().find((one) => one.metadata.name === namespace)?.metadata.labels;
    const names = appAndServiceOf(own?.metadata ?? { name: pod.name }, name, neighbours, namespaceLabels);
    const origin = { ...names, namespace, pod: pod.name, container: name, isRun: own && isRunContainer(own, name) };
    await logs.add(id, { ...origin, createdAtMs }, dockerRoot ?? "unknown");
  };
  let adoption: Promise<boolean> | undefined;
  /** Registers the containers from before this start, once. Resolves to false if Docker does not answer. */
  const adopt = () =>
    (adoption ??= (async () => {
      for (const container of (await runtime.list()).containers) await add(container);
      return true;
    })().catch(() => {
      adoption = undefined;
      return false;
    }));
  const adoptWhenPossible = async (signal: AbortSignal) => {
    while (!signal.aborted && !(pods.hasSynced && namespaces.hasSynced && (await adopt())))
      await sleep(clock, pods.hasSynced ? 1000 : 200, signal);
  };
  void adoptWhenPossible(lifecycle.stopSignal);
  const overrides: Partial<ContainerRuntime> = {
    async createContainer(sandboxId, config) {
      const id = await runtime.createContainer(sandboxId, config);
      await add({ id, name: config.name, pod: config.pod, createdAtMs: clock.now() });
      return id;
    },
    async removeContainer(id) {
      await adopt();
      await logs.save(id);
      await runtime.removeContainer(id);
    },
  };
  return overridingRuntime(runtime, overrides);
}
