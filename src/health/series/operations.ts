/** The node operations behind the apps' series. */
import { z } from "zod";
import { Row, Totals } from "./rows.ts";

export const SeriesSelection = z.object({
  namespace: z.string(),
  app: z.string().optional(),
  names: z.array(z.string()).readonly().optional(),
  fromMs: z.number(),
  toMs: z.number(),
  stepMs: z.number().positive(),
});
export type SeriesSelection = z.infer<typeof SeriesSelection>;

/** Returns the totals of the steps that have any. Step N begins N steps after the epoch. */
export const seriesOperation = {
  name: "app-series",
  allowed: "servers",
  request: SeriesSelection,
  result: z.object({ steps: z.array(z.tuple([z.number(), Totals])) }),
} as const;

/** How long a node keeps its rows of requests in memory. */
export const recentMs = 5 * 60_000;

/** Returns the requests of the last `recentMs`, without reading the disk. */
export const recentRequestsOperation = {
  name: "recent-requests",
  allowed: "servers",
  request: z.object({ namespace: z.string().optional() }),
  result: z.object({ rows: z.array(Row) }),
} as const;
