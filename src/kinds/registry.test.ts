import { describe, expect, test } from "bun:test";
import { allKinds } from "./all.ts";
import { KindRegistry } from "./registry.ts";

const registry = new KindRegistry(allKinds);

describe("the registry", () => {
  const names: [string, string][] = [
    ["po", "Pod"],
    ["pod", "Pod"],
    ["Pods", "Pod"],
    ["deploy", "Deployment"],
    ["deployments.apps", "Deployment"],
    ["deployment.v1.apps", "Deployment"],
    ["rs", "ReplicaSet"],
    ["svc", "Service"],
    ["ep", "Endpoints"],
    ["endpointslices.discovery.k8s.io", "EndpointSlice"],
    ["cm", "ConfigMap"],
    ["sa", "ServiceAccount"],
    ["ev", "Event"],
    ["no", "Node"],
    ["ns", "Namespace"],
    ["lease", "Lease"],
    ["sts", "StatefulSet"],
    ["ds", "DaemonSet"],
    ["rc", "ReplicationController"],
    ["cj", "CronJob"],
    ["pdb", "PodDisruptionBudget"],
    ["pv", "PersistentVolume"],
    ["pvc", "PersistentVolumeClaim"],
    ["cs", "ComponentStatus"],
  ];
  for (const [name, kind] of names)
    test(`finds ${kind} by ${name}`, () => expect(registry.byName(name)?.kind).toBe(kind));

  test("returns undefined for an unknown name", () => {
    expect(registry.byName("toaster")).toBeUndefined();
    expect(registry.byName("constructor")).toBeUndefined();
  });

  test("returns the preferred version unless the name specifies one", () => {
    expect(registry.byName("hpa")?.version).toBe("v2");
    expect(registry.byName("hpa.v1.autoscaling")?.version).toBe("v1");
    expect(registry.byName("events.events.k8s.io")?.group).toBe("events.k8s.io");
  });

  test("finds a kind by group, version and plural, or by apiVersion and kind", () => {
    expect(registry.byResource("", "v1", "pods")?.kind).toBe("Pod");
    expect(registry.byResource("apps", "v1", "pods")).toBeUndefined();
    expect(registry.byKind("apps/v1", "Deployment")?.plural).toBe("deployments");
    expect(registry.byKind("v1", "Deployment")).toBeUndefined();
  });

  test('lists the same kinds in the "all" category as kubectl get all', () => {
    const kinds = registry.inCategory("all").map(({ kind }) => kind);
    expect(kinds.sort()).toEqual([
      "CronJob",
      "DaemonSet",
      "Deployment",
      "HorizontalPodAutoscaler",
      "Job",
      "Pod",
      "ReplicaSet",
      "ReplicationController",
      "Service",
      "StatefulSet",
    ]);
  });

  test("contains each kind exactly once", () => {
    expect(new Set(allKinds.map(({ apiVersion, kind }) => `${apiVersion}/${kind}`)).size).toBe(allKinds.length);
    for (const kind of allKinds) expect(registry.names()).toContain(kind.plural);
  });
});
