import { describe, expect, test } from "bun:test";
import { allKinds } from "../../kinds/all.ts";
import { deploymentKind } from "../../kinds/apps/deployment.ts";
import type { HorizontalPodAutoscalerSpec, MetricSpec } from "../../kinds/autoscaling/autoscaler.ts";
import { horizontalPodAutoscalerKind } from "../../kinds/autoscaling/horizontal_pod_autoscaler.ts";
import { eventKind } from "../../kinds/core/event.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { podMetricsKind } from "../../kinds/metrics/usage.ts";
import { KindRegistry } from "../../kinds/registry.ts";
import { simulate } from "../../sim/simulation.ts";
import { deploymentOf, runFakeNode, type TestCluster, testCluster } from "../cluster.test_support.ts";
import { runDeploymentController } from "../workloads/deployment/controller.ts";
import { runReplicaSetController } from "../workloads/replica_set/controller.ts";
import { runAutoscalerController } from "./horizontal_pod_autoscaler.ts";
import type { ExtensionApiReader } from "./metrics.ts";

const webRef = { namespace: "default", name: "web" };
const scaleTargetRef = { apiVersion: "apps/v1", kind: "Deployment", name: "web" };
const cpu: MetricSpec = {
  type: "Resource",
  resource: { name: "cpu", target: { type: "Utilization", averageUtilization: 50 } },
};

/** Runs an autoscaler and its target Deployment on a fake node. The Deployment starts with `initialReplicas` pods. */
async function withAutoscaler(
  spec: Partial<HorizontalPodAutoscalerSpec>,
  readExtensionApi: ExtensionApiReader | undefined,
  check: (cluster: TestCluster, replicas: () => number | undefined) => Promise<void>,
  initialReplicas = 2,
): Promise<void> {
  await simulate(1, async (sim) => {
    const cluster = testCluster(sim);
    const { client, api } = cluster;
    runFakeNode(cluster, { readyAfterMs: () => 500 });
    const kinds = new KindRegistry(allKinds);
    cluster.run(runDeploymentController, runReplicaSetController, (context, signal) =>
      runAutoscalerController({ ...context, kinds, readExtensionApi }, signal),
    );
    await client.create(deploymentKind, deploymentOf("web", { replicas: initialReplicas }));
    const fullSpec = { minReplicas: 1, maxReplicas: 8, scaleTargetRef, metrics: [cpu], ...spec };
    await client.create(horizontalPodAutoscalerKind, { metadata: { ...webRef, generation: 1 }, spec: fullSpec });
    await check(cluster, () => api.stored(deploymentKind)[0]?.spec.replicas);
  });
}

const statusOf = ({ api }: TestCluster) => api.stored(horizontalPodAutoscalerKind)[0]?.status;
const conditions = (cluster: TestCluster) =>
  (statusOf(cluster)?.conditions ?? []).map(({ type, status, reason }) => `${type} ${status} ${reason}`);
const eventsOf = ({ api }: TestCluster) =>
  api
    .stored(eventKind)
    .filter(({ involvedObject }) => involvedObject.kind === "HorizontalPodAutoscaler")
    .map(({ reason, message }) => `${reason}: ${message}`);

const valueList = (pods: readonly string[], value: string) => ({
  items: pods.map((pod) => ({ describedObject: { name: pod }, timestamp: "2026-01-01T00:00:00Z", value })),
});

describe("an autoscaler", () => {
  test("scales up on a Pods metric, and down after five minutes", async () => {
    let load = "20";
    const requestedPaths = new Set<string>();
    let pods: readonly string[] = [];
    const read: ExtensionApiReader = async (path) => {
      requestedPaths.add(path);
      return path.includes("v1beta2") ? undefined : valueList(pods, load);
    };
    const metric = { name: "requests", selector: { matchLabels: { verb: "GET" } } };
    const target = { type: "AverageValue", averageValue: "10" };
    const metrics = [{ type: "Pods", pods: { metric, target } }];
    await withAutoscaler({ metrics }, read, async (cluster, replicas) => {
      const { clock, api } = cluster;
      api.afterCommit = () => {
        pods = api.stored(podKind).map(({ metadata }) => metadata.name);
      };
      await clock.runUntil(() => replicas() === 4, 60_000, "four replicas");
      expect(eventsOf(cluster)).toContain("SuccessfulRescale: New size: 4; reason: pods metric requests above target");
      load = "10";
      await clock.advance(30_000);
      expect(statusOf(cluster)?.currentMetrics).toEqual([
        { type: "Pods", pods: { metric, current: { averageValue: "10" } } },
      ]);
      load = "1";
      await clock.advance(240_000);
      expect(replicas()).toBe(4);
      expect(conditions(cluster)).toEqual([
        "AbleToScale True ScaleDownStabilized",
        "ScalingActive True ValidMetricFound",
        "ScalingLimited False DesiredWithinRange",
        "ScaledToZero False NotScaledToZero",
      ]);
      await clock.runUntil(() => replicas() === 1, 120_000, "one replica");
      const query = "?labelSelector=app%3Dweb&metricLabelSelector=verb%3DGET";
      const metricPath = "namespaces/default/pods/*/requests";
      expect([...requestedPaths].at(-1)).toBe(`/apis/custom.metrics.k8s.io/v1beta1/${metricPath}${query}`);
    });
  });

  test("scales to and from zero on an external metric, unless a user set the replicas to zero", async () => {
    let queueLength = "0";
    const read: ExtensionApiReader = async () => ({
      items: [{ timestamp: "2026-01-01T00:00:00Z", value: queueLength }],
    });
    const external = { metric: { name: "queued" }, target: { type: "AverageValue", averageValue: "10" } };
    const spec = { minReplicas: 0, metrics: [{ type: "External", external }] };
    await withAutoscaler(spec, read, async (cluster, replicas) => {
      const { clock, client } = cluster;
      await clock.runUntil(() => replicas() === 0, 400_000, "no pods");
      expect(conditions(cluster)).toContain("ScaledToZero True ScaledToZero");
      expect(statusOf(cluster)?.observedGeneration).toBe(1);
      await clock.advance(60_000);
      queueLength = "30";
      await clock.runUntil(() => replicas() === 3, 60_000, "three pods");
      await clock.advance(1000);
      await client.scale(deploymentKind, webRef, 0);
      await clock.advance(120_000);
      expect(replicas()).toBe(0);
      expect(conditions(cluster)).toContain("ScalingActive False ScalingDisabled");
    });
  });

  test("pauses if a user scales the target up from zero and then back to zero", async () => {
    let queueLength = "0";
    const read: ExtensionApiReader = async () => ({
      items: [{ timestamp: "2026-01-01T00:00:00Z", value: queueLength }],
    });
    const external = { metric: { name: "queued" }, target: { type: "AverageValue", averageValue: "10" } };
    const spec = { minReplicas: 0, metrics: [{ type: "External", external }] };
    await withAutoscaler(spec, read, async (cluster, replicas) => {
      const { clock, client } = cluster;
      await clock.runUntil(() => replicas() === 0, 400_000, "no pods");
      await clock.advance(1000);
      await client.scale(deploymentKind, webRef, 1);
      queueLength = "10";
      await clock.advance(60_000);
      await client.scale(deploymentKind, webRef, 0);
      await clock.advance(120_000);
      expect(replicas()).toBe(0);
      expect(conditions(cluster)).toContain("ScalingActive False ScalingDisabled");
    });
  });

  test("reads resource usage from metrics.k8s.io", async () => {
    const resource = { name: "memory", target: { type: "AverageValue", averageValue: "1Mi" } };
    await withAutoscaler({ metrics: [{ type: "Resource", resource }] }, undefined, async (cluster, replicas) => {
      const { client, informers, clock } = cluster;
      informers.of(podKind).on({
        add: ({ metadata }) => {
          const containers = [{ name: "main", usage: { cpu: "1", memory: "3Mi" } }];
          const sample = { containers, timestamp: "2026-01-01T00:00:00Z", window: "10s" };
          client.create(podMetricsKind, {
            metadata: { name: metadata.name, namespace: "default", labels: { app: "web" } },
            ...sample,
          });
        },
      });
      await clock.runUntil(() => replicas() === 4, 60_000, "the first scale-up");
      expect(statusOf(cluster)?.currentMetrics).toEqual([
        { type: "Resource", resource: { name: "memory", current: { averageValue: "3Mi" } } },
      ]);
    });
  });

  test("uses only the named container for a ContainerResource metric", async () => {
    const target = { type: "AverageValue", averageValue: "2Mi" };
    const metrics = [{ type: "ContainerResource", containerResource: { name: "memory", container: "main", target } }];
    await withAutoscaler({ metrics }, undefined, async (cluster, replicas) => {
      const { client, informers, clock } = cluster;
      informers.of(podKind).on({
        add: ({ metadata }) => {
          client.create(podMetricsKind, {
            metadata: { name: metadata.name, namespace: "default", labels: { app: "web" } },
            containers: [
              { name: "logs", usage: { memory: "50Mi" } },
              { name: "main", usage: { memory: "3Mi" } },
            ],
            timestamp: "2026-01-01T00:00:00Z",
            window: "10s",
          });
        },
      });
      await clock.runUntil(() => replicas() !== 2, 60_000, "the first scale-up");
      expect(replicas()).toBe(3);
      const containerResource = { name: "memory", container: "main", current: { averageValue: "3Mi" } };
      expect(statusOf(cluster)?.currentMetrics).toEqual([{ type: "ContainerResource", containerResource }]);
    });
  });

  for (const [target, current] of [
    [{ type: "Value", value: "20" }, { value: "30" }],
    [{ type: "AverageValue", averageValue: "10" }, { averageValue: "15" }],
  ] as const)
    test(`scales on an Object metric with the target type ${target.type}`, async () => {
      const describedObject = { apiVersion: "networking.k8s.io/v1", kind: "Ingress", name: "gate" };
      const metric = { name: "requests" };
      const metrics = [{ type: "Object", object: { describedObject, metric, target } }];
      const read: ExtensionApiReader = async () => valueList(["gate"], "30");
      await withAutoscaler({ metrics }, read, async (cluster, replicas) => {
        await cluster.clock.runUntil(() => replicas() !== 2, 60_000, "the first scale-up");
        expect(replicas()).toBe(3);
        expect(statusOf(cluster)?.currentMetrics).toEqual([
          { type: "Object", object: { describedObject, metric, current } },
        ]);
      });
    });

  test("queries metrics only in its own namespace, whatever names its spec contains", async () => {
    const target = { type: "AverageValue", averageValue: "10" };
    const objectMetric = (apiVersion: string, kind: string, name: string, metric = "hits"): MetricSpec => ({
      type: "Object",
      object: { describedObject: { apiVersion, kind, name }, metric: { name: metric }, target },
    });
    const metrics = [
      objectMetric("networking.k8s.io/v1", "Ingress", "gate"),
      objectMetric("v1", "Namespace", "neighbour"),
      objectMetric("v1", "Node", "boat"),
      objectMetric("v1", "Service", "..\\..\\neighbour", "a?b"),
      { type: "Pods", pods: { metric: { name: "a#b" }, target } },
      { type: "External", external: { metric: { name: "..\\neighbour\\queue|depth" }, target } },
    ];
    const requestedPaths = new Set<string>();
    const read: ExtensionApiReader = async (path) => {
      requestedPaths.add(new URL(path, "https://adapter").pathname.split("/").slice(4).join("/"));
      return { items: [] };
    };
    await withAutoscaler({ metrics }, read, async ({ clock }) => {
      await clock.advance(30_000);
      expect([...requestedPaths]).toEqual([
        "namespaces/default/ingresses.networking.k8s.io/gate/hits",
        "namespaces/default/metrics/hits",
        "namespaces/default/nodes/boat/hits",
        "namespaces/default/services/..%5C..%5Cneighbour/a%3Fb",
        "namespaces/default/pods/*/a%23b",
        "namespaces/default/..%5Cneighbour%5Cqueue%7Cdepth",
      ]);
    });
  });

  test("uses the larger replica count if two external metrics disagree", async () => {
    const read: ExtensionApiReader = async (path) => ({ items: [{ value: path.includes("queue") ? "70" : "3" }] });
    const external = (metric: string, target: MetricSpec["external"] & {}) => ({
      type: "External",
      external: { ...target, metric: { name: metric } },
    });
    const metrics = [
      external("queue", { metric: { name: "" }, target: { type: "AverageValue", averageValue: "10" } }),
      external("other", { metric: { name: "" }, target: { type: "Value", value: "3" } }),
    ];
    const behavior = {
      scaleUp: { selectPolicy: "Max", policies: [{ type: "Percent", value: 900, periodSeconds: 15 }] },
      scaleDown: { selectPolicy: "Max", policies: [{ type: "Percent", value: 100, periodSeconds: 15 }] },
    };
    await withAutoscaler({ metrics, behavior }, read, async ({ clock }, replicas) => {
      await clock.runUntil(() => replicas() === 7, 60_000, "7 replicas for a queue length of 70");
    });
  });

  test("enforces minReplicas even without metrics, but does not scale up a target that has zero replicas", async () => {
    await withAutoscaler({ minReplicas: 3 }, undefined, async (cluster, replicas) => {
      await cluster.clock.runUntil(() => replicas() === 3, 60_000, "the scale-up to minReplicas");
      expect(eventsOf(cluster)[0]).toBe(
        "SuccessfulRescale: New size: 3; reason: Current number of replicas below Spec.MinReplicas",
      );
    });
    const expectStaysAtZero = async (cluster: TestCluster, replicas: () => number | undefined) => {
      await cluster.clock.advance(60_000);
      expect([replicas(), conditions(cluster)]).toEqual([
        0,
        ["AbleToScale True SucceededGetScale", "ScalingActive False ScalingDisabled"],
      ]);
    };
    await withAutoscaler({}, undefined, expectStaysAtZero, 0);
  });

  test("reports an unavailable metric, and does not scale down while the metric is unavailable", async () => {
    const metric = { name: "qps" };
    const unavailable = { type: "External", external: { metric, target: { type: "Value", value: "1" } } };
    const idle = { type: "External", external: { metric: { name: "idle" }, target: { type: "Value", value: "100" } } };
    const read: ExtensionApiReader = async (path) => {
      if (path.includes("idle")) return { items: [{ value: "1" }] };
      throw new StatusError(404, "NotFound", "no such metric");
    };
    await withAutoscaler({ metrics: [unavailable, idle] }, read, async (cluster, replicas) => {
      await cluster.clock.advance(400_000);
      expect(replicas()).toBe(2);
      const message =
        "unable to get external metric default/qps/nil: unable to fetch metrics from external metrics API: no such metric";
      expect(eventsOf(cluster)).toEqual([
        `FailedGetExternalMetric: ${message}`,
        `FailedComputeMetricsReplicas: invalid metrics (1 invalid out of 2), first error is: failed to get qps external metric value: failed to get external metric qps: ${message}`,
      ]);
      expect(conditions(cluster)).toContain("ScalingActive False FailedGetExternalMetric");
    });
  });

  test("reports a target that it cannot scale", async () => {
    const targets: [kind: string, message: string][] = [
      ["Deploymint", 'no matches for kind "Deploymint" in group "apps"'],
      ["StatefulSet", 'statefulsets.apps "web" not found'],
    ];
    for (const [kind, message] of targets)
      await withAutoscaler({ scaleTargetRef: { ...scaleTargetRef, kind } }, undefined, async (cluster) => {
        await cluster.clock.advance(20_000);
        expect(eventsOf(cluster)).toEqual([`FailedGetScale: ${message}`]);
        expect(conditions(cluster)).toEqual(["AbleToScale False FailedGetScale"]);
      });
  });

  test("does not scale pods that another autoscaler also selects", async () => {
    await withAutoscaler({}, undefined, async (cluster) => {
      const spec = { minReplicas: 1, maxReplicas: 8, scaleTargetRef, metrics: [cpu] };
      await cluster.client.create(horizontalPodAutoscalerKind, { metadata: { ...webRef, name: "rival" }, spec });
      await cluster.clock.advance(60_000);
      expect(eventsOf(cluster)).toContain(
        "AmbiguousSelector: pods by selector app=web are controlled by multiple HPAs: [default/rival default/web]",
      );
    });
  });
});
