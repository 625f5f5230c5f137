import type { Informer } from "../../client/informer.ts";
import type { OperationHandlers } from "../../cluster/rpc/operation.ts";
import { NodeSeries } from "../../health/series/node_series.ts";
import { recentRequestsOperation, seriesOperation } from "../../health/series/operations.ts";
import { SeriesFiles } from "../../health/series/series_files.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { ProxyLink } from "../../proxy/state.ts";
import type { Config } from "../config/config.ts";
import type { Lifecycle } from "../lifecycle.ts";
import type { ServerEnv } from "../server_env.ts";

interface SeriesDependencies {
  readonly handlers: OperationHandlers;
  readonly pods: Informer<Pod> | undefined;
  readonly proxy: ProxyLink | undefined;
}

/** Records and serves this node's part of the apps' series. */
export function startSeries(
  { handlers, pods, proxy }: SeriesDependencies,
  { dataDir }: Config,
  env: ServerEnv,
  lifecycle: Lifecycle,
): NodeSeries {
  const series = new NodeSeries({
    clock: env.clock,
    log: env.log.with({ area: "series" }),
    files: new SeriesFiles(env, `${dataDir}/series`),
    takeRequests: async () => (await proxy?.takeRequests?.()) ?? [],
    pods: () => pods?.list() ?? [],
  });
  handlers.handle(seriesOperation, async (selection, { signal }) => ({ steps: await series.steps(selection, signal) }));
  handlers.handle(recentRequestsOperation, async ({ namespace }) => ({ rows: await series.recentRequests(namespace) }));
  lifecycle.trackTask("series", series.run(lifecycle.stopSignal));
  return series;
}
