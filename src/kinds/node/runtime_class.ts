import { nodeLabelWarnings } from "../core/node_label_warnings.ts";
import { Toleration } from "../core/pod/node_selector.ts";
import { validateResources } from "../core/pod/resource_validation.ts";
import { validateTolerations } from "../core/pod/scheduling_validation.ts";
import { defineKind } from "../kind.ts";
import { ageColumn, nameColumn } from "../machinery/columns.ts";
import { checkDnsLabel, checkImmutable } from "../machinery/validation.ts";
import { ObjectMeta } from "../meta/meta.ts";
import { validateLabels } from "../meta/metadata_validation.ts";
import { type Infer, list, map, message, optional, quantity, required, string } from "../schema.ts";

export const Overhead = message("io.k8s.api.node.v1.Overhead", {
  podFixed: optional(1, map(quantity)),
});
export type Overhead = Infer<typeof Overhead>;

export const Scheduling = message("io.k8s.api.node.v1.Scheduling", {
  nodeSelector: optional(1, map(string), { mapType: "atomic" }),
  tolerations: optional(2, list(Toleration), { listType: "atomic" }),
});
export type Scheduling = Infer<typeof Scheduling>;

export const RuntimeClass = message("io.k8s.api.node.v1.RuntimeClass", {
  apiVersion: optional([], string),
  handler: required(2, string),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
  overhead: optional(3, Overhead),
  scheduling: optional(4, Scheduling),
});
export type RuntimeClass = Infer<typeof RuntimeClass>;

export const runtimeClassKind = defineKind<typeof RuntimeClass>({
  group: "node.k8s.io",
  version: "v1",
  kind: "RuntimeClass",
  plural: "runtimeclasses",
  singular: "runtimeclass",
  namespaced: false,
  schema: RuntimeClass,
  columns: [
    nameColumn,
    {
      name: "Handler",
      type: "string",
      description: "The name of the container runtime's handler.",
      cell: ({ handler }) => handler,
    },
    ageColumn,
  ],
  validate({ handler, overhead, scheduling }, { old }) {
    if (old !== undefined) return checkImmutable(handler, old.handler, "handler");
    return [
      ...checkDnsLabel(handler, "handler"),
      ...validateResources({ limits: overhead?.podFixed }, "overhead", undefined),
      ...validateLabels(scheduling?.nodeSelector, "scheduling.nodeSelector"),
      ...validateTolerations(scheduling?.tolerations ?? [], "scheduling.tolerations"),
    ];
  },
  warnings: ({ scheduling }) =>
    Object.keys(scheduling?.nodeSelector ?? {}).flatMap((key) => nodeLabelWarnings(key, "scheduling.nodeSelector")),
});
