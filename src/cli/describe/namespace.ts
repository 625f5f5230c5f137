import { readList, readObject } from "../../client/rest/object.ts";
import { limitRangeKind } from "../../kinds/core/limit_range.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { type ResourceQuota, resourceQuotaKind } from "../../kinds/core/resource_quota.ts";
import type { Observed } from "../../kinds/kind.ts";
import { limitHeaderLines, limitLines } from "./limit_range.ts";
import { annotationLines, keyValueLines } from "./lines.ts";
import { quotaUsageLines } from "./quota.ts";
import type { DescribeTarget } from "./target.ts";

export async function describeNamespace({ api, name }: DescribeTarget): Promise<string[]> {
  const { metadata, status } = await readObject(api, namespaceKind, undefined, name);
  const quotas = await readList(api, resourceQuotaKind, name);
  const limits = await readList(api, limitRangeKind, name);
  return [
    `Name:\t${metadata.name}`,
    ...keyValueLines("Labels", metadata.labels),
    ...annotationLines(metadata),
    `Status:\t${status.phase ?? ""}`,
    ...((status.conditions?.length ?? 0) > 0
      ? [
          "Conditions:",
          "  Type\tStatus\tReason\tMessage",
          "  ----\t------\t------\t-------",
          ...(status.conditions ?? []).map((c) => `  ${c.type}\t${c.status}\t${c.reason ?? ""}\t${c.message ?? ""}`),
        ]
      : []),
    "",
    ...(quotas.length === 0 ? ["No resource quota."] : ["Resource Quotas", ...quotas.flatMap(quotaLines)]),
    "",
    ...(limits.length === 0
      ? ["No LimitRange resource."]
      : ["Resource Limits", ...limitHeaderLines, ...limits.flatMap(limitLines)].map((line, at) =>
          at > 0 ? ` ${line}` : line,
        )),
  ];
}

function quotaLines(quota: Observed<ResourceQuota>): string[] {
  return [
    `  Name:\t${quota.metadata.name}`,
    "  Resource\tUsed\tHard",
    "  --------\t---\t---",
    ...quotaUsageLines(quota).map((line) => `  ${line}`),
  ];
}
