import { readObject } from "../../client/rest/object.ts";
import { type LimitRange, limitRangeKind } from "../../kinds/core/limit_range.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { DescribeTarget } from "./target.ts";

export async function describeLimitRange({ api, namespace, name }: DescribeTarget): Promise<string[]> {
  const range = await readObject(api, limitRangeKind, namespace, name);
  const { metadata } = range;
  return [`Name:\t${metadata.name}`, `Namespace:\t${metadata.namespace}`, ...limitHeaderLines, ...limitLines(range)];
}

const titles = "Type\tResource\tMin\tMax\tDefault Request\tDefault Limit\tMax Limit/Request Ratio";
export const limitHeaderLines = [titles, titles.replace(/[^\t]/g, "-")];

/** Returns one row per limit type and resource. */
export function limitLines({ spec }: Observed<LimitRange>): string[] {
  return (spec.limits ?? []).flatMap(({ type, ...item }) => {
    const columns = [item.min, item.max, item.defaultRequest, item.default, item.maxLimitRequestRatio];
    const resources = [...new Set(columns.flatMap((amounts) => Object.keys(amounts ?? {})))].sort();
    return resources.map((resource) =>
      [type, resource, ...columns.map((amounts) => amounts?.[resource] ?? "-")].join("\t"),
    );
  });
}
