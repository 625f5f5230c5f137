import type { KubeObject } from "../../kinds/kind.ts";
import { checkMessage } from "../../kinds/machinery/check.ts";
import { isAlreadyExists, isConflict, isNotFound } from "../../kinds/meta/status_error.ts";
import { ClusterRole } from "../../kinds/rbac/cluster_role.ts";
import { ClusterRoleBinding } from "../../kinds/rbac/cluster_role_binding.ts";
import { missingGrants, rulesOfGrants } from "../../kinds/rbac/grants.ts";
import type { PolicyRule } from "../../kinds/rbac/policy_rule.ts";
import { type RoleRef, rbacGroup, type Subject } from "../../kinds/rbac/subject.ts";
import { isRecord } from "../../lib/record.ts";
import type { ApiCore, CoreRequest, Identity } from "../core.ts";
import { copyJson, equalJson } from "../registry/object.ts";
import { defaultClusterRoleBindings, defaultClusterRoles, defaultRoleBindings, defaultRoles } from "./default_roles.ts";

const identity: Identity = { name: "system:apiserver", groups: ["system:masters"] };
const autoupdate = "rbac.authorization.kubernetes.io/autoupdate";

interface RbacObject extends KubeObject {
  rules?: PolicyRule[] | undefined;
  aggregationRule?: ClusterRole["aggregationRule"];
  roleRef?: RoleRef | undefined;
  subjects?: Subject[] | undefined;
}

/**
 * Reconciles the default roles and bindings at startup, as Kubernetes does. Missing rules and subjects are added, and
 * additions by users are kept. An object is skipped if its annotation rbac.authorization.kubernetes.io/autoupdate is
 * "false". Several servers can run this concurrently.
 */
export async function ensureDefaultRoles(api: ApiCore): Promise<void> {
  await Promise.all([
    ensureAll(api, "clusterroles", defaultClusterRoles()),
    ensureAll(api, "roles", defaultRoles()),
    ensureAll(api, "clusterrolebindings", defaultClusterRoleBindings()),
    ensureAll(api, "rolebindings", defaultRoleBindings()),
  ]);
}

async function ensureAll(api: ApiCore, plural: string, wanted: readonly RbacObject[]): Promise<void> {
  const resource = { group: rbacGroup, version: "v1", plural };
  const { object: list } = await api.call({ identity, verb: "list", resource, query: {} });
  const present = new Map<string, RbacObject>();
  for (const item of isRecord(list) && Array.isArray(list.items) ? list.items : []) {
    const object = parseRbacObject(item);
    present.set(keyOf(object), object);
  }
  // Write concurrently, so that the store can batch the writes.
  await Promise.all(wanted.map((object) => ensure(api, resource, object, present.get(keyOf(object)))));
}

const keyOf = ({ metadata }: KubeObject) => `${metadata?.namespace ?? ""}/${metadata?.name}`;

/** Parses a listed role or binding. The result shares data with the stored object and must not be modified. */
function parseRbacObject(item: unknown): RbacObject {
  const schema = isRecord(item) && item.roleRef !== undefined ? ClusterRoleBinding : ClusterRole;
  return checkMessage(schema, item).object;
}

async function ensure(
  api: ApiCore,
  resource: CoreRequest["resource"],
  wanted: RbacObject,
  present: RbacObject | undefined,
): Promise<void> {
  const { namespace, name } = wanted.metadata ?? {};
  const call = (verb: "create" | "update" | "delete", body?: unknown) =>
    api.call({ identity, verb, resource, namespace, query: {}, ...(verb === "create" ? {} : { name }), body });
  try {
    if (present === undefined) await call("create", wanted);
    else if (present.metadata?.annotations?.[autoupdate] === "false") return;
    else if (wanted.roleRef !== undefined && !equalJson(wanted.roleRef, present.roleRef)) {
      // Delete and re-create the binding, because its roleRef cannot be changed.
      await call("delete");
      await call("create", { ...wanted, subjects: union(present.subjects, wanted.subjects) });
    } else {
      const merged = withMissing(present, wanted);
      if (!equalJson(merged, present)) await call("update", copyJson(merged));
    }
  } catch (error) {
    // Ignore these errors, which mean that another server is reconciling the same object.
    if (!isAlreadyExists(error) && !isConflict(error) && !isNotFound(error)) throw error;
  }
}

/** Adds the missing parts of `wanted` to `present`. Existing labels and annotations take precedence. */
export function withMissing(present: RbacObject, wanted: RbacObject): RbacObject {
  const merged: RbacObject = {
    ...present,
    metadata: {
      ...present.metadata,
      labels: { ...wanted.metadata?.labels, ...present.metadata?.labels },
      annotations: { ...wanted.metadata?.annotations, ...present.metadata?.annotations },
    },
  };
  if (wanted.roleRef !== undefined) {
    const subjects = union(present.subjects, wanted.subjects);
    if (subjects.length > 0) merged.subjects = subjects;
    return merged;
  }
  if (wanted.aggregationRule !== undefined) {
    // The aggregation controller sets the rules.
    const selectors = wanted.aggregationRule.clusterRoleSelectors;
    merged.aggregationRule = {
      clusterRoleSelectors: union(present.aggregationRule?.clusterRoleSelectors, selectors),
    };
    return merged;
  }
  // Skip the rule comparison in the common case that the rules are unchanged.
  if (equalJson(present.rules, wanted.rules)) return merged;
  const missing = rulesOfGrants(missingGrants(present.rules ?? [], wanted.rules ?? []));
  if (missing.length > 0) merged.rules = [...(present.rules ?? []), ...copyJson(missing as PolicyRule[])];
  return merged;
}

function union<T>(present: readonly T[] = [], wanted: readonly T[] = []): T[] {
  return [...present, ...wanted.filter((item) => !present.some((own) => equalJson(own, item)))];
}
