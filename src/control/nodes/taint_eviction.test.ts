import { expect, test } from "bun:test";
import { nodeKind } from "../../kinds/core/node.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { simulate } from "../../sim/simulation.ts";
import { testCluster } from "../cluster.test_support.ts";
import { runPodGarbageCollector } from "./pod_gc.ts";
import { runTaintEvictionController } from "./taint_eviction.ts";

const mergePatch = "application/merge-patch+json";
const containers = [{ name: "main", image: "nginx" }];

test.each(["a", "b"])("after a long outage of all nodes, the return of %s does not evict the pods of a", (first) =>
  simulate(1, async (sim) => {
    const cluster = testCluster(sim);
    const { client, clock } = cluster;
    cluster.run(runTaintEvictionController);
    const taint = { key: "node.kubernetes.io/not-ready", effect: "NoExecute" };
    for (const name of ["a", "b"]) await client.create(nodeKind, { metadata: { name }, spec: { taints: [taint] } });
    const tolerations = [{ ...taint, operator: "Exists", tolerationSeconds: 300 }];
    const metadata = { namespace: "default", name: "web" };
    await client.create(podKind, { metadata, spec: { nodeName: "a", containers, tolerations } });
    await clock.advance(3_600_000);
    const status = { conditions: [{ type: "Ready", status: "True" }] };
    await client.patch(nodeKind, { name: first }, mergePatch, { status }, { subresource: "status" });
    await clock.advance(60_000);
    expect((await client.get(podKind, metadata)).metadata.deletionTimestamp).toBeUndefined();
  }),
);

test("an evicted pod is deleted after ten minutes, but only if a ReplicaSet replaces it", () =>
  simulate(1, async (sim) => {
    const cluster = testCluster(sim);
    const { client, clock } = cluster;
    cluster.run(runPodGarbageCollector);
    for (const [name, kind, reason] of [
      ["crashed", "ReplicaSet", ""],
      ["evicted", "ReplicaSet", "Evicted"],
      ["job", "Job", "Evicted"],
    ] as const) {
      const ownerReferences = [{ apiVersion: "apps/v1", kind, name: "owner", uid: "1", controller: true }];
      const metadata = { namespace: "default", name, ownerReferences };
      await client.create(podKind, { metadata, spec: { containers } });
      const status = { phase: "Failed", reason };
      await client.patch(podKind, metadata, mergePatch, { status }, { subresource: "status" });
    }
    const names = async () => (await client.list(podKind)).items.map(({ metadata }) => metadata.name);
    await clock.advance(9 * 60_000);
    expect(await names()).toHaveLength(3);
    await clock.advance(2 * 60_000);
    expect(await names()).toEqual(["crashed", "job"]);
  }));
