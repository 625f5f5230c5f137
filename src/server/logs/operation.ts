/** The node operation behind the search of logs. */
import { z } from "zod";
import type { Operation } from "../../cluster/rpc/operation.ts";
import type { NodePage, NodeQuery } from "../../health/logs/node_logs.ts";

const text = z.string().optional();
const number = z.number().optional();

export const searchLogsOperation: Operation<NodeQuery, NodePage> = {
  name: "search-logs",
  allowed: "servers",
  isAlwaysAvailable: true,
  request: z.object({
    namespace: z.string(),
    app: text,
    services: z.array(z.string()).optional(),
    pod: text,
    container: text,
    grep: text,
    regex: text,
    status: text,
    context: number,
    sinceUs: z.number(),
    untilUs: z.number(),
    limit: z.number(),
    stream: z.enum(["output", "requests"]).optional(),
    order: z.enum(["newest", "oldest"]).optional(),
    groups: z.boolean().optional(),
    distinct: z.boolean().optional(),
    gapsOnly: z.boolean().optional(),
    follows: z.boolean().optional(),
    hidesRuns: z.boolean().optional(),
    starts: z.array(z.object({ app: z.string(), service: text, atUs: z.number() })),
  }),
  result: z.object({
    lines: z.array(
      z.object({
        atUs: z.number(),
        app: z.string(),
        service: z.string(),
        pod: text,
        container: text,
        text: z.string(),
        isContext: z.boolean().optional(),
        isRun: z.boolean().optional(),
        repeats: z.object({ count: z.number(), lastMs: z.number() }).optional(),
      }),
    ),
    groups: z.array(
      z.object({
        status: z.number(),
        method: z.string(),
        host: z.string(),
        path: z.string(),
        count: z.number(),
        firstMs: z.number(),
        lastMs: z.number(),
        totalMs: number,
      }),
    ),
    gaps: z.array(
      z.object({
        reason: z.enum(["expired", "limit", "overrun", "unreadable"]),
        cause: z.enum(["diskFull", "torn", "compressed"]).optional().catch(undefined),
        fromMs: number,
        toMs: number,
        message: z.string(),
      }),
    ),
    hasMore: z.boolean(),
    untilUs: z.number(),
  }),
};
