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

const apiServerIdentity: Identity = { name: "system:apiserver", groups: ["system:masters"] };
const autoupdateAnnotation = "rbac.authorization.kubernetes.io/autoupdate";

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

async function ensureAll(api: ApiCore, plural: string, desired: readonly RbacObject[]): Promise<void> {
  const resource = { group: rbacGroup, version: "v1", plural };
  const { object: list } = await api.call({ identity: apiServerIdentity, verb: "list", resource, query: {} });
  const existing = new Map<string, RbacObject>();
  for (const item of isRecord(list) && Array.isArray(list.items) ? list.items : []) {
    const object = parseRbacObject(item);
    existing.set(keyOf(object), object);
  }
  // Write concurrently, so that the store can batch the writes.
  await Promise.all(desired.map((object) => ensure(api, resource, object, existing.get(keyOf(object)))));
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
  desired: RbacObject,
  existing: RbacObject | undefined,
): Promise<void> {
  const { namespace, name } = desired.metadata ?? {};
  const call = (verb: "create" | "update" | "delete", body?: unknown) =>
    api.call({
      identity: apiServerIdentity,
      verb,
      resource,
      namespace,
      query: {},
      ...(verb === "create" ? {} : { name }),
      body,
    });
  try {
    if (existing === undefined) await call("create", desired);
    else if (existing.metadata?.annotations?.[autoupdateAnnotation] === "false") return;
    else if (desired.roleRef !== undefined && !equalJson(desired.roleRef, existing.roleRef)) {
      // Delete and re-create the binding, because its roleRef cannot be changed.
      await call("delete");
      await call("create", { ...desired, subjects: union(existing.subjects, desired.subjects) });
    } else {
      const merged = mergeMissingParts(existing, desired);
      if (!equalJson(merged, existing)) await call("update", copyJson(merged));
    }
  } catch (error) {
    // Ignore these errors, which mean that another server is reconciling the same object.
    if (!isAlreadyExists(error) && !isConflict(error) && !isNotFound(error)) throw error;
  }
}

/** Adds the missing parts of `desired` to `existing`. Existing labels and annotations take precedence. */
function mergeMissingParts(existing: RbacObject, desired: RbacObject): RbacObject {
  const merged: RbacObject = {
    ...existing,
    metadata: {
      ...existing.metadata,
      labels: { ...desired.metadata?.labels, ...existing.metadata?.labels },
      annotations: { ...desired.metadata?.annotations, ...existing.metadata?.annotations },
    },
  };
  if (desired.roleRef !== undefined) {
    const subjects = union(existing.subjects, desired.subjects);
    if (subjects.length > 0) merged.subjects = subjects;
    return merged;
  }
  if (desired.aggregationRule !== undefined) {
    // Merge only the selectors, because the aggregation controller sets this role's rules.
    const selectors = desired.aggregationRule.clusterRoleSelectors;
    merged.aggregationRule = {
      clusterRoleSelectors: union(existing.aggregationRule?.clusterRoleSelectors, selectors),
    };
    return merged;
  }
  // Fast path: if the rules are identical, no permission can be missing.
  if (equalJson(existing.rules, desired.rules)) return merged;
  const missing = rulesOfGrants(missingGrants(existing.rules ?? [], desired.rules ?? []));
  if (missing.length > 0) merged.rules = [...(existing.rules ?? []), ...copyJson(missing as PolicyRule[])];
  return merged;
}

function union<T>(existing: readonly T[] = [], desired: readonly T[] = []): T[] {
  return [...existing, ...desired.filter((item) => !existing.some((own) => equalJson(own, item)))];
}
