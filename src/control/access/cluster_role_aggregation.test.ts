import { expect, test } from "bun:test";
import { clusterRoleKind } from "../../kinds/rbac/cluster_role.ts";
import { simulate } from "../../sim/simulation.ts";
import { testCluster } from "../cluster.test_support.ts";
import { runClusterRoleAggregation } from "./cluster_role_aggregation.ts";

const rule = (resource: string) => ({ verbs: ["get"], apiGroups: [""], resources: [resource] });
const aggregateToLabels = (role: string) => ({ [`aggregate-to-${role}`]: "true" });
const aggregationRuleFor = (role: string) => ({ clusterRoleSelectors: [{ matchLabels: aggregateToLabels(role) }] });

test("an aggregated role tracks the rules of directly and indirectly selected roles", () =>
  simulate(1, async (sim) => {
    const { client, clock, run } = testCluster(sim);
    const create = (name: string, body: object) => client.create(clusterRoleKind, { metadata: { name }, ...body });
    run(runClusterRoleAggregation);
    const resourcesOf = async (name: string) =>
      (await client.get(clusterRoleKind, { name })).rules?.flatMap(({ resources = [] }) => resources);

    await create("admin", { aggregationRule: aggregationRuleFor("admin") });
    await create("edit", {
      aggregationRule: aggregationRuleFor("edit"),
      metadata: { name: "edit", labels: aggregateToLabels("admin") },
    });
    await create("b", {
      rules: [rule("pods"), rule("boats")],
      metadata: { name: "b", labels: aggregateToLabels("edit") },
    });
    await create("a", { rules: [rule("pods")], metadata: { name: "a", labels: aggregateToLabels("edit") } });
    await clock.advance(1000);
    expect(await resourcesOf("edit")).toEqual(["pods", "boats"]);
    expect(await resourcesOf("admin")).toEqual(["pods", "boats"]);

    await client.delete(clusterRoleKind, { name: "b" });
    await clock.advance(1000);
    expect(await resourcesOf("admin")).toEqual(["pods"]);
  }));
