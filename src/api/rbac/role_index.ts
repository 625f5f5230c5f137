import type { ClusterRole } from "../../kinds/rbac/cluster_role.ts";
import type { ClusterRoleBinding } from "../../kinds/rbac/cluster_role_binding.ts";
import type { Rule } from "../../kinds/rbac/grants.ts";
import type { Role } from "../../kinds/rbac/role.ts";
import type { RoleBinding } from "../../kinds/rbac/role_binding.ts";
import { type RoleRef, rbacGroup, type Subject } from "../../kinds/rbac/subject.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import type { Attributes, Authorizer, Decision, EffectiveRules } from "../authorization.ts";
import type { Identity } from "../core.ts";
import { ruleAllows } from "./rules.ts";

/** One subject of a binding, with its role. */
interface Grant {
  readonly roleRef: DeepReadonly<RoleRef>;
  /** Empty for a ClusterRoleBinding. */
  readonly namespace: string;
  readonly binding: string;
  readonly subject: DeepReadonly<Subject>;
}

/** Keyed by subject name, then by namespace ("" for cluster-wide grants). */
type GrantIndex = Map<string, Map<string, Grant[]>>;

const noRules: readonly Rule[] = [];

/**
 * The RBAC authorizer. Bindings are indexed by subject and namespace, so a request examines only the grants of its own
 * user and groups.
 */
export class RoleIndex implements Authorizer {
  /** Keyed by "NAMESPACE/NAME", or by "/NAME" for a ClusterRole. */
  readonly #rulesByRole = new Map<string, readonly Rule[]>();
  /** The grants of each binding, keyed by "NAMESPACE/NAME". `removeBinding` uses this to find the grants to remove. */
  readonly #grantsByBinding = new Map<string, readonly Grant[]>();
  /** Includes ServiceAccounts, under their usernames. */
  readonly #grantsByUser: GrantIndex = new Map();
  readonly #grantsByGroup: GrantIndex = new Map();

  setRole({ metadata, rules }: DeepReadonly<Role | ClusterRole>): void {
    this.#rulesByRole.set(`${metadata?.namespace ?? ""}/${metadata?.name}`, rules ?? noRules);
  }

  /** Removes a role. `namespace` is empty for a ClusterRole. */
  removeRole(namespace: string, name: string): void {
    this.#rulesByRole.delete(`${namespace}/${name}`);
  }

  setBinding({ metadata, roleRef, subjects = [] }: DeepReadonly<RoleBinding | ClusterRoleBinding>): void {
    const { namespace = "", name = "" } = metadata ?? {};
    this.removeBinding(namespace, name);
    const grants = subjects.map((subject) => ({ roleRef, namespace, binding: name, subject }));
    this.#grantsByBinding.set(`${namespace}/${name}`, grants);
    for (const grant of grants) {
      const [index, key] = this.#indexAndKeyOf(grant);
      const byNamespace = index.get(key) ?? new Map<string, Grant[]>();
      index.set(key, byNamespace);
      const existingGrants = byNamespace.get(namespace);
      if (existingGrants) existingGrants.push(grant);
      else byNamespace.set(namespace, [grant]);
    }
  }

  /** Removes a binding and its grants. `namespace` is empty for a ClusterRoleBinding. */
  removeBinding(namespace: string, name: string): void {
    const key = `${namespace}/${name}`;
    const bindingGrants = new Set(this.#grantsByBinding.get(key));
    for (const index of [this.#grantsByUser, this.#grantsByGroup]) {
      // Deduplicate first, because a binding may list the same subject thousands of times.
      const subjects = new Set<string>();
      for (const grant of bindingGrants) {
        const [grantIndex, subject] = this.#indexAndKeyOf(grant);
        if (grantIndex === index) subjects.add(subject);
      }
      for (const subject of subjects) {
        const byNamespace = index.get(subject);
        const remainingGrants = byNamespace?.get(namespace)?.filter((grant) => !bindingGrants.has(grant)) ?? [];
        if (remainingGrants.length > 0) byNamespace?.set(namespace, remainingGrants);
        else byNamespace?.delete(namespace);
        if (byNamespace?.size === 0) index.delete(subject);
      }
    }
    this.#grantsByBinding.delete(key);
  }

  #indexAndKeyOf({ subject, namespace }: Grant): [GrantIndex, string] {
    const { kind, name } = subject;
    if (kind === "Group") return [this.#grantsByGroup, name];
    if (kind === "User") return [this.#grantsByUser, name];
    return [this.#grantsByUser, `system:serviceaccount:${subject.namespace || namespace}:${name}`];
  }

  decide(attributes: Attributes): Decision {
    const namespace = "path" in attributes ? "" : (attributes.namespace ?? "");
    for (const grant of this.#grantsOf(attributes.identity, namespace))
      for (const rule of this.rulesOfRole(grant.roleRef, grant.namespace) ?? noRules)
        if (ruleAllows(rule, attributes)) return new AllowedDecision(grant);
    return new DeniedDecision(() => this.rulesOf(attributes.identity, namespace).problems);
  }

  rulesOf(identity: Identity, namespace: string): EffectiveRules {
    const rules: Rule[] = [];
    const problems = new Set<string>();
    for (const { roleRef, namespace: roleNamespace } of this.#grantsOf(identity, namespace)) {
      const found = this.rulesOfRole(roleRef, roleNamespace);
      if (found) rules.push(...found);
      else problems.add(missingRoleMessage(roleRef));
    }
    return { rules, problems: [...problems] };
  }

  /** Returns the rules of the role that a binding in `namespace` refers to, or undefined if the role does not exist. */
  rulesOfRole({ kind, name }: DeepReadonly<RoleRef>, namespace: string): readonly Rule[] | undefined {
    return this.#rulesByRole.get(kind === "Role" ? `${namespace}/${name}` : `/${name}`);
  }

  *#grantsOf({ name, groups }: Identity, namespace: string): Generator<Grant> {
    yield* grantsIn(this.#grantsByUser.get(name), namespace);
    for (const group of groups) yield* grantsIn(this.#grantsByGroup.get(group), namespace);
  }
}

const noGrants: readonly Grant[] = [];

function grantsIn(byNamespace: Map<string, Grant[]> | undefined, namespace: string): readonly Grant[] {
  if (byNamespace === undefined) return noGrants;
  const clusterGrants = byNamespace.get("") ?? noGrants;
  const inNamespace = namespace === "" ? undefined : byNamespace.get(namespace);
  return inNamespace === undefined ? clusterGrants : [...clusterGrants, ...inNamespace];
}

function missingRoleMessage({ kind, name }: DeepReadonly<RoleRef>): string {
  return `${kind.toLowerCase()}.${rbacGroup} ${JSON.stringify(name)} not found`;
}

/** An "allowed" decision. Its reason text is built lazily, because it is rarely used. */
class AllowedDecision implements Decision {
  readonly allowed = true;
  readonly #grant: Grant;

  constructor(grant: Grant) {
    this.#grant = grant;
  }

  get reason(): string {
    const { binding, namespace, roleRef, subject } = this.#grant;
    const source = namespace === "" ? `ClusterRoleBinding "${binding}"` : `RoleBinding "${binding}/${namespace}"`;
    const namespaceSuffix = subject.kind === "ServiceAccount" ? `/${subject.namespace || namespace}` : "";
    return `RBAC: allowed by ${source} of ${roleRef.kind} "${roleRef.name}" to ${subject.kind} "${subject.name}${namespaceSuffix}"`;
  }
}

class DeniedDecision implements Decision {
  readonly allowed = false;
  readonly #problems: () => readonly string[];

  constructor(problems: () => readonly string[]) {
    this.#problems = problems;
  }

  get reason(): string {
    const problems = this.#problems();
    if (problems.length === 0) return "";
    return `RBAC: ${problems.length === 1 ? problems[0] : `[${problems.join(", ")}]`}`;
  }
}
