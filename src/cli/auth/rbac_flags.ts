import type { PolicyRule } from "../../kinds/rbac/policy_rule.ts";
import type { Subject } from "../../kinds/rbac/subject.ts";
import type { Cli } from "../cli.ts";
import { UsageError } from "../errors.ts";
import { kindOf } from "../objects/resource_args.ts";

const rbacApiGroup = "rbac.authorization.k8s.io";
const resourceVerbs = new Set(
  "* get list watch create update patch delete deletecollection use bind escalate impersonate approve sign attest".split(
    " ",
  ),
);

export interface RuleFlags {
  readonly verb?: readonly string[] | undefined;
  readonly resource?: readonly string[] | undefined;
  readonly resourceName?: readonly string[] | undefined;
}

const splitCommas = (texts: readonly string[] = []) => [...new Set(texts.flatMap((text) => text.split(",")))];

/** Builds one rule per API group from resources such as "pods", "deploy" or "deployments.apps/scale". */
export async function resourceRules(cli: Cli, flags: RuleFlags): Promise<PolicyRule[]> {
  const [verbs, resources, resourceNames] = [flags.verb, flags.resource, flags.resourceName].map(splitCommas);
  if (!verbs?.length) throw new UsageError("at least one verb must be specified");
  if (!resources?.length) throw new UsageError("at least one resource must be specified");
  for (const verb of verbs)
    if (!resourceVerbs.has(verb)) await cli.warn(`Warning: '${verb}' is not a standard resource verb`);
  const groups = new Map<string, string[]>();
  for (const text of resources) {
    const [resourceType = "", ...subresource] = text.split("/");
    const kind = resourceType === "*" ? { group: "*", plural: "*" } : kindOf(cli.kinds, resourceType);
    groups.set(kind.group, [...(groups.get(kind.group) ?? []), [kind.plural, ...subresource].join("/")]);
  }
  return [...groups].map(([group, names]) => ({
    apiGroups: [group],
    ...(resourceNames?.length ? { resourceNames } : {}),
    resources: names,
    verbs,
  }));
}

export interface SubjectFlags {
  readonly user?: readonly string[] | undefined;
  readonly group?: readonly string[] | undefined;
  readonly serviceaccount?: readonly string[] | undefined;
}

/** Builds a binding's `subjects` field from the flags. Returns an empty object if there are no subjects. */
export function subjectsFromFlags({ user = [], group = [], serviceaccount = [] }: SubjectFlags): {
  subjects?: Subject[];
} {
  const subjects: Subject[] = [
    ...user.map((name) => ({ apiGroup: rbacApiGroup, kind: "User", name })),
    ...group.map((name) => ({ apiGroup: rbacApiGroup, kind: "Group", name })),
    ...serviceaccount.map((text) => {
      const [namespace = "", name = "", ...more] = text.split(":");
      if (namespace === "" || name === "" || more.length > 0)
        throw new UsageError(`serviceaccount must be <namespace>:<name>, not "${text}"`);
      return { kind: "ServiceAccount", name, namespace };
    }),
  ];
  return subjects.length === 0 ? {} : { subjects };
}

export function roleRef(kind: "Role" | "ClusterRole", name: string) {
  return { apiGroup: rbacApiGroup, kind, name };
}
