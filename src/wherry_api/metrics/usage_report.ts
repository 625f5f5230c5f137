/**
 * The resource usage reports that nodes provide. API servers build their metrics.k8s.io responses from these reports.
 */
import { z } from "zod";

const ResourceUsage = z.object({
  /** CPU usage, in billionths of a core. */
  cpuNanoCores: z.number(),
  memoryBytes: z.number(),
  /** Only for containers. Absent if the node has no swap. */
  swapBytes: z.number().optional(),
});
export type ResourceUsage = z.infer<typeof ResourceUsage>;

const SampleTime = {
  /** The time of the sample, in milliseconds since the epoch. */
  atMs: z.number(),
  /** The interval over which CPU usage was measured. */
  windowMs: z.number(),
};

export const UsageReport = z.object({
  node: z.object({ ...SampleTime, ...ResourceUsage.shape }).optional(),
  pods: z.array(
    z.object({
      namespace: z.string(),
      name: z.string(),
      ...SampleTime,
      containers: z.array(z.object({ name: z.string(), ...ResourceUsage.shape })),
    }),
  ),
});
export type UsageReport = z.infer<typeof UsageReport>;

/** The path at which a kubelet serves its `UsageReport`. */
export const usageReportPath = "/wherry/v1/usage";

const AverageAndPeak = z.object({ average: z.number(), highest: z.number() });
const PastUsageSchema = z.object({
  /** The number of minutes that have samples. */
  minutes: z.number(),
  cpuMillis: AverageAndPeak,
  memoryBytes: AverageAndPeak,
});
export type PastUsage = z.infer<typeof PastUsageSchema>;

/** A node's report of its past usage, for `wherry top --since`. */
export const UsageHistoryReport = z.object({
  node: PastUsageSchema.optional(),
  pods: z.array(
    z.object({
      namespace: z.string(),
      name: z.string(),
      ...PastUsageSchema.shape,
      containers: z.array(z.object({ name: z.string(), ...PastUsageSchema.shape })),
    }),
  ),
});
export type UsageHistoryReport = z.infer<typeof UsageHistoryReport>;

/** Usage over time, for charts: one value for each step, oldest first. A step without samples is null. */
export interface UsageTimeSeries {
  readonly stepMinutes: number;
  readonly node: UsageSeries;
  readonly pods: readonly (UsageSeries & { readonly name: string })[];
}

export interface UsageSeries {
  readonly cpuMillis: readonly (number | null)[];
  readonly memoryBytes: readonly (number | null)[];
}

/**
 * The path for a `UsageTimeSeries`. Its query parameters are `minutes` (the time range), `steps` (the number of
 * values), and `namespace` (the namespace whose pods to include).
 */
export const usageTimeSeriesPath = "/wherry/v1/usage-course";

/** The path for a `UsageHistoryReport`. The query parameter `minutes` sets the time range. */
export const usageHistoryPath = "/wherry/v1/usage-history";
