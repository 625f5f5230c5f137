import { defineKind, type Observed } from "../kind.ts";
import { nameColumn } from "../machinery/columns.ts";
import { ObjectMeta } from "../meta/meta.ts";
import { type Infer, list, message, optional, required, string } from "../schema.ts";

export const ComponentCondition = message("io.k8s.api.core.v1.ComponentCondition", {
  error: optional(4, string),
  message: optional(3, string),
  status: required(2, string),
  type: required(1, string),
});
export type ComponentCondition = Infer<typeof ComponentCondition>;

export const ComponentStatus = message("io.k8s.api.core.v1.ComponentStatus", {
  apiVersion: optional([], string),
  conditions: optional(2, list(ComponentCondition), {
    patchMergeKey: "type",
    patchStrategy: "merge",
    listType: "map",
    listMapKeys: ["type"],
  }),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
});
export type ComponentStatus = Infer<typeof ComponentStatus>;

const healthyCondition = ({ conditions = [] }: Observed<ComponentStatus>) =>
  conditions.find(({ type }) => type === "Healthy");

/**
 * Reports the health of the control plane components. Each request runs a new health check. The kind is deprecated, but
 * `kubectl get cs` still uses it.
 */
export const componentStatusKind = defineKind<typeof ComponentStatus>({
  group: "",
  version: "v1",
  kind: "ComponentStatus",
  plural: "componentstatuses",
  singular: "componentstatus",
  shortNames: ["cs"],
  namespaced: false,
  schema: ComponentStatus,
  deprecationWarning: "v1 ComponentStatus is deprecated in v1.19+",
  verbs: ["get", "list"],
  columns: [
    nameColumn,
    {
      name: "Status",
      type: "string",
      description: "Healthy, Unhealthy or Unknown.",
      cell(component) {
        const condition = healthyCondition(component);
        if (condition === undefined) return "Unknown";
        return condition.status === "True" ? "Healthy" : "Unhealthy";
      },
    },
    {
      name: "Message",
      type: "string",
      description: "The component's health message.",
      cell: (component) => healthyCondition(component)?.message ?? "",
    },
    {
      name: "Error",
      type: "string",
      description: "The component's error, if any.",
      cell: (component) => healthyCondition(component)?.error ?? "",
    },
  ],
});
