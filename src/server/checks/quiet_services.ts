/** Finds the Services that a check would page in for nothing. See node/short_memory/DESIGN.md. */
import type { Client } from "../../client/client.ts";
import { callAll } from "../../cluster/rpc/call_all.ts";
import type { NodeRpcClient } from "../../cluster/rpc/operation.ts";
import type { Clock } from "../../env/clock.ts";
import { serviceSelects } from "../../health/diagnosis/routing.ts";
import { fromCache } from "../../health/series/cluster_series.ts";
import { recentRequestsOperation } from "../../health/series/operations.ts";
import { minuteMs, type Row } from "../../health/series/rows.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { serviceKind } from "../../kinds/core/service.ts";
import type { Visits } from "../../proxy/domain_checker.ts";
import { isMemoryShort } from "../../wherry_api/node/memory_short.ts";
import { isNodeReady } from "../../wherry_api/node/node_ready.ts";

interface Sources {
  readonly client: Client;
  readonly nodeRpc: NodeRpcClient;
  readonly clock: Clock;
}

const nodeTimeoutMs = 1000;
/** Each look takes the proxies' counts, and so adds a row to the series of every busy Service. */
const lookIntervalMs = 9000;

const keyOf = ({ namespace, name }: { readonly namespace?: string | undefined; readonly name: string }) =>
  `${namespace}/${name}`;

export class QuietServices {
  readonly #sources: Sources;
  /** The Services on nodes whose memory is short that had no errors at the last look. */
  #withoutErrors = new Set<string>();
  #lookedMs = Number.NEGATIVE_INFINITY;

  constructor(sources: Sources) {
    this.#sources = sources;
  }

  /** Has only Services with a pod on a node whose memory is short. */
  async visits(): Promise<Visits | undefined> {
    const { client, nodeRpc, clock } = this.#sources;
    const { items: nodes } = await client.list(nodeKind, fromCache);
    const shortNodes = nodes.filter(isMemoryShort).map(({ metadata }) => metadata.name);
    if (shortNodes.length === 0) return undefined;
    const readyNodes = nodes.filter(isNodeReady).map(({ metadata }) => metadata.name);
    const rows: Row[] = [];
    let withoutRows: Visits[string] = "none";
    for await (const outcome of callAll(
      nodeRpc,
      readyNodes,
      recentRequestsOperation,
      {},
      { timeoutMs: nodeTimeoutMs },
    )) {
      if (outcome.ok) rows.push(...outcome.result.rows);
      // That node may have had the visitors.
      else withoutRows = "some";
    }
    const [pods, services] = await Promise.all([client.list(podKind, fromCache), client.list(serviceKind, fromCache)]);
    const shortPods = pods.items.filter(({ spec }) => shortNodes.includes(spec.nodeName ?? ""));
    const podsByNamespace = Map.groupBy(shortPods, ({ metadata }) => metadata.namespace);
    const rowsByService = Map.groupBy(rows, keyOf);
    const isRecentError = ({ atMs, totals }: Row) =>
      (totals.serverErrors || totals.scanErrors) && atMs > clock.now() - 2 * minuteMs;
    const visits: Record<string, Visits[string]> = {};
    for (const service of services.items) {
      const candidates = podsByNamespace.get(service.metadata.namespace) ?? [];
      if (!candidates.some(({ metadata }) => serviceSelects(service, metadata.labels))) continue;
      const own = rowsByService.get(keyOf(service.metadata));
      visits[keyOf(service.metadata)] = own === undefined ? withoutRows : own.some(isRecentError) ? "errors" : "some";
    }
    return visits;
  }

  /** Whether the visitors of such a Service have begun to get errors since the last call. */
  async haveNewErrors(): Promise<boolean> {
    const nowMs = this.#sources.clock.monotonicMs();
    if (nowMs - this.#lookedMs < lookIntervalMs) return false;
    this.#lookedMs = nowMs;
    const visits = Object.entries((await this.visits()) ?? {});
    const before = this.#withoutErrors;
    this.#withoutErrors = new Set(visits.flatMap(([key, kind]) => (kind === "errors" ? [] : key)));
    return visits.some(([key, kind]) => kind === "errors" && before.has(key));
  }
}
