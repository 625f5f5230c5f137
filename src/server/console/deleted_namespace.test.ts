import { expect, test } from "bun:test";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { simulationTimeoutMs } from "../../sim/limits.test_support.ts";
import { SimulatedNode } from "../../sim/node.ts";
import { simulate } from "../../sim/simulation.ts";
import { usageTimeSeriesPath } from "../../wherry_api/metrics/usage_report.ts";
import { DayCounts } from "./day_counts.ts";

test(
  "a re-created namespace does not show the usage of the deleted namespace's pods",
  () =>
    simulate(1, async (sim) => {
      const node = new SimulatedNode(sim);
      const complete = <T>(work: Promise<T>) => sim.clock.complete(work, 60_000);
      await complete(node.start());
      await complete(node.server.ready);
      const token = new TextDecoder().decode(await node.disk.readFile("/var/lib/wherry/pki/admin.token")).trim();
      const podsWithUsage = async () => {
        const path = `/api/v1/nodes/${node.name}/proxy${usageTimeSeriesPath}?namespace=team&minutes=10&steps=10`;
        const request = new Request(`https://n1:6443${path}`, { headers: { authorization: `Bearer ${token}` } });
        return (await complete((await complete(node.http.fetch(6443, request))).json())).pods;
      };
      const team = { metadata: { name: "team" } };
      await complete(node.client.create(namespaceKind, team));
      await sim.clock.advance(2000);
      const spec = { terminationGracePeriodSeconds: 1, containers: [{ name: "main", image: "nginx:1" }] };
      await complete(node.client.create(podKind, { metadata: { namespace: "team", name: "web" }, spec }));
      await sim.clock.advance(130_000);
      expect(await podsWithUsage()).toMatchObject([{ name: "web" }]);
      await complete(node.client.delete(namespaceKind, team.metadata));
      await sim.clock.advance(30_000);
      await complete(node.client.create(namespaceKind, team));
      expect(await podsWithUsage()).toEqual([]);
    }),
  simulationTimeoutMs,
);

test("forgetting a namespace keeps the counters of other namespaces with the same prefix", () => {
  const counts = new DayCounts();
  for (const minute of [0, 1]) counts.record(minute, new Map(["team/web", "teams/web"].map((key) => [key, minute])));
  counts.forget("team");
  expect([counts.sum("team/web"), counts.sum("teams/web")]).toEqual([0, 1]);
});
