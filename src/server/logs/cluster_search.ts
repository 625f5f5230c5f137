/** Asks every node for a page of its logs, and merges the pages by time. */
import { z } from "zod";
import { objectName } from "../../apps/compose/project/names.ts";
import { recordLabel } from "../../apps/model/record/keys.ts";
import { parseRecord } from "../../apps/model/record/store.ts";
import type { Client } from "../../client/client.ts";
import type { NodeRpcClient } from "../../cluster/rpc/operation.ts";
import type { Clock } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import { compileRegex, statusesPattern } from "../../health/logs/matcher.ts";
import type { AppStart, NodePage, NodeQuery } from "../../health/logs/node_logs.ts";
import { cutPage, RequestGroups } from "../../health/logs/page.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { badRequest } from "../../kinds/meta/status_error.ts";
import {
  type LogGap,
  type LogPage,
  type LogQuery,
  logRetentionMs,
  maxLogContextLines,
  maxLogPageLines,
} from "../../wherry_api/metrics/logs.ts";
import { parseLoggedRequest } from "../../wherry_api/metrics/request_files.ts";
import { isNodeReady } from "../../wherry_api/node/node_ready.ts";
import { searchLogsOperation } from "./operation.ts";

export interface ClusterSearchOptions {
  readonly client: Client;
  readonly nodeRpc: NodeRpcClient;
  readonly clock: Clock;
}

/** A node that is not ready is asked too, because only its Docker may be down. */
const timeoutsMs = { ready: 45_000, notReady: 3000 };
/** This server's cache works without a quorum. */
const cachedRead = { resourceVersion: "0" };
const endOfTimeUs = Number.MAX_SAFE_INTEGER;

const flag = z.stringbool().optional();
const time = z.coerce.number().min(0).optional();
const pattern = z
  .string()
  .max(1000)
  .regex(/^[^\n]*$/, "must be one line")
  .optional();
const QuerySchema = z.object({
  namespace: z.string().regex(/^[a-z0-9-]{1,63}$/, "must be the name of a namespace"),
  app: z.string().optional(),
  pod: z.string().optional(),
  container: z.string().optional(),
  stream: z.enum(["output", "requests"]).optional(),
  sinceMs: time,
  untilMs: time,
  grep: pattern,
  regex: pattern,
  context: z.coerce.number().int().min(0).max(maxLogContextLines).optional(),
  status: z.string().regex(statusesPattern, "must be statuses such as 5xx or 404,500").optional(),
  groups: flag,
  distinct: flag,
  gapsOnly: flag,
  follows: flag,
  order: z.enum(["newest", "oldest"]).optional(),
  limit: z.coerce.number().int().min(1).max(maxLogPageLines).optional(),
  // A time, and then the times of the nodes that have another one.
  cursor: z
    .string()
    .regex(/^\d+(,[^,=]+=\d+)*$/, "must be from an earlier result")
    .optional(),
});

/** Throws StatusError 400 if the query is invalid. */
export function parseLogQuery(namespace: string, params: URLSearchParams): LogQuery {
  const { data, error } = QuerySchema.safeParse({ ...Object.fromEntries(params), namespace });
  if (error !== undefined)
    throw badRequest(error.issues.map(({ path, message }) => `${path.join(".")}: ${message}`).join("; "));
  if ((data.status !== undefined || data.groups) && data.stream !== "requests")
    throw badRequest("status and groups apply only to stream=requests");
  try {
    compileRegex(data.regex ?? "");
  } catch (cause) {
    throw badRequest(`cannot use the pattern ${JSON.stringify(data.regex)}: ${describeError(cause)}`);
  }
  return { ...data, services: params.has("service") ? params.getAll("service") : undefined };
}

const createdAtUs = ({ creationTimestamp }: { readonly creationTimestamp?: string | undefined } = {}) =>
  Date.parse(creationTimestamp ?? "") * 1000 || 0;

/** Returns when the namespace and its apps were created. An app's record is written before its first object. */
async function readStarts(client: Client, namespace: string) {
  const [namespaces, configMaps] = await Promise.all([
    // A list that selects one name would need a quorum.
    client.list(namespaceKind, cachedRead),
    client.list(configMapKind, { ...cachedRead, namespace, labelSelector: recordLabel }),
  ]);
  const starts = configMaps.items.flatMap((configMap): AppStart[] => {
    const record = parseRecord(configMap);
    const atUs = createdAtUs(configMap.metadata);
    if (record?.id.type === "compose") return [{ app: objectName(record.id.name), atUs }];
    const own = (record?.objects ?? []).filter((one) => one.namespace === namespace && !one.isAdopted);
    return [...new Set(own.map(({ name }) => name))].map((service) => ({ app: "", service, atUs }));
  });
  const current = namespaces.items.find(({ metadata }) => metadata.name === namespace);
  return { starts, namespaceUs: createdAtUs(current?.metadata) };
}

function unreadable(node: string, error: unknown): LogGap {
  return { reason: "unreadable", node, message: `cannot search the logs on ${node}: ${describeError(error)}` };
}

export async function searchCluster(
  { client, nodeRpc, clock }: ClusterSearchOptions,
  { sinceMs, untilMs, cursor, limit = 200, ...filters }: LogQuery & Pick<NodeQuery, "hidesRuns">,
  signal: AbortSignal,
): Promise<LogPage> {
  const [nodes, { starts, namespaceUs }] = await Promise.all([
    client.list(nodeKind, cachedRead),
    readStarts(client, filters.namespace),
  ]);
  const isForward = filters.order === "oldest";
  const appUs = starts.find(({ app, service }) => app === filters.app && service === undefined)?.atUs ?? 0;
  const expiryUs = Math.round((clock.now() - logRetentionMs) * 1000);
  const wantedUs = Math.max(Math.round((sinceMs ?? 0) * 1000), namespaceUs, appUs);
  const [cursorTime, ...nodeTimes] = cursor?.split(",") ?? [];
  const cursorOf = (node?: string) =>
    Number(nodeTimes.find((one) => one.startsWith(`${node}=`))?.split("=")[1] ?? cursorTime);
  const sinceOf = (node?: string) => Math.max(wantedUs, expiryUs, (isForward && cursorOf(node)) || 0);
  const untilUs = Math.min(Math.round((untilMs ?? Infinity) * 1000), (!isForward && cursorOf()) || endOfTimeUs);

  const gaps: LogGap[] = [];
  const pages = new Map<string, NodePage>();
  await Promise.all(
    nodes.items.map(async (node) => {
      const { name } = node.metadata;
      const query = { ...filters, limit, starts, sinceUs: sinceOf(name), untilUs };
      const timeoutMs = timeoutsMs[isNodeReady(node) ? "ready" : "notReady"];
      await nodeRpc.call(name, searchLogsOperation, query, { timeoutMs, signal }).then(
        (page) => pages.set(name, page),
        (error: unknown) => gaps.push(unreadable(name, error)),
      );
    }),
  );
  const { lines, edgeUs } = mergePages(pages, { order: filters.order, limit });

  const [fromUs, toUs] = isForward ? [0, edgeUs ?? untilUs] : [edgeUs ?? 0, untilUs];
  for (const [node, page] of pages)
    for (const gap of page.gaps)
      if ((gap.toMs ?? Infinity) * 1000 >= fromUs && (gap.fromMs ?? 0) * 1000 <= toUs)
        gaps.push({ ...gap, node, message: `${gap.message} on ${node}` });
  // A query for exactly the retention period was made a moment ago.
  if (sinceMs !== undefined && wantedUs < expiryUs - 60e6 && (isForward ? cursor : edgeUs) === undefined)
    gaps.push({ reason: "expired", toMs: expiryUs / 1000, message: "logs are kept for 7 days" });

  // Each node has its own position, because the clocks differ, and a node that did not answer must catch up later.
  const positions = nodes.items.map(({ metadata: { name } }) => {
    const reachedUs = pages.get(name)?.untilUs ?? (isForward ? 0 : Math.round(clock.now() * 1000));
    return `${name}=${Math.max(sinceOf(name), isForward ? Math.min(reachedUs, (edgeUs ?? Infinity) + 1) : reachedUs)}`;
  });
  const followCursor = [sinceOf(), ...positions].join(",");
  const groups = new RequestGroups();
  for (const group of [...pages.values()].flatMap((page) => page.groups)) groups.add(group);
  return {
    lines: lines.map(({ atUs, isRun: _, ...line }) => ({
      atMs: atUs / 1000,
      ...line,
      request: filters.stream === "requests" ? parseLoggedRequest(line.text) : undefined,
    })),
    groups: filters.groups ? groups.largest() : undefined,
    gaps,
    cursor: edgeUs === undefined ? undefined : isForward ? followCursor : String(edgeUs),
    followCursor,
  };
}

/** `edgeUs` is the time of the last line in the order of paging. It is undefined if no line follows. */
function mergePages(pages: ReadonlyMap<string, NodePage>, size: Parameters<typeof cutPage>[1]) {
  const isForward = size.order === "oldest";
  const edgeOf = (lines: NodePage["lines"]) => lines.at(isForward ? -1 : 0)?.atUs;
  // Beyond the edge of one node's page, the lines of the others would skip some of its lines.
  const edges = [...pages.values()].flatMap(({ lines, hasMore }) => (hasMore ? (edgeOf(lines) ?? []) : []));
  const complete = [...pages]
    .flatMap(([node, page]) => page.lines.map((line) => ({ node, ...line })))
    .filter(({ atUs }) => edges.every((edgeUs) => (isForward ? atUs <= edgeUs : atUs >= edgeUs)))
    .sort((a, b) => a.atUs - b.atUs);
  const lines = cutPage(complete, size);
  return { lines, edgeUs: edges.length > 0 || lines.length < complete.length ? edgeOf(lines) : undefined };
}
