import { type Infer, list, map, message, optional, quantity, required, string } from "../../schema.ts";

export const ScopedResourceSelectorRequirement = message("io.k8s.api.core.v1.ScopedResourceSelectorRequirement", {
  operator: required(2, string),
  scopeName: required(1, string),
  values: optional(3, list(string), { listType: "atomic" }),
});
export type ScopedResourceSelectorRequirement = Infer<typeof ScopedResourceSelectorRequirement>;

export const ScopeSelector = message(
  "io.k8s.api.core.v1.ScopeSelector",
  { matchExpressions: optional(1, list(ScopedResourceSelectorRequirement), { listType: "atomic" }) },
  { mapType: "atomic" },
);
export type ScopeSelector = Infer<typeof ScopeSelector>;

export const ResourceQuotaSpec = message("io.k8s.api.core.v1.ResourceQuotaSpec", {
  hard: optional(1, map(quantity)),
  scopeSelector: optional(3, ScopeSelector),
  scopes: optional(2, list(string), { listType: "atomic" }),
});
export type ResourceQuotaSpec = Infer<typeof ResourceQuotaSpec>;

export const ResourceQuotaStatus = message("io.k8s.api.core.v1.ResourceQuotaStatus", {
  hard: optional(1, map(quantity)),
  used: optional(2, map(quantity)),
});
export type ResourceQuotaStatus = Infer<typeof ResourceQuotaStatus>;
