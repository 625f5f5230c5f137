/** Resource usage in metrics.k8s.io. It is measured on request and never stored. */

import { defineKind, type Observed } from "../kind.ts";
import { nameColumn } from "../machinery/columns.ts";
import { zeroQuantity } from "../machinery/quantities.ts";
import { addQuantities, formatQuantity, tryParseQuantity } from "../machinery/quantity.ts";
import { ObjectMeta } from "../meta/meta.ts";
import { duration, type Infer, list, map, message, optional, quantity, required, string, time } from "../schema.ts";

const prefix = "io.k8s.metrics.pkg.apis.metrics.v1beta1";

export const ContainerMetrics = message(`${prefix}.ContainerMetrics`, {
  name: required(1, string),
  usage: required(2, map(quantity)),
});

export const PodMetrics = message(`${prefix}.PodMetrics`, {
  apiVersion: optional([], string),
  containers: required(4, list(ContainerMetrics), {
    patchMergeKey: "name",
    patchStrategy: "merge",
    listType: "atomic",
  }),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
  timestamp: required(2, time),
  window: required(3, duration),
});
export type PodMetrics = Infer<typeof PodMetrics>;

export const NodeMetrics = message(`${prefix}.NodeMetrics`, {
  apiVersion: optional([], string),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
  timestamp: required(2, time),
  usage: required(4, map(quantity)),
  window: required(3, duration),
});
export type NodeMetrics = Infer<typeof NodeMetrics>;

const sharedKindOptions = {
  group: "metrics.k8s.io",
  version: "v1beta1",
  // The singular name is empty, as in metrics-server, because the names "pod" and "node" belong to the core group.
  singular: "",
  // These kinds are served only while no APIService delegates this API to an extension server such as metrics-server.
  isFallback: true,
  verbs: ["get", "list"],
} as const;

type Usage = Readonly<Record<string, string>>;

/** Sums one resource over the containers' usages. */
function sumOf(usages: readonly Usage[], resource: string): string {
  const quantities = usages.map((usage) => tryParseQuantity(usage[resource] ?? "") ?? zeroQuantity);
  return formatQuantity(quantities.reduce(addQuantities, zeroQuantity));
}

interface MetricsSample {
  readonly window: string;
}

function columnsOf<T extends MetricsSample>(usagesOf: (object: T) => readonly Usage[]) {
  const column = (name: string, format: string, description: string, cell: (object: T) => string) => ({
    name,
    type: "string" as const,
    format,
    description,
    cell,
  });
  return [
    column("cpu", "quantity", "CPU time used per second.", (object) => sumOf(usagesOf(object), "cpu")),
    column("memory", "quantity", "Memory in use.", (object) => sumOf(usagesOf(object), "memory")),
    column("Window", "duration", "The interval over which CPU usage was measured.", ({ window }) => window),
  ];
}

export const podMetricsKind = defineKind<typeof PodMetrics>({
  ...sharedKindOptions,
  kind: "PodMetrics",
  plural: "pods",
  namespaced: true,
  schema: PodMetrics,
  columns: [nameColumn, ...columnsOf<Observed<PodMetrics>>(({ containers }) => containers.map(({ usage }) => usage))],
});

export const nodeMetricsKind = defineKind<typeof NodeMetrics>({
  ...sharedKindOptions,
  kind: "NodeMetrics",
  plural: "nodes",
  namespaced: false,
  schema: NodeMetrics,
  columns: [nameColumn, ...columnsOf<Observed<NodeMetrics>>(({ usage }) => [usage])],
});
