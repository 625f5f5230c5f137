import { readObject } from "../../client/rest/object.ts";
import { type ResourceQuota, resourceQuotaKind } from "../../kinds/core/resource_quota.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { DescribeTarget } from "./target.ts";

export async function describeQuota({ api, namespace, name }: DescribeTarget): Promise<string[]> {
  const quota = await readObject(api, resourceQuotaKind, namespace, name);
  const { metadata, spec } = quota;
  return [
    `Name:\t${metadata.name}`,
    `Namespace:\t${metadata.namespace}`,
    ...((spec.scopes?.length ?? 0) > 0 ? [`Scopes:\t${spec.scopes?.join(", ")}`] : []),
    "Resource\tUsed\tHard",
    "--------\t----\t----",
    ...quotaUsageLines(quota),
  ];
}

/** One line per resource, with its usage and its hard limit. */
export function quotaUsageLines({ status }: Observed<ResourceQuota>): string[] {
  const { hard = {}, used } = status;
  return Object.keys(hard)
    .sort()
    .map((resource) => `${resource}\t${used?.[resource] ?? ""}\t${hard[resource]}`);
}
