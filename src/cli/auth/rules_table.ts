import type { SubjectRulesReviewStatus } from "../../kinds/authorization/self_subject_rules_review.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import { alignTabs, kubectlTableTabStops } from "../output/tab_writer.ts";

interface PermissionRow {
  readonly verbs: string[];
  /** For example "pods" or "deployments/scale". Empty for a non-resource URL. */
  readonly resource: string;
  readonly group: string;
  readonly names: readonly string[];
  readonly urls: readonly string[];
}

/** The allowed actions, as `auth can-i --list` shows them. */
export function rulesTable(rules: SubjectRulesReviewStatus, withHeaders: boolean): string {
  const rows = ruleRows(rules);
  return alignTabs([...(withHeaders ? [ruleHeaders] : []), ...rows].join("\n"), kubectlTableTabStops);
}

export const ruleHeaders = ["Resources", "Non-Resource URLs", "Resource Names", "Verbs"].join("\t");

/** Returns one tab-separated row per resource, resource name and non-resource URL. */
export function ruleRows({
  resourceRules,
  nonResourceRules,
}: Pick<DeepReadonly<SubjectRulesReviewStatus>, "resourceRules" | "nonResourceRules">): string[] {
  const byResource = new Map<string, PermissionRow>();
  for (const { apiGroups = [], resources = [], resourceNames = [], verbs } of resourceRules)
    for (const group of apiGroups)
      for (const resource of resources)
        for (const names of resourceNames.length === 0 ? [[]] : resourceNames.map((name) => [name])) {
          const key = JSON.stringify([group, resource, names]);
          const row = byResource.get(key) ?? { verbs: [], resource, group, names, urls: [] };
          byResource.set(key, row);
          row.verbs.push(...verbs.filter((verb) => !row.verbs.includes(verb)));
        }
  const urlRows = nonResourceRules.flatMap(({ nonResourceURLs = [], verbs }) =>
    nonResourceURLs.map(
      (url): PermissionRow => ({ verbs: [...verbs], resource: "", group: "", names: [], urls: [url] }),
    ),
  );
  const sortKey = ({ verbs, group, resource, names, urls }: PermissionRow) =>
    [verbs.join(" "), group, resource, names.join(" "), urls.join(" ")].map((part) => `[${part}]`).join(",");
  return [...byResource.values(), ...urlRows]
    .map((access) => ({ access, key: sortKey(access) }))
    .sort((a, b) => (a.key < b.key ? -1 : a.key > b.key ? 1 : 0))
    .map(({ access: { resource, group, names, urls, verbs } }) =>
      [
        // The group goes before the subresource, as in "deployments.apps/scale".
        group === "" ? resource : resource.replace(/^[^/]*/, `$&.${group}`),
        ...[urls, names, verbs].map((list) => `[${list.join(" ")}]`),
      ].join("\t"),
    );
}
