import { expect, test } from "bun:test";
import type { Clock } from "../../../env/clock.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import { replicationControllerKind } from "../../../kinds/core/replication_controller.ts";
import { simulate } from "../../../sim/simulation.ts";
import { runFakeNode, testCluster } from "../../cluster.test_support.ts";
import { isPodActive } from "../../pod_state.ts";
import { runReplicationController } from "./replication_controller.ts";

test("a ReplicationController adopts and releases pods by label to maintain its replica count", () =>
  simulate(1, async (sim) => {
    const cluster = testCluster(sim);
    const { client, clock, informers } = cluster;
    const pods = informers.of(podKind);
    runFakeNode(cluster, { readyAfterMs: () => 1000 });
    cluster.run(runReplicationController);
    const metadata = { namespace: "default", name: "first", labels: { app: "web" } };
    await client.create(podKind, { metadata, spec: { containers: [{ name: "main" }] } });
    await client.create(replicationControllerKind, {
      metadata: { namespace: "default", name: "web" },
      spec: {
        replicas: 2,
        selector: { app: "web" },
        template: { metadata: { labels: { app: "web" } }, spec: { containers: [{ name: "main" }] } },
      },
    });
    await clock.advance(10_000);
    const owners = () =>
      pods.list().map((pod) => pod.metadata.ownerReferences?.map(({ kind, name }) => `${kind} ${name}`));
    expect(owners()).toEqual([["ReplicationController web"], ["ReplicationController web"]]);
    expect((await client.get(replicationControllerKind, { namespace: "default", name: "web" })).status).toEqual({
      replicas: 2,
      fullyLabeledReplicas: 2,
      readyReplicas: 2,
      availableReplicas: 2,
      observedGeneration: 1,
    });
    await client.patch(podKind, metadata, "application/merge-patch+json", { metadata: { labels: { app: "other" } } });
    await clock.advance(10_000);
    expect(pods.get("default", "first")?.metadata.ownerReferences ?? []).toEqual([]);
    expect(pods.list().filter(isPodActive)).toHaveLength(3);
    await client.scale(replicationControllerKind, { namespace: "default", name: "web" }, 0);
    await clock.advance(10_000);
    expect(pods.list().map(({ metadata: { name } }) => name)).toEqual(["first"]);
  }));

test.each([1, 2, 3, 4, 5])("a pod becomes available although timers fire %d ms early on a slow host", (earlyMs) =>
  simulate(1, async (sim) => {
    const cluster = testCluster(sim);
    const { client, clock } = cluster;
    // Each reading takes a millisecond.
    let lastMs = 0;
    const slowClock: Clock = {
      now: () => (lastMs = Math.max(lastMs + 1, clock.now())),
      monotonicMs: () => clock.monotonicMs(),
      schedule: (ms, callback) => clock.schedule(ms > 1000 ? ms - earlyMs : ms, callback),
    };
    runFakeNode(cluster, { readyAfterMs: () => 1000 });
    cluster.run((context, signal) => runReplicationController({ ...context, clock: slowClock }, signal));
    const metadata = { namespace: "default", name: "web" };
    const template = { metadata: { labels: { app: "web" } }, spec: { containers: [{ name: "main" }] } };
    const spec = { replicas: 1, minReadySeconds: 3, selector: { app: "web" }, template };
    await client.create(replicationControllerKind, { metadata, spec });
    await clock.advance(10_000);
    expect((await client.get(replicationControllerKind, metadata)).status.availableReplicas).toBe(1);
  }),
);
