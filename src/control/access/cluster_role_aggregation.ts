import { runController } from "../../client/controller.ts";
import { WorkQueue } from "../../client/workqueue.ts";
import { mutableCopy, type Observed } from "../../kinds/kind.ts";
import { matchesSelector } from "../../kinds/meta/label_selector.ts";
import { type ClusterRole, clusterRoleKind } from "../../kinds/rbac/cluster_role.ts";
import type { PolicyRule } from "../../kinds/rbac/policy_rule.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import type { ControlContext } from "../context.ts";
import { jsonEqual } from "../json_equal.ts";

/** Fills each ClusterRole that has an aggregationRule with the rules of the ClusterRoles that it selects. */
export function runClusterRoleAggregation(context: ControlContext, signal: AbortSignal): Promise<void> {
  const { client, informers, clock } = context;
  const roles = informers.of(clusterRoleKind);
  const queue = new WorkQueue(clock);
  // Any role may be aggregated into any other, so every change enqueues all aggregated roles.
  const enqueueAggregatedRoles = () => {
    for (const { metadata, aggregationRule } of roles.list()) if (aggregationRule) queue.add(metadata.name);
  };
  roles.on({ add: enqueueAggregatedRoles, update: enqueueAggregatedRoles, delete: enqueueAggregatedRoles });

  const reconcile = async (name: string) => {
    const role = roles.get(undefined, name);
    if (role?.aggregationRule === undefined) return;
    const rules = aggregatedRules(role, roles.list());
    if (jsonEqual(rules, role.rules ?? [])) return;
    await client.update(clusterRoleKind, { ...mutableCopy(role), rules: mutableCopy(rules) });
  };
  return runController(
    { ...context, name: "clusterrole-aggregation-controller", queue, synced: [roles.synced], reconcile },
    signal,
  );
}

/** The selected roles' rules without duplicates, ordered by selector and then by role name. */
function aggregatedRules(
  { metadata, aggregationRule }: Observed<ClusterRole>,
  roles: readonly Observed<ClusterRole>[],
): DeepReadonly<PolicyRule>[] {
  const rules: DeepReadonly<PolicyRule>[] = [];
  const sorted = [...roles].sort((a, b) => (a.metadata.name < b.metadata.name ? -1 : 1));
  for (const selector of aggregationRule?.clusterRoleSelectors ?? [])
    for (const role of sorted)
      if (role.metadata.name !== metadata.name && matchesSelector(selector, role.metadata.labels))
        for (const rule of role.rules ?? []) if (!rules.some((existing) => jsonEqual(existing, rule))) rules.push(rule);
  return rules;
}
