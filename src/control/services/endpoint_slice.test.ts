import { expect, test } from "bun:test";
import { deploymentKind } from "../../kinds/apps/deployment.ts";
import { endpointsKind } from "../../kinds/core/endpoints.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { type Service, serviceKind } from "../../kinds/core/service.ts";
import { endpointSliceKind } from "../../kinds/discovery/endpoint_slice.ts";
import { type Simulation, simulate } from "../../sim/simulation.ts";
import { deploymentOf, runFakeNode, testCluster } from "../cluster.test_support.ts";
import { runDeploymentController } from "../workloads/deployment/controller.ts";
import { runReplicaSetController } from "../workloads/replica_set/controller.ts";
import { runEndpointSliceController } from "./endpoint_slice.ts";
import { runEndpointsController } from "./endpoints.ts";

function startCluster(sim: Simulation, readyAfterMs: () => number | undefined = () => 1000) {
  const base = testCluster(sim);
  runFakeNode(base, { readyAfterMs });
  base.run(runDeploymentController, runReplicaSetController, runEndpointSliceController, runEndpointsController);
  const slices = base.informers.of(endpointSliceKind);
  const endpoints = base.informers.of(endpointsKind);
  const conditions = () => slices.list().flatMap((slice) => slice.endpoints.map(({ conditions }) => conditions));
  return {
    ...base,
    slices,
    endpoints,
    conditions,
    readyEndpointCount: () => conditions().filter((each) => each?.ready).length,
  };
}

const service = (spec: Service["spec"] = {}): Service => ({
  metadata: { namespace: "default", name: "web", labels: { team: "a" } },
  spec: {
    selector: { app: "web" },
    ports: [{ port: 80, targetPort: 8080, protocol: "TCP" }],
    clusterIP: "10.43.0.5",
    ...spec,
  },
});

test("a Service's slice and Endpoints list its ready pods with names, nodes and ports", () =>
  simulate(1, async (sim) => {
    const { client, clock, slices, endpoints, readyEndpointCount } = startCluster(sim);
    await client.create(serviceKind, service());
    await clock.runUntil(() => slices.list().length === 1, 1000, "the empty slice");
    expect(slices.list()[0]).toMatchObject({ endpoints: [], ports: [], addressType: "IPv4" });
    await client.create(deploymentKind, deploymentOf("web", { replicas: 2 }));
    await clock.runUntil(() => readyEndpointCount() === 2, 10_000, "two ready endpoints");
    await clock.advance(100);
    const [slice] = slices.list();
    expect(slices.list()).toHaveLength(1);
    expect(slice?.metadata.labels).toEqual({
      team: "a",
      "kubernetes.io/service-name": "web",
      "endpointslice.kubernetes.io/managed-by": "endpointslice-controller.k8s.io",
    });
    expect(slice?.metadata.ownerReferences?.[0]).toMatchObject({ kind: "Service", name: "web", controller: true });
    expect(slice?.ports).toEqual([{ name: "", port: 8080, protocol: "TCP" }]);
    expect(slice?.endpoints[0]).toMatchObject({
      addresses: ["10.42.0.1"],
      conditions: { ready: true, serving: true, terminating: false },
      nodeName: "node-1",
      targetRef: { kind: "Pod", namespace: "default" },
    });
    expect(endpoints.list()[0]?.subsets).toMatchObject([
      { addresses: [{ ip: "10.42.0.1" }, { ip: "10.42.0.2" }], ports: [{ port: 8080, protocol: "TCP" }] },
    ]);
  }));

test("a terminating pod is immediately marked not ready in the slice, but still serving", () =>
  simulate(2, async (sim) => {
    const { client, clock, slices, endpoints, readyEndpointCount, conditions } = startCluster(sim);
    await client.create(serviceKind, service());
    await client.create(podKind, {
      metadata: { namespace: "default", name: "one", labels: { app: "web" } },
      spec: { containers: [{ name: "main" }] },
    });
    await clock.runUntil(() => readyEndpointCount() === 1, 10_000);
    const deletedAtMs = clock.monotonicMs();
    await client.delete(podKind, { namespace: "default", name: "one" });
    await clock.runUntil(() => readyEndpointCount() === 0, 10_000);
    expect(clock.monotonicMs() - deletedAtMs).toBeLessThan(5);
    expect(conditions()).toEqual([{ ready: false, serving: true, terminating: true }]);
    await clock.advance(5000);
    expect(slices.list().map((slice) => slice.endpoints)).toEqual([[]]);
    expect(endpoints.list()[0]?.subsets).toEqual([]);
  }));

test("an unready pod is not a ready endpoint, unless publishNotReadyAddresses is set", () =>
  simulate(3, async (sim) => {
    const { client, clock, endpoints, conditions } = startCluster(sim, () => undefined);
    await client.create(serviceKind, service());
    await client.create(serviceKind, {
      ...service({ publishNotReadyAddresses: true, clusterIP: "None" }),
      metadata: { namespace: "default", name: "all" },
    });
    const pod = await client.create(podKind, {
      metadata: { namespace: "default", name: "one", labels: { app: "web" } },
      spec: { containers: [{ name: "main" }], hostname: "zero", subdomain: "all" },
    });
    await client.patch(
      podKind,
      pod.metadata,
      "application/merge-patch+json",
      { status: { phase: "Running", podIP: "10.42.0.9" } },
      { subresource: "status" },
    );
    await clock.advance(1000);
    expect(conditions()).toEqual([
      { ready: true, serving: false, terminating: false },
      { ready: false, serving: false, terminating: false },
    ]);
    const [headlessEndpoints, webEndpoints] = endpoints.list();
    expect(headlessEndpoints?.subsets?.[0]?.addresses).toMatchObject([{ ip: "10.42.0.9", hostname: "zero" }]);
    expect(headlessEndpoints?.metadata.labels).toMatchObject({ "service.kubernetes.io/headless": "" });
    expect(webEndpoints?.subsets?.[0]).toMatchObject({ notReadyAddresses: [{ ip: "10.42.0.9" }] });
    expect(webEndpoints?.subsets?.[0]?.addresses).toBeUndefined();
  }));

test("pods are in different slices if a named target port resolves to different numbers", () =>
  simulate(4, async (sim) => {
    const { client, clock, slices, endpoints, readyEndpointCount } = startCluster(sim);
    await client.create(
      serviceKind,
      service({ ports: [{ name: "web", port: 80, targetPort: "http", protocol: "TCP" }] }),
    );
    for (const [name, containerPort] of [
      ["a", 8000],
      ["b", 9000],
    ] as const) {
      await client.create(podKind, {
        metadata: { namespace: "default", name, labels: { app: "web" } },
        spec: { containers: [{ name: "main", ports: [{ name: "http", containerPort }] }] },
      });
    }
    await clock.runUntil(() => readyEndpointCount() === 2, 10_000);
    await clock.advance(100);
    expect(
      slices
        .list()
        .map(({ ports, endpoints: list }) => [ports?.[0]?.port, list.length])
        .sort(),
    ).toEqual([
      [8000, 1],
      [9000, 1],
    ]);
    expect(endpoints.list()[0]?.subsets?.map(({ ports }) => ports?.[0]?.port)).toEqual([8000, 9000]);
    await client.delete(serviceKind, { namespace: "default", name: "web" });
    await clock.advance(1000);
    expect(endpoints.list()).toEqual([]);
  }));

test(
  "250 pods fill three slices, and a change updates only the affected slice",
  () =>
    simulate(5, async (sim) => {
      const { client, clock, slices, readyEndpointCount, api } = startCluster(sim);
      await client.create(serviceKind, service());
      await client.create(deploymentKind, deploymentOf("web", { replicas: 250 }));
      await clock.runUntil(() => readyEndpointCount() === 250, 60_000);
      expect(
        slices
          .list()
          .map(({ endpoints }) => endpoints.length)
          .sort(),
      ).toEqual([100, 100, 50]);
      await clock.advance(5000);
      const before = new Map(slices.list().map(({ metadata }) => [metadata.name, metadata.resourceVersion]));
      const [victim] = slices.list()[0]?.endpoints ?? [];
      api.calls.length = 0;
      await client.delete(podKind, { namespace: "default", name: victim?.targetRef?.name ?? "" });
      await clock.advance(10);
      const changed = slices.list().filter(({ metadata }) => before.get(metadata.name) !== metadata.resourceVersion);
      expect(changed).toHaveLength(1);
    }),
  60_000,
);

test("ready endpoints have topology hints while trafficDistribution is set", () =>
  simulate(5, async (sim) => {
    const { client, clock, slices, readyEndpointCount } = startCluster(sim);
    await client.create(serviceKind, service({ trafficDistribution: "PreferSameNode" }));
    await client.create(deploymentKind, deploymentOf("web", { replicas: 1 }));
    await clock.runUntil(() => readyEndpointCount() === 1, 10_000, "a ready endpoint");
    const hints = () => slices.list()[0]?.endpoints[0]?.hints;
    expect(hints()?.forNodes).toEqual([{ name: "node-1" }]);
    await client.patch(serviceKind, { namespace: "default", name: "web" }, "application/merge-patch+json", {
      spec: { trafficDistribution: null },
    });
    await clock.runUntil(() => hints() === undefined, 5000, "no hints");
  }));
