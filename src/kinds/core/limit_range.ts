import { defineKind } from "../kind.ts";
import { creationColumn, nameColumn } from "../machinery/columns.ts";
import { ObjectMeta } from "../meta/meta.ts";
import { type Infer, message, optional, string } from "../schema.ts";
import { type LimitRangeItem, LimitRangeSpec } from "./quota/limit_range_spec.ts";
import { validateLimits } from "./quota/limit_range_validation.ts";

export const LimitRange = message("io.k8s.api.core.v1.LimitRange", {
  apiVersion: optional([], string),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
  spec: optional(2, LimitRangeSpec),
});
export type LimitRange = Infer<typeof LimitRange>;

export const limitRangeKind = defineKind<typeof LimitRange>({
  group: "",
  version: "v1",
  kind: "LimitRange",
  plural: "limitranges",
  singular: "limitrange",
  shortNames: ["limits"],
  namespaced: true,
  schema: LimitRange,
  columns: [nameColumn, creationColumn],
  defaults({ spec }) {
    for (const item of spec?.limits ?? []) if (item.type === "Container") setContainerLimitDefaults(item);
  },
  validate: ({ spec }) => validateLimits(spec?.limits ?? [], "spec.limits"),
});

/**
 * Completes a LimitRange item of type Container. For each resource, `default` falls back to `max`. `defaultRequest`
 * falls back to `default`, and then to `min`.
 */
function setContainerLimitDefaults(item: LimitRangeItem): void {
  const limits = { ...item.max, ...item.default };
  const requests = { ...item.min, ...limits, ...item.defaultRequest };
  if (Object.keys(limits).length > 0) item.default = limits;
  if (Object.keys(requests).length > 0) item.defaultRequest = requests;
}
