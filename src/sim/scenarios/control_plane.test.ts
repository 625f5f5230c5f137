import { expect, test } from "bun:test";
import { Client } from "../../client/client.ts";
import { runAllControllers } from "../../control/controllers.ts";
import { isPodActive, isPodReady } from "../../control/pod_state.ts";
import { startScheduler } from "../../control/scheduler/scheduler.ts";
import { rfc3339 } from "../../env/clock.ts";
import { customResourceDefinitionKind } from "../../kinds/apiextensions/custom_resource_definition.ts";
import { apiServiceKind } from "../../kinds/apiregistration/api_service.ts";
import { deploymentKind } from "../../kinds/apps/deployment.ts";
import { replicaSetKind } from "../../kinds/apps/replica_set.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { endpointsKind } from "../../kinds/core/endpoints.ts";
import { eventKind } from "../../kinds/core/event.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { serviceKind } from "../../kinds/core/service.ts";
import { serviceAccountKind } from "../../kinds/core/service_account.ts";
import { endpointSliceKind } from "../../kinds/discovery/endpoint_slice.ts";
import { flowSchemaKind } from "../../kinds/flowcontrol/flow_schema.ts";
import { mutableCopy } from "../../kinds/kind.ts";
import { componentIdentity, inProcessTransport } from "../../server/api/in_process_transport.ts";
import { type Simulation, simulate } from "../simulation.ts";
import { type ControlPlaneOptions, startControlPlane } from "./control_plane.test_support.ts";

const web = { namespace: "default", name: "web" };
const podLabels = { app: "web" };
const deployment = (image = "nginx:1") => ({
  metadata: web,
  spec: {
    replicas: 3,
    selector: { matchLabels: podLabels },
    template: { metadata: { labels: podLabels }, spec: { containers: [{ name: "nginx", image }] } },
  },
});

async function start(sim: Simulation, options?: ControlPlaneOptions) {
  const controlPlane = await startControlPlane(sim, options);
  const { informers, clock } = controlPlane;
  const pods = informers.of(podKind);
  const slices = informers.of(endpointSliceKind);
  const deployments = informers.of(deploymentKind);
  const replicaSets = informers.of(replicaSetKind);
  await clock.complete(informers.synced(), 60_000);
  const readyPods = () => pods.list("default").filter((pod) => isPodActive(pod) && isPodReady(pod));
  return {
    ...controlPlane,
    pods,
    slices,
    deployments,
    replicaSets,
    readyPods,
    /** Counts the ready endpoints of the Service "web". */
    readyEndpointCount: () =>
      slices
        .list("default")
        .flatMap(({ metadata, endpoints }) =>
          metadata.name.startsWith("web") ? endpoints.filter(({ conditions }) => conditions?.ready) : [],
        ).length,
    /** Waits until all three replicas are available and run `image`. */
    waitForRollout: (image: string) =>
      clock.runUntil(
        () => {
          const status = deployments.get("default", "web")?.status;
          return (
            status?.updatedReplicas === 3 &&
            status.replicas === 3 &&
            status.availableReplicas === 3 &&
            readyPods().every(({ spec }) => spec.containers[0]?.image === image)
          );
        },
        300_000,
        `the rollout of ${image}`,
      ),
  };
}

test("the controllers write nothing once a Deployment is ready", () =>
  simulate(1, async (sim) => {
    const calls: string[] = [];
    const { client, clock, complete, addNode, waitForRollout, pods, readyEndpointCount, informers } = await start(sim, {
      onCall: (line) => calls.push(line),
    });
    await addNode("one");
    await complete(client.create(deploymentKind, deployment()));
    await complete(
      client.create(serviceKind, {
        metadata: web,
        spec: { selector: podLabels, ports: [{ port: 8080, targetPort: 80 }] },
      }),
    );
    await waitForRollout("nginx:1");
    await clock.runUntil(() => readyEndpointCount() === 3, 10_000, "ready endpoints");
    expect(pods.list("default").map(({ spec }) => spec.nodeName)).toEqual(["one", "one", "one"]);
    const node = await complete(client.get(nodeKind, { name: "one" }));
    expect(node.spec.podCIDR).toBe("10.42.0.0/24");
    expect(node.spec.taints ?? []).toEqual([]);
    for (const { name } of (await complete(client.list(namespaceKind))).items.map(({ metadata }) => metadata)) {
      await complete(client.get(serviceAccountKind, { namespace: name, name: "default" }));
      expect((await complete(client.get(configMapKind, { namespace: name, name: "kube-root-ca.crt" }))).data).toEqual({
        "ca.crt": "fake CA certificate",
      });
    }
    const endpoints = informers.of(endpointsKind);
    await complete(endpoints.synced);
    await clock.runUntil(() => endpoints.get("default", "web")?.subsets?.[0]?.addresses?.length === 3, 10_000);
    await clock.advance(10_000);
    calls.length = 0;
    await clock.advance(1_800_000);
    expect(calls.filter((line) => line !== "get leases kube-node-lease one")).toEqual([]);
  }));

test("a rolling update on the real API keeps enough pods in the endpoints at every moment", () =>
  simulate(2, async (sim) => {
    const delays = sim.random.fork();
    const controlPlane = await start(sim, { readyAfterMs: () => delays.between(100, 4000) });
    const { client, complete, addNode, waitForRollout, readyEndpointCount, slices, clock } = controlPlane;
    await addNode("one");
    await complete(client.create(serviceKind, { metadata: web, spec: { selector: podLabels, ports: [{ port: 80 }] } }));
    await complete(client.create(deploymentKind, deployment()));
    await waitForRollout("nginx:1");
    await clock.runUntil(() => readyEndpointCount() === 3, 10_000);
    let minReadyEndpoints = 3;
    slices.on({
      update: () => {
        minReadyEndpoints = Math.min(minReadyEndpoints, readyEndpointCount());
      },
    });
    for (const image of ["nginx:2", "nginx:3"]) {
      const copy = mutableCopy(await complete(client.get(deploymentKind, web)));
      copy.spec.template.spec = { containers: [{ name: "nginx", image }] };
      await complete(client.update(deploymentKind, copy));
      await waitForRollout(image);
    }
    expect(minReadyEndpoints).toBe(3);
  }));

for (const policy of ["Background", "Foreground", "Orphan"] as const) {
  test(`deleting a Deployment with ${policy} propagation treats its dependents accordingly`, () =>
    simulate(3, async (sim) => {
      const { client, clock, complete, addNode, waitForRollout, pods, replicaSets, deployments } = await start(sim);
      await addNode("one");
      await complete(client.create(deploymentKind, deployment()));
      await waitForRollout("nginx:1");
      const order: string[] = [];
      deployments.on({ delete: () => order.push("deployment") });
      replicaSets.on({ delete: () => order.push("replicaset") });
      pods.on({ delete: () => order.push("pod") });
      await complete(client.delete(deploymentKind, web, { propagationPolicy: policy }));
      await clock.advance(30_000);
      if (policy === "Orphan") {
        expect(order).toEqual(["deployment"]);
        expect(pods.list("default")).toHaveLength(3);
        expect(replicaSets.list("default").map(({ metadata }) => metadata.ownerReferences ?? [])).toEqual([[]]);
        // A re-created Deployment adopts the orphans.
        await complete(client.create(deploymentKind, deployment()));
        await clock.advance(5000);
        expect(pods.list("default")).toHaveLength(3);
        expect(replicaSets.list("default").map(({ metadata }) => metadata.ownerReferences?.[0]?.name)).toEqual(["web"]);
      } else if (policy === "Background") {
        expect(order).toEqual(["deployment", "replicaset", "pod", "pod", "pod"]);
      } else {
        expect(order).toEqual(["pod", "pod", "pod", "replicaset", "deployment"]);
      }
    }));
}

test("an object is garbage-collected only if none of its owners exists", () =>
  simulate(4, async (sim) => {
    const { client, clock, complete } = await start(sim);
    const owner = await complete(client.create(configMapKind, { metadata: { namespace: "default", name: "owner" } }));
    const reference = (name: string, uid: string) => ({ apiVersion: "v1", kind: "ConfigMap", name, uid });
    const validOwner = reference("owner", owner.metadata.uid);
    const danglingOwner = reference("owner", "11111111-2222-4333-8444-555555555555");
    const create = (name: string, ...ownerReferences: (typeof validOwner)[]) =>
      complete(client.create(configMapKind, { metadata: { namespace: "default", name, ownerReferences } }));
    await create("kept", validOwner);
    await create("collected", danglingOwner);
    await create("both", validOwner, danglingOwner);
    await clock.advance(5000);
    const names = async () =>
      (await complete(client.list(configMapKind, { namespace: "default" }))).items
        .map(({ metadata }) => metadata.name)
        .filter((name) => name !== "kube-root-ca.crt");
    expect(await names()).toEqual(["both", "kept", "owner"]);
    const both = await complete(client.get(configMapKind, { namespace: "default", name: "both" }));
    expect(both.metadata.ownerReferences?.map(({ uid }) => uid)).toEqual([owner.metadata.uid]);
    await complete(client.delete(configMapKind, { namespace: "default", name: "owner" }));
    await clock.advance(5000);
    expect(await names()).toEqual([]);
  }));

test("foreground deletion removes all objects in an ownership cycle", () =>
  simulate(4, async (sim) => {
    const { client, clock, complete } = await start(sim);
    const keyOf = (name: string) => ({ namespace: "default", name });
    const uids = new Map<string, string>();
    for (const name of ["one", "two", "three", "outside-cycle"]) {
      const { metadata } = await complete(client.create(configMapKind, { metadata: keyOf(name) }));
      uids.set(name, metadata.uid);
    }
    const setOwner = (owner: string, dependent: string) => {
      const reference = { apiVersion: "v1", kind: "ConfigMap", name: owner, uid: uids.get(owner) };
      const ownerReferences = [{ ...reference, controller: true, blockOwnerDeletion: true }];
      const patch = { metadata: { ownerReferences } };
      return complete(client.patch(configMapKind, keyOf(dependent), "application/merge-patch+json", patch));
    };
    await setOwner("three", "one");
    await setOwner("one", "two");
    await setOwner("two", "three");
    await setOwner("two", "outside-cycle");
    await complete(client.delete(configMapKind, keyOf("one"), { propagationPolicy: "Foreground" }));
    await clock.advance(5000);
    const { items } = await complete(client.list(configMapKind, { namespace: "default" }));
    expect(items.map(({ metadata }) => metadata.name)).toEqual(["kube-root-ca.crt"]);
  }));

test("a FlowSchema reports whether its priority level exists, and keeps other conditions", () =>
  simulate(4, async (sim) => {
    const { client, clock, complete } = await start(sim);
    const name = { name: "mine" };
    const priorityLevelConfiguration = { name: "nowhere" };
    await complete(client.create(flowSchemaKind, { metadata: name, spec: { priorityLevelConfiguration } }));
    const status = { conditions: [{ type: "Reviewed", status: "True" }] };
    const patchType = "application/merge-patch+json";
    await complete(client.patch(flowSchemaKind, name, patchType, { status }, { subresource: "status" }));
    await clock.advance(1000);
    const { conditions = [] } = (await complete(client.get(flowSchemaKind, name))).status;
    expect(conditions.map(({ type, status }) => `${type} ${status}`).sort()).toEqual([
      "Dangling True",
      "Reviewed True",
    ]);
  }));

test("with an external controller manager, only CRDs and FlowSchemas are reconciled", () =>
  simulate(4, async (sim) => {
    const { client, clock, complete } = await start(sim, { onlyApi: true });
    await complete(
      client.create(flowSchemaKind, {
        metadata: { name: "mine" },
        spec: { priorityLevelConfiguration: { name: "x" } },
      }),
    );
    const names = { plural: "boats", kind: "Boat" };
    const schema = { openAPIV3Schema: { type: "object" } };
    const versions = [{ name: "v1", served: true, storage: true, schema }];
    const metadata = { name: "boats.example.com" };
    const spec = { group: "example.com", scope: "Namespaced", names, versions };
    await complete(client.create(customResourceDefinitionKind, { metadata, spec }));
    await complete(client.create(deploymentKind, deployment()));
    await clock.advance(5000);
    const { conditions = [] } = (await complete(client.get(customResourceDefinitionKind, metadata))).status;
    expect(conditions.map(({ type, status }) => `${type} ${status}`)).toContain("Established True");
    expect((await complete(client.get(flowSchemaKind, { name: "mine" }))).status.conditions).toHaveLength(1);
    expect((await complete(client.list(replicaSetKind))).items).toEqual([]);
  }));

test("an APIService reports whether its server is available, and keeps other conditions", () =>
  simulate(4, async (sim) => {
    const checkExtension = async () => ({ status: "False", reason: "Away", message: "" }) as const;
    const { client, clock, complete } = await start(sim, { checkExtension });
    const name = { name: "v1.a.example.com" };
    const service = { namespace: "default", name: "nowhere" };
    const spec = { group: "a.example.com", version: "v1", groupPriorityMinimum: 1, versionPriority: 1, service };
    await complete(client.create(apiServiceKind, { metadata: name, spec }));
    const status = { conditions: [{ type: "Reviewed", status: "True" }] };
    const patchType = "application/merge-patch+json";
    await complete(client.patch(apiServiceKind, name, patchType, { status }, { subresource: "status" }));
    await clock.advance(5000);
    const { conditions = [] } = (await complete(client.get(apiServiceKind, name))).status;
    expect(conditions.map(({ type, status }) => `${type} ${status}`).sort()).toEqual([
      "Available False",
      "Reviewed True",
    ]);
  }));

test("a terminating namespace deletes its pods first, and its other objects only after the last pod is gone", () =>
  simulate(5, async (sim) => {
    const { client, clock, complete, addNode, informers } = await start(sim);
    const namespaces = informers.of(namespaceKind);
    await complete(namespaces.synced);
    await addNode("one");
    const heldPod = { namespace: "shop", name: "held" };
    const settings = { namespace: "shop", name: "settings" };
    await complete(client.create(namespaceKind, { metadata: { name: "shop" } }));
    await complete(client.create(configMapKind, { metadata: settings }));
    await complete(
      client.create(podKind, {
        metadata: { ...heldPod, finalizers: ["example.com/hold"] },
        spec: { containers: [{ name: "nginx", image: "nginx:1" }] },
      }),
    );
    await clock.advance(10_000);
    await complete(client.delete(namespaceKind, { name: "shop" }));
    await clock.advance(60_000);
    expect((await complete(client.get(podKind, heldPod))).metadata.deletionTimestamp).toBeDefined();
    expect((await complete(client.get(configMapKind, settings))).metadata.deletionTimestamp).toBeUndefined();
    const conditions = namespaces.get(undefined, "shop")?.status.conditions ?? [];
    expect(conditions.find(({ type }) => type === "NamespaceContentRemaining")?.message).toBe(
      "Some resources are remaining: pods. has 1 resource instances",
    );
    await complete(client.patch(podKind, heldPod, "application/merge-patch+json", { metadata: { finalizers: null } }));
    await clock.runUntil(() => namespaces.get(undefined, "shop") === undefined, 10_000, "the end of the namespace");
  }));

test("a terminating namespace deletes its contents and reports what it is waiting for", () =>
  simulate(5, async (sim) => {
    const { client, clock, complete, addNode, informers } = await start(sim);
    const namespaces = informers.of(namespaceKind);
    await complete(namespaces.synced);
    await addNode("one");
    await complete(client.create(namespaceKind, { metadata: { name: "shop" } }));
    await complete(client.create(deploymentKind, { ...deployment(), metadata: { namespace: "shop", name: "web" } }));
    await complete(
      client.create(configMapKind, { metadata: { namespace: "shop", name: "held", finalizers: ["example.com/hold"] } }),
    );
    await clock.advance(10_000);
    await complete(client.delete(namespaceKind, { name: "shop" }));
    await clock.advance(30_000);
    const conditions = namespaces.get(undefined, "shop")?.status.conditions ?? [];
    expect(
      conditions.filter(({ status }) => status === "True").map(({ reason, message }) => `${reason}: ${message}`),
    ).toEqual([
      "SomeResourcesRemain: Some resources are remaining: configmaps. has 1 resource instances",
      "SomeFinalizersRemain: Some content in the namespace has finalizers remaining: example.com/hold in 1 resource instances",
    ]);
    await complete(
      client.patch(configMapKind, { namespace: "shop", name: "held" }, "application/merge-patch+json", {
        metadata: { finalizers: null },
      }),
    );
    await clock.runUntil(() => namespaces.get(undefined, "shop") === undefined, 10_000, "the end of the namespace");
    expect((await complete(client.list(podKind, { namespace: "shop" }))).items).toEqual([]);
  }));

test("a node without heartbeats is marked Unknown and tainted until it recovers", () =>
  simulate(6, async (sim) => {
    const { client, clock, complete, addNode, waitForRollout, readyEndpointCount, informers } = await start(sim);
    const nodes = informers.of(nodeKind);
    await complete(nodes.synced);
    const stopHeartbeats = await addNode("one");
    await complete(client.create(serviceKind, { metadata: web, spec: { selector: podLabels, ports: [{ port: 80 }] } }));
    await complete(client.create(deploymentKind, deployment()));
    await waitForRollout("nginx:1");
    await clock.advance(120_000);
    const condition = () => nodes.get(undefined, "one")?.status.conditions?.find(({ type }) => type === "Ready");
    expect(condition()?.status).toBe("True");
    stopHeartbeats();
    await clock.runUntil(() => condition()?.status === "Unknown", 70_000, "the node to become Unknown");
    expect(condition()).toMatchObject({ reason: "NodeStatusUnknown", message: "Kubelet stopped posting node status." });
    await clock.runUntil(() => readyEndpointCount() === 0, 10_000, "the endpoints to be empty");
    expect(nodes.get(undefined, "one")?.spec.taints?.map(({ key, effect }) => `${key}:${effect}`)).toEqual([
      "node.kubernetes.io/unreachable:NoSchedule",
      "node.kubernetes.io/unreachable:NoExecute",
    ]);
    const copy = mutableCopy(await complete(client.get(nodeKind, { name: "one" })));
    for (const each of copy.status.conditions ?? []) {
      if (each.type !== "Ready") continue;
      each.status = "True";
      each.lastHeartbeatTime = rfc3339(clock.now());
    }
    await complete(client.updateStatus(nodeKind, copy));
    await clock.runUntil(
      () => (nodes.get(undefined, "one")?.spec.taints ?? []).length === 0,
      10_000,
      "the taints to go",
    );
  }));

test("pods are evicted from an unreachable node after five minutes, but only if another node is ready", () =>
  simulate(10, async (sim) => {
    const { client, clock, complete, addNode, readyPods, pods } = await start(sim);
    const stopHeartbeatsA = await addNode("a");
    const stopHeartbeatsB = await addNode("b");
    const tolerations = ["unreachable", "not-ready"].map((key) => ({
      key: `node.kubernetes.io/${key}`,
      operator: "Exists",
      effect: "NoExecute",
      tolerationSeconds: 300,
    }));
    const base = deployment();
    const template = { ...base.spec.template, spec: { ...base.spec.template.spec, tolerations } };
    await complete(client.create(deploymentKind, { ...base, spec: { ...base.spec, replicas: 4, template } }));
    await clock.runUntil(() => readyPods().length === 4, 60_000, "four pods");
    const podCountOn = (node: string) =>
      pods
        .list("default")
        .filter(({ spec }) => spec.nodeName === node)
        .filter(isPodActive).length;
    expect([podCountOn("a"), podCountOn("b")]).toEqual([2, 2]);
    stopHeartbeatsA();
    await clock.advance(300_000);
    expect([podCountOn("a"), podCountOn("b")]).toEqual([2, 2]);
    await clock.advance(80_000);
    expect([podCountOn("a"), podCountOn("b")]).toEqual([0, 4]);
    stopHeartbeatsB();
    await clock.advance(1_800_000);
    expect(podCountOn("b")).toBe(4);
  }));

test("a NoExecute taint immediately evicts pods that do not tolerate it", () =>
  simulate(11, async (sim) => {
    const { client, clock, complete, addNode, pods } = await start(sim);
    await addNode("a");
    const taint = { key: "maintenance", effect: "NoExecute" };
    const createPod = (name: string, tolerations: { key: string; operator: string }[]) =>
      complete(
        client.create(podKind, {
          metadata: { namespace: "default", name },
          spec: { containers: [{ name: "x", image: "y" }], tolerations },
        }),
      );
    await createPod("stays", [{ key: "maintenance", operator: "Exists" }]);
    await createPod("goes", []);
    await clock.advance(5000);
    await complete(
      client.patch(nodeKind, { name: "a" }, "application/merge-patch+json", { spec: { taints: [taint] } }),
    );
    await clock.advance(2000);
    expect(pods.list("default").map(({ metadata }) => metadata.name)).toEqual(["stays"]);
  }));

test("tolerationSeconds counts from when the pod arrives on the tainted node", () =>
  simulate(13, async (sim) => {
    const { client, clock, complete, addNode, pods } = await start(sim);
    await addNode("a");
    const setTaints = (taints: object[] | null) =>
      complete(client.patch(nodeKind, { name: "a" }, "application/merge-patch+json", { spec: { taints } }));
    const podNames = () => pods.list("default").map(({ metadata }) => metadata.name);
    await setTaints([{ key: "maintenance", effect: "NoExecute" }]);
    await clock.advance(600_000);
    const tolerations = [{ key: "maintenance", operator: "Exists", effect: "NoExecute", tolerationSeconds: 60 }];
    const spec = { containers: [{ name: "x", image: "y" }], tolerations };
    await complete(client.create(podKind, { metadata: { namespace: "default", name: "late" }, spec }));
    await clock.advance(55_000);
    expect(podNames()).toEqual(["late"]);
    await clock.advance(15_000);
    expect(podNames()).toEqual([]);
    await complete(client.create(podKind, { metadata: { namespace: "default", name: "spared" }, spec }));
    await clock.advance(30_000);
    await setTaints(null);
    await clock.advance(600_000);
    expect(podNames()).toEqual(["spared"]);
    const { items } = await complete(client.list(eventKind, { fieldSelector: "reason=TaintManagerEviction" }));
    expect(items.map(({ message }) => message)).toEqual([
      "Marking for deletion Pod default/late",
      "Cancelling deletion of Pod default/spared",
    ]);
  }));

test("pods spread over three nodes, each with its own pod CIDR", () =>
  simulate(7, async (sim) => {
    const { client, clock, complete, addNode, readyPods } = await start(sim);
    for (const name of ["a", "b", "c"]) await addNode(name);
    await complete(client.create(deploymentKind, { ...deployment(), spec: { ...deployment().spec, replicas: 9 } }));
    await clock.runUntil(() => readyPods().length === 9, 60_000, "nine pods");
    const counts: Record<string, number> = {};
    for (const { spec } of readyPods()) counts[spec.nodeName ?? ""] = (counts[spec.nodeName ?? ""] ?? 0) + 1;
    expect(counts).toEqual({ a: 3, b: 3, c: 3 });
    const { items } = await complete(client.list(nodeKind));
    expect(items.map(({ spec }) => spec.podCIDR)).toEqual(["10.42.0.0/24", "10.42.1.0/24", "10.42.2.0/24"]);
  }));

test("the controllers and the scheduler stop promptly when aborted during their work", () =>
  simulate(12, async (sim) => {
    const { client, clock, complete, core } = await startControlPlane(sim);
    const shutdown = new AbortController();
    const context = {
      client: new Client(inProcessTransport(core, componentIdentity("system:second"), "second")),
      ...sim,
    };
    const running = [
      runAllControllers({ ...context, clusterCidr: "10.42.0.0/16" }, shutdown.signal),
      startScheduler(context, shutdown.signal),
    ];
    await clock.advance(500);
    await complete(client.create(deploymentKind, { ...deployment(), spec: { ...deployment().spec, replicas: 50 } }));
    shutdown.abort();
    await clock.complete(Promise.all(running), 1000, "the shutdown");
    const aborted = new AbortController();
    aborted.abort();
    await clock.complete(runAllControllers({ ...context, clusterCidr: "10.42.0.0/16" }, aborted.signal), 1000);
    await clock.complete(startScheduler(context, aborted.signal), 1000);
  }));

test("the same seed gives the same control plane run, down to every request", async () => {
  const run = (seed: number) =>
    simulate(seed, async (sim) => {
      const controlPlane = await start(sim, {
        onCall: (line) => sim.trace.note(line),
        readyAfterMs: () => sim.random.between(1, 3000),
      });
      await controlPlane.addNode("one");
      await controlPlane.complete(controlPlane.client.create(deploymentKind, deployment()));
      await controlPlane.waitForRollout("nginx:1");
      return controlPlane.pods.list("default").map(({ metadata }) => metadata.uid);
    });
  const first = await run(8);
  const second = await run(8);
  const other = await run(9);
  expect(second.hash).toBe(first.hash);
  expect(second.value).toEqual(first.value);
  expect(other.hash).not.toBe(first.hash);
});
