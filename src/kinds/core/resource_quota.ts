import { defineKind, type Observed } from "../kind.ts";
import { ageColumn, nameColumn } from "../machinery/columns.ts";
import { ObjectMeta } from "../meta/meta.ts";
import { type Infer, message, optional, string } from "../schema.ts";
import { ResourceQuotaSpec, ResourceQuotaStatus } from "./quota/resource_quota_spec.ts";
import { validateAmounts, validateQuotaSpec, validateScopesUpdate } from "./quota/resource_quota_validation.ts";

export const ResourceQuota = message("io.k8s.api.core.v1.ResourceQuota", {
  apiVersion: optional([], string),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
  spec: optional(2, ResourceQuotaSpec),
  status: optional(3, ResourceQuotaStatus),
});
export type ResourceQuota = Infer<typeof ResourceQuota>;

export const resourceQuotaKind = defineKind<typeof ResourceQuota>({
  group: "",
  version: "v1",
  kind: "ResourceQuota",
  plural: "resourcequotas",
  singular: "resourcequota",
  returnsDeletedObject: true,
  shortNames: ["quota"],
  namespaced: true,
  schema: ResourceQuota,
  status: true,
  columns: [
    nameColumn,
    {
      name: "Request",
      type: "string",
      description: "Used and hard amounts of resource requests and object counts.",
      cell: (quota) => usageText(quota, { showsLimits: false }),
    },
    {
      name: "Limit",
      type: "string",
      description: "Used and hard amounts of resource limits.",
      cell: (quota) => usageText(quota, { showsLimits: true }),
    },
    ageColumn,
  ],
  validate({ spec = {} }, { old }) {
    return [...validateQuotaSpec(spec, "spec"), ...(old === undefined ? [] : validateScopesUpdate(spec, old.spec))];
  },
  validateStatus({ status = {} }) {
    const { hard = {}, used = {} } = status;
    return [...validateAmounts(hard, "status.hard"), ...validateAmounts(used, "status.used")];
  },
});

/**
 * Formats quota usage, such as "pods: 1/10, requests.cpu: 100m/2". Lists the "limits.*" resources if `showsLimits` is
 * true, and all other resources otherwise.
 */
function usageText({ status }: Observed<ResourceQuota>, { showsLimits }: { showsLimits: boolean }): string {
  const { hard = {}, used = {} } = status;
  return Object.keys(hard)
    .filter((name) => name.startsWith("limits.") === showsLimits)
    .sort()
    .map((name) => `${name}: ${used[name] ?? "0"}/${hard[name]}`)
    .join(", ");
}
