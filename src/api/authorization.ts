import { StatusError } from "../kinds/meta/status_error.ts";
import type { PolicyRule } from "../kinds/rbac/policy_rule.ts";
import type { DeepReadonly } from "../kinds/schema.ts";
import type { Identity } from "./core.ts";

/** The authorization attributes of a resource request. */
export interface ResourceAttributes {
  readonly identity: Identity;
  /** A request verb such as get, list or patch, or a special verb such as bind, escalate, impersonate or approve. */
  readonly verb: string;
  readonly group: string;
  /** The plural name, such as "pods". */
  readonly resource: string;
  readonly subresource?: string | undefined;
  /** Absent for all namespaces and for cluster-scoped resources. */
  readonly namespace?: string | undefined;
  /** The object's name. For a list or a watch, it comes from a metadata.name field selector. */
  readonly name?: string | undefined;
  /** The raw field selector of a list or a watch. */
  readonly fieldSelector?: string | undefined;
}

/** The authorization attributes of a non-resource request, such as "/metrics". */
export interface PathAttributes {
  readonly identity: Identity;
  /** The method in lower case. */
  readonly verb: string;
  readonly path: string;
}

export type Attributes = ResourceAttributes | PathAttributes;

export interface Decision {
  readonly allowed: boolean;
  /** If not empty, it is appended to Kubernetes' Forbidden message. */
  readonly reason?: string;
}

/**
 * Authorizes requests. Decisions are made synchronously from in-memory data, because they are needed for every request
 * and inside CEL expressions.
 */
export interface Authorizer {
  decide(attributes: Attributes): Decision;
  /**
   * Returns the permissions of `identity` in `namespace` as RBAC rules. A permission is omitted if it cannot be written
   * as a rule.
   */
  rulesOf(identity: Identity, namespace: string): EffectiveRules;
  /**
   * Set only while the roles are loading, and resolves once they are loaded. Until then, the authorizer may wrongly
   * deny requests.
   */
  readonly loading?: Promise<void> | undefined;
}

export interface EffectiveRules {
  readonly rules: readonly DeepReadonly<PolicyRule>[];
  /** The reasons why `rules` may be incomplete. */
  readonly problems: readonly string[];
}

const mastersGroup = "system:masters";

export function isInSystemMasters({ groups }: Identity): boolean {
  return groups.includes(mastersGroup);
}

/** Whether the user may invite people, as the owner and the role `admin` may. */
export const isAdministrator = (authorizer: Authorizer, identity: Identity): boolean =>
  authorizer.decide({ identity, verb: "create", group: "wherry", resource: "accounts" }).allowed;

const allowed: Decision = { allowed: true };
const denied: Decision = { allowed: false };
const noRules: EffectiveRules = { rules: [], problems: [] };

/** Allows everything for system:masters regardless of roles, so that the cluster administrator cannot be locked out. */
export const mastersAuthorizer: Authorizer = {
  decide: ({ identity }) => (isInSystemMasters(identity) ? allowed : denied),
  // Report no rules. The group system:masters is also bound to the cluster-admin role, so the RBAC authorizer already
  // lists its permissions.
  rulesOf: () => noRules,
};

/** Allows a request if any authorizer allows it. `loaded` resolves when all of them have loaded their data. */
export function anyOf(authorizers: readonly Authorizer[], loaded?: Promise<void>): Authorizer {
  let loading = loaded;
  loaded?.then(() => {
    loading = undefined;
  });
  return {
    decide(attributes) {
      const reasons: string[] = [];
      for (const authorizer of authorizers) {
        const decision = authorizer.decide(attributes);
        if (decision.allowed) return decision;
        if (decision.reason) reasons.push(decision.reason);
      }
      return reasons.length === 0 ? denied : { allowed: false, reason: reasons.join(", ") };
    },
    rulesOf(identity, namespace) {
      const results = authorizers.map((authorizer) => authorizer.rulesOf(identity, namespace));
      return { rules: results.flatMap(({ rules }) => rules), problems: results.flatMap(({ problems }) => problems) };
    },
    get loading() {
      return loading;
    },
  };
}

/** Throws StatusError 403 unless `authorizer` allows the request. */
export function authorize(authorizer: Authorizer, attributes: Attributes): void {
  const decision = authorizer.decide(attributes);
  if (!decision.allowed) throw forbidden(attributes, decision.reason ?? "");
}

/** A 403 with Kubernetes' message: `pods "web" is forbidden: User "x" cannot get resource "pods" in API group ...`. */
export function forbidden(attributes: Attributes, reason: string): StatusError {
  const text = forbiddenMessage(attributes);
  const message = reason === "" ? text : `${text}: ${reason}`;
  if ("path" in attributes) return new StatusError(403, "Forbidden", `forbidden: ${message}`, {});
  return forbiddenObjectError(attributes, attributes.name ?? "", message);
}

/** Formats a denial: `User "x" cannot get resource "pods" in API group "" in the namespace "y"`. */
export function forbiddenMessage(attributes: Attributes): string {
  const user = `User ${JSON.stringify(attributes.identity.name)}`;
  if ("path" in attributes) return `${user} cannot ${attributes.verb} path ${JSON.stringify(attributes.path)}`;
  const { verb, group, resource, subresource, namespace } = attributes;
  const fullResource = subresource === undefined || subresource === "" ? resource : `${resource}/${subresource}`;
  const scope =
    namespace === undefined || namespace === ""
      ? "at the cluster scope"
      : `in the namespace ${JSON.stringify(namespace)}`;
  return `${user} cannot ${verb} resource "${fullResource}" in API group "${group}" ${scope}`;
}

/** Builds a 403 with a message such as `clusterroles.rbac.authorization.k8s.io "x" is forbidden: REASON`. */
export function forbiddenObjectError(
  { group, resource }: { readonly group: string; readonly resource: string },
  name: string,
  why: string,
): StatusError {
  const qualified = group === "" ? resource : `${resource}.${group}`;
  const subject = name === "" ? qualified : `${qualified} ${JSON.stringify(name)}`;
  const details = { ...(name === "" ? {} : { name }), group, kind: resource };
  return new StatusError(403, "Forbidden", `${subject} is forbidden: ${why}`, details);
}

/**
 * Reading a Namespace counts as a request in that namespace, so a RoleBinding there can allow it. Kubernetes does the
 * same for writes. Wherry does not, because a Namespace records which hosts it owns.
 */
export function withOwnNamespace(attributes: ResourceAttributes): ResourceAttributes {
  const { verb, group, resource, name } = attributes;
  return resource === "namespaces" && group === "" && verb === "get" ? { ...attributes, namespace: name } : attributes;
}
