/** A node's report of its resource usage, from which any server can serve metrics.k8s.io. */
import { z } from "zod";

const Share = z.object({
  /** Processor time a second, in billionths of a core. */
  cpuNanoCores: z.number(),
  memoryBytes: z.number(),
});

const Looked = {
  /** Since the epoch. */
  atMs: z.number(),
  /** Over which the processor was looked at. */
  windowMs: z.number(),
};

export const UsageReport = z.object({
  node: z.object({ ...Looked, ...Share.shape }).optional(),
  pods: z.array(
    z.object({
      namespace: z.string(),
      name: z.string(),
      ...Looked,
      containers: z.array(z.object({ name: z.string(), ...Share.shape })),
    }),
  ),
});
export type UsageReport = z.infer<typeof UsageReport>;

/** Of the kubelet's API. */
export const usageReportPath = "/wherry/v1/usage";

const Spread = z.object({ average: z.number(), highest: z.number() });
const Past = z.object({
  /** In so many minutes it was there. */
  minutes: z.number(),
  cpuMillis: Spread,
  memoryBytes: Spread,
});
export type PastUsage = z.infer<typeof Past>;

/** The same of the past, for `wherry top --since`. */
export const UsageHistoryReport = z.object({
  node: Past.optional(),
  pods: z.array(
    z.object({
      namespace: z.string(),
      name: z.string(),
      ...Past.shape,
      containers: z.array(z.object({ name: z.string(), ...Past.shape })),
    }),
  ),
});
export type UsageHistoryReport = z.infer<typeof UsageHistoryReport>;

/** Over time, for a plot: a figure a step, the newest last; null where nothing was there. */
export interface UsageTimeSeries {
  readonly stepMinutes: number;
  readonly node: UsageSeries;
  readonly pods: readonly (UsageSeries & { readonly name: string })[];
}

export interface UsageSeries {
  readonly cpuMillis: readonly (number | null)[];
  readonly memoryBytes: readonly (number | null)[];
}

/** With the query `minutes`: how far back; `steps`: how many figures; `namespace`: whose pods, without it none. */
export const usageTimeSeriesPath = "/wherry/v1/usage-course";

/** With the query `minutes`: how far back. */
export const usageHistoryPath = "/wherry/v1/usage-history";
