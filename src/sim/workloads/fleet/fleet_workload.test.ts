import { expect, setDefaultTimeout, test } from "bun:test";
import { statefulSetKind } from "../../../kinds/apps/stateful_set.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import { startThreeServers } from "../../fleet.ts";
import { simulationTimeoutMs } from "../../limits.test_support.ts";
import { simulate } from "../../simulation.ts";
import { Violation } from "../../violation.ts";
import { Model } from "../node/model.ts";
import { FleetChecker } from "./checker.ts";
import { type FleetWorkloadOptions, runFleetWorkload } from "./fleet_workload.ts";

setDefaultTimeout(simulationTimeoutMs);

const run = (seed: number, options: FleetWorkloadOptions) => simulate(seed, (sim) => runFleetWorkload(sim, options));

test("the invariants hold under faults with three servers and a hundred workloads of all kinds (slow)", async () => {
  const { value } = await run(1, { workloads: 100, minutes: 2 });
  expect(value.changes).toBeGreaterThan(10);
  expect(value.evictions).toBeGreaterThan(5);
});

// scripts/test_runner/seeds.ts runs more seeds with a hundred workloads.
for (let seed = 1; seed <= 3; seed++)
  test(`the invariants hold under faults with three servers and one workload per kind, seed ${seed}`, async () => {
    const { value } = await run(seed, { workloads: 6, minutes: 0.5 });
    expect(value.changes + value.evictions).toBeGreaterThan(0);
  });

test("the servers of a finished simulation are garbage-collected", async () => {
  // Use each simulation's clock as a marker. The servers reference the clock, so it can be garbage-collected only if
  // they are unreachable too.
  const clocks: WeakRef<object>[] = [];
  for (const seed of [1, 2, 3, 4])
    await simulate(seed, async (sim) => {
      clocks.push(new WeakRef(sim.clock));
      await startThreeServers(sim);
    });
  await Bun.sleep(1);
  Bun.gc(true);
  // Require only some clocks to be collected, because JIT-compiled code may still reference one or two.
  expect(clocks.filter((clock) => clock.deref() === undefined)).not.toEqual([]);
});

test("the checks catch force-deleted pods that violate their disruption budget (slow)", async () => {
  // Try several seeds, because only about half of the runs of this size delete enough pods to violate a budget.
  let outcome: unknown;
  for (let seed = 1; !(outcome instanceof Violation) && seed <= 20; seed++)
    outcome = await run(seed, { workloads: 18, minutes: 1.5, forceDeletesPods: true }).catch(
      (error: Error) => error.cause,
    );
  expect(outcome).toMatchObject({ kind: "correctness" });
});

test(
  "a StatefulSet's pod on a partitioned server is not replaced until it is force-deleted, and then runs twice",
  () =>
    simulate(5, async (sim) => {
      const { clock } = sim;
      const nodes = await startThreeServers(sim);
      const [first, , last] = nodes;
      if (first === undefined || last === undefined) throw new Error("expected three nodes");
      const { client } = first.server;
      const checker = new FleetChecker(nodes, first, new Model(), clock);
      const labels = { app: "db" };
      const spec = { terminationGracePeriodSeconds: 0, containers: [{ name: "db", image: "nginx:1" }] };
      const statefulSet = {
        metadata: { namespace: "default", name: "db" },
        spec: { replicas: 3, selector: { matchLabels: labels }, template: { metadata: { labels }, spec } },
      };
      await clock.complete(client.create(statefulSetKind, statefulSet), 5000);
      await clock.advance(20_000);
      const { items } = await clock.complete(client.list(podKind), 5000);
      const partitionedPod = items.find((pod) => pod.spec.nodeName === last.name)?.metadata;
      if (partitionedPod === undefined) throw new Error("the pods are on all servers");
      const currentUid = async () => (await clock.complete(client.get(podKind, partitionedPod), 20_000)).metadata.uid;

      last.sharedNetwork.network.partition(["n3"], ["n1", "n2"]);
      await clock.advance(10_000);
      await clock.complete(client.delete(podKind, partitionedPod), 20_000);
      await clock.advance(600_000);
      expect(await currentUid()).toBe(partitionedPod.uid);
      checker.check();
      await clock.complete(client.delete(podKind, partitionedPod, { gracePeriodSeconds: 0 }), 20_000);
      await clock.advance(20_000);
      expect(await currentUid()).not.toBe(partitionedPod.uid);
      expect(() => checker.check()).toThrow(`Two pods named ${partitionedPod.name} are running`);
    }),
  simulationTimeoutMs,
);
