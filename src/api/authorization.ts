import { StatusError } from "../kinds/meta/status_error.ts";
import type { PolicyRule } from "../kinds/rbac/policy_rule.ts";
import type { DeepReadonly } from "../kinds/schema.ts";
import type { Identity } from "./core.ts";

/** What somebody wants to do to a resource, in the words of RBAC. */
export interface ResourceAttributes {
  readonly identity: Identity;
  /** get, list, watch, create, update, patch, delete, deletecollection; also bind, escalate, impersonate, approve, sign ... */
  readonly verb: string;
  readonly group: string;
  /** The plural: "pods". */
  readonly resource: string;
  readonly subresource?: string | undefined;
  /** Absent: every namespace, or none. */
  readonly namespace?: string | undefined;
  /** Of a list or a watch: the one that its field selector asks for. */
  readonly name?: string | undefined;
  /** Of a list or a watch, as it was sent. */
  readonly fieldSelector?: string | undefined;
}

/** What somebody wants of a path that is no resource: "/metrics". */
export interface PathAttributes {
  readonly identity: Identity;
  /** The method in lower case. */
  readonly verb: string;
  readonly path: string;
}

export type Attributes = ResourceAttributes | PathAttributes;

export interface Decision {
  readonly allowed: boolean;
  /** Why; shown to the caller after Kubernetes' text when it is not empty. */
  readonly reason?: string;
}

/** Decides from memory, at once: it is asked for every request, and may be asked from rules that cannot wait. */
export interface Authorizer {
  decide(attributes: Attributes): Decision;
  /** All that `identity` may do in `namespace`, as far as rules can say it. */
  rulesOf(identity: Identity, namespace: string): EffectiveRules;
  /** Set until it knows what the store says; before that it allows too little. */
  readonly loading?: Promise<void> | undefined;
}

export interface EffectiveRules {
  readonly rules: readonly DeepReadonly<PolicyRule>[];
  /** What may be missing, and why. */
  readonly problems: readonly string[];
}

const masters = "system:masters";

export function isMaster({ groups }: Identity): boolean {
  return groups.includes(masters);
}

const allowed: Decision = { allowed: true };
const refused: Decision = { allowed: false };
const nothing: EffectiveRules = { rules: [], problems: [] };

/** The group system:masters may do everything, whatever the roles say: nobody can lock the cluster's owner out. */
export const mastersAuthorizer: Authorizer = {
  decide: ({ identity }) => (isMaster(identity) ? allowed : refused),
  // The role cluster-admin, which they are bound to, says it.
  rulesOf: () => nothing,
};

/** Allowed by one is allowed. `loaded`: when they know all that they decide by. */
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
      return reasons.length === 0 ? refused : { allowed: false, reason: reasons.join(", ") };
    },
    rulesOf(identity, namespace) {
      const held = authorizers.map((authorizer) => authorizer.rulesOf(identity, namespace));
      return { rules: held.flatMap(({ rules }) => rules), problems: held.flatMap(({ problems }) => problems) };
    },
    get loading() {
      return loading;
    },
  };
}

/** Throws StatusError 403 unless `authorizer` allows it. */
export function authorize(authorizer: Authorizer, attributes: Attributes): void {
  const decision = authorizer.decide(attributes);
  if (!decision.allowed) throw forbidden(attributes, decision.reason ?? "");
}

/** Kubernetes' words: `pods "web" is forbidden: User "x" cannot get resource "pods" in API group "" in the namespace "y"`. */
export function forbidden(attributes: Attributes, reason: string): StatusError {
  const text = forbiddenMessage(attributes);
  const explained = reason === "" ? text : `${text}: ${reason}`;
  if ("path" in attributes) return new StatusError(403, "Forbidden", `forbidden: ${explained}`, {});
  return forbiddenObject(attributes, attributes.name ?? "", explained);
}

/** `User "x" cannot get resource "pods" in API group "" in the namespace "y"`. */
export function forbiddenMessage(attributes: Attributes): string {
  const user = `User ${JSON.stringify(attributes.identity.name)}`;
  if ("path" in attributes) return `${user} cannot ${attributes.verb} path ${JSON.stringify(attributes.path)}`;
  const { verb, group, resource, subresource, namespace } = attributes;
  const what = subresource === undefined || subresource === "" ? resource : `${resource}/${subresource}`;
  const where =
    namespace === undefined || namespace === ""
      ? "at the cluster scope"
      : `in the namespace ${JSON.stringify(namespace)}`;
  return `${user} cannot ${verb} resource "${what}" in API group "${group}" ${where}`;
}

/** `clusterroles.rbac.authorization.k8s.io "x" is forbidden: WHY`. */
export function forbiddenObject(
  { group, resource }: { readonly group: string; readonly resource: string },
  name: string,
  why: string,
): StatusError {
  const qualified = group === "" ? resource : `${resource}.${group}`;
  const subject = name === "" ? qualified : `${qualified} ${JSON.stringify(name)}`;
  const details = { ...(name === "" ? {} : { name }), group, kind: resource };
  return new StatusError(403, "Forbidden", `${subject} is forbidden: ${why}`, details);
}
