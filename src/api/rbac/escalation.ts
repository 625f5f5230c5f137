import { notFound } from "../../kinds/meta/status_error.ts";
import type { ClusterRole } from "../../kinds/rbac/cluster_role.ts";
import { missingGrants, type Rule, rulesOfGrants, TooManyGrants } from "../../kinds/rbac/grants.ts";
import type { PolicyRule } from "../../kinds/rbac/policy_rule.ts";
import { type RoleRef, rbacGroup } from "../../kinds/rbac/subject.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import type { AdmissionPlugin, AdmissionRequest } from "../admission/admission.ts";
import { type Authorizer, forbiddenObjectError } from "../authorization.ts";
import { equalJson } from "../registry/object.ts";
import type { RoleIndex } from "./role_index.ts";
import { formatGoList, ruleText } from "./rules.ts";

const clusterAdminRules: readonly Rule[] = [
  { verbs: ["*"], apiGroups: ["*"], resources: ["*"] },
  { verbs: ["*"], nonResourceURLs: ["*"] },
];

/** A type-checked RBAC object. Its kind determines which fields are present. */
interface RbacObject {
  readonly rules?: DeepReadonly<PolicyRule[]>;
  readonly roleRef?: DeepReadonly<RoleRef>;
  readonly aggregationRule?: DeepReadonly<ClusterRole["aggregationRule"]>;
}

/**
 * Prevents privilege escalation. To write a role, a user must already have all of its permissions, or have the verb
 * `escalate` on the role. To write a binding, a user must have all permissions of the referenced role, or have the verb
 * `bind` on that role.
 */
export class RoleEscalation implements AdmissionPlugin {
  readonly name = "RoleEscalation";
  readonly #authorizer: Authorizer;
  readonly #index: RoleIndex;

  constructor(authorizer: Authorizer, index: RoleIndex) {
    this.#authorizer = authorizer;
    this.#index = index;
  }

  validate(request: AdmissionRequest): void {
    const { kind, operation, object, old } = request;
    if (kind.group !== rbacGroup || operation === "DELETE" || object === undefined) return;
    // Allow an update that changes only owner references or finalizers, as the garbage collector's updates do. Such an
    // update grants no permissions.
    if (old !== undefined && equalJson(withoutGcFields(object), withoutGcFields(old))) return;
    // Safe cast: the object is a role or a binding, and was already checked against its schema.
    const { rules = [], roleRef, aggregationRule } = object as RbacObject;
    if (roleRef !== undefined) this.#checkBinding(request, roleRef);
    else
      this.#checkRole(
        request,
        rules,
        (aggregationRule ?? (old as RbacObject | undefined)?.aggregationRule) !== undefined,
      );
  }

  #checkRole(request: AdmissionRequest, rules: readonly Rule[], hasAggregationRule: boolean): void {
    const { kind, identity, namespace, name } = request;
    const resource = { group: kind.group, resource: kind.plural };
    if (this.#authorizer.decide({ identity, verb: "escalate", ...resource, namespace, name }).allowed) return;
    this.#requireRulesHeld(request, rules);
    // Require cluster-admin for an aggregationRule, because it can collect the rules of any role.
    if (hasAggregationRule && missingGrants(this.#rulesHeldByUser(request), clusterAdminRules).length > 0)
      throw forbiddenObjectError(resource, name, "must have cluster-admin privileges to use the aggregationRule");
  }

  #checkBinding(request: AdmissionRequest, roleRef: DeepReadonly<RoleRef>): void {
    const { identity, namespace } = request;
    const plural = roleRef.kind === "Role" ? "roles" : "clusterroles";
    const role = { group: roleRef.apiGroup, resource: plural, namespace, name: roleRef.name };
    if (this.#authorizer.decide({ identity, verb: "bind", ...role }).allowed) return;
    const rules = this.#index.rulesOfRole(roleRef, namespace ?? "");
    if (rules === undefined) throw notFound({ group: rbacGroup, plural }, roleRef.name);
    this.#requireRulesHeld(request, rules);
  }

  #rulesHeldByUser({ identity, namespace = "" }: AdmissionRequest): readonly Rule[] {
    return this.#authorizer.rulesOf(identity, namespace).rules;
  }

  #requireRulesHeld(request: AdmissionRequest, rules: readonly Rule[]): void {
    const { kind, name, identity } = request;
    const forbidden = (why: string) => forbiddenObjectError({ group: kind.group, resource: kind.plural }, name, why);
    let missing: readonly Rule[];
    try {
      missing = rulesOfGrants(missingGrants(this.#rulesHeldByUser(request), rules));
    } catch (error) {
      if (error instanceof TooManyGrants) throw forbidden(`its rules cannot be compared with yours: ${error.message}`);
      throw error;
    }
    if (missing.length === 0) return;
    const texts = [...new Set(missing.map(ruleText))].sort();
    throw forbidden(
      `user ${JSON.stringify(identity.name)} (groups=${formatGoList(identity.groups)}) is attempting to grant RBAC permissions not currently held:\n${texts.join("\n")}`,
    );
  }
}

function withoutGcFields(object: { readonly metadata: object }): object {
  const ignoredFields = { ownerReferences: undefined, finalizers: undefined, managedFields: undefined };
  return { ...object, metadata: { ...object.metadata, ...ignoredFields } };
}
