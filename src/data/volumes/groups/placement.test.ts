import { expect, test } from "bun:test";
import { Client } from "../../../client/client.ts";
import { groupOfVolume, takeInventory } from "../../../cluster/inventory/inventory.ts";
import { claim, deployment, pod, podSpec, volume } from "../../../cluster/inventory/objects.test_support.ts";
import { nodeKind } from "../../../kinds/core/node.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import { FakeApi } from "../../../sim/fake_api.ts";
import { simulate } from "../../../sim/simulation.ts";
import { unschedulableReasonsByNode } from "./placement.ts";

const memory = (amount: string, key = "requests") => ({ resources: { [key]: { memory: amount } } });

/**
 * Returns why the workloads that use the volume "data" could not run on node n2, or undefined if they could.
 * `neighbour` is the spec of a pod that already runs on n2.
 */
async function placementProblemOnN2({
  workloads = {},
  node = {},
  neighbour = undefined as object | undefined,
  options = {},
}) {
  let reason: string | undefined;
  await simulate(1, async ({ clock, random }) => {
    const client = new Client(new FakeApi(clock, random));
    const work = async () => {
      const created = await client.create(nodeKind, { metadata: { name: "n2", labels: { zone: "b" } }, spec: node });
      await client.updateStatus(nodeKind, { ...created, status: { allocatable: { memory: "1Gi" } } } as never);
      if (neighbour !== undefined) {
        const metadata = { namespace: "shop", name: "other", labels: { app: "other" } };
        await client.create(podKind, { metadata, spec: { nodeName: "n2", ...neighbour } } as never);
      }
      const items = takeInventory({ volumes: [volume("data")], claims: [claim("data")], ...workloads });
      reason = (
        await unschedulableReasonsByNode({ client, clock }, groupOfVolume(items, "pv-data") as never, ["n2"], options)
      ).get("n2");
    };
    await clock.complete(work(), 60_000);
  });
  return reason;
}

const runningPod = (podFields = {}, container = {}) => ({ pods: [pod("db", podSpec(["data"], podFields, container))] });
const deploymentWithoutPods = (podFields = {}, container = {}) => ({
  deployments: [deployment("db", podSpec(["data"], podFields, container))],
});

test.each([
  ["a pod", runningPod],
  ["a workload without a pod", deploymentWithoutPods],
])("applies the scheduler's filters to %s", async (_, workload) => {
  expect(await placementProblemOnN2({ workloads: workload() })).toBeUndefined();
  const node = { taints: [{ key: "reserved", effect: "NoSchedule" }] };
  expect(await placementProblemOnN2({ workloads: workload(), node })).toContain("untolerated taint");
  expect(
    await placementProblemOnN2({ workloads: workload({ tolerations: [{ operator: "Exists" }] }), node }),
  ).toBeUndefined();
  expect(await placementProblemOnN2({ workloads: workload({ nodeSelector: { zone: "a" } }) })).toContain(
    "affinity/selector",
  );
  const neighbour = podSpec([], {}, { ...memory("600Mi"), ports: [{ containerPort: 80, hostPort: 80 }] });
  expect(await placementProblemOnN2({ workloads: workload({}, memory("600Mi", "limits")), neighbour })).toContain(
    "Insufficient memory",
  );
  expect(
    await placementProblemOnN2({ workloads: workload({ priority: 1 }, memory("600Mi")), neighbour }),
  ).toBeUndefined();
  const ports = [{ containerPort: 80, hostPort: 80 }];
  expect(await placementProblemOnN2({ workloads: workload({}, { ports }), neighbour })).toContain("free ports");
  const term = { topologyKey: "zone", labelSelector: { matchLabels: { app: "other" } } };
  const affinity = { podAntiAffinity: { requiredDuringSchedulingIgnoredDuringExecution: [term] } };
  expect(await placementProblemOnN2({ workloads: workload({ affinity }), neighbour })).toContain("anti-affinity");
});

test("rejects a node if the pods that share a volume do not fit on it together", async () => {
  const pods = ["one", "two"].map((name) => pod(name, podSpec(["data"], {}, memory("600Mi"))));
  expect(await placementProblemOnN2({ workloads: { pods } })).toBe(
    "pod/two cannot run on node n2: Insufficient memory",
  );
});

test("rejects a node if it is cordoned, or if the template's nodeName names another node", async () => {
  expect(await placementProblemOnN2({ workloads: deploymentWithoutPods({ nodeName: "n1" }) })).toContain(
    "nodeName: n1",
  );
  const node = { unschedulable: true };
  expect(await placementProblemOnN2({ workloads: runningPod(), node })).toContain("unschedulable");
  expect(
    await placementProblemOnN2({ workloads: runningPod(), node, options: { ignoreCordon: true } }),
  ).toBeUndefined();
});
