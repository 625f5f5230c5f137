import { describe, expect, test } from "bun:test";
import { deploymentKind } from "../apps/deployment.ts";
import { replicaSetKind } from "../apps/replica_set.ts";
import { endpointSliceKind } from "../discovery/endpoint_slice.ts";
import type { Kind, KubeObject } from "../kind.ts";
import { checkObject } from "../machinery/check.ts";
import { endpointsKind } from "./endpoints.ts";
import { namespaceKind } from "./namespace.ts";
import { nodeKind } from "./node.ts";
import { defaultPullPolicy, parseImage } from "./pod/image.ts";
import { podKind } from "./pod.ts";
import { secretKind } from "./secret.ts";
import { serviceKind } from "./service.ts";

/**
 * Type-checks an object and returns a copy with the API server's defaults. Pass `isCreate = false` to simulate an
 * update.
 */
function withDefaults<T extends KubeObject>(kind: Kind<T>, body: unknown, isCreate = true): T {
  const object = structuredClone(checkObject(kind, body).object);
  kind.defaults?.(object);
  if (isCreate) kind.prepareForCreate?.(object);
  return object;
}

const container = { name: "web", image: "nginx" };
const defaultedContainer = {
  name: "web",
  image: "nginx",
  imagePullPolicy: "Always",
  terminationMessagePath: "/dev/termination-log",
  terminationMessagePolicy: "File",
  resources: {},
};
const defaultedSpec = {
  restartPolicy: "Always",
  dnsPolicy: "ClusterFirst",
  securityContext: {},
  terminationGracePeriodSeconds: 30,
  schedulerName: "default-scheduler",
};

describe("a new pod", () => {
  test("gets all of Kubernetes' defaults", () => {
    expect<unknown>(withDefaults(podKind, { metadata: { name: "web" }, spec: { containers: [container] } })).toEqual({
      apiVersion: "v1",
      kind: "Pod",
      metadata: { name: "web" },
      spec: {
        ...defaultedSpec,
        containers: [defaultedContainer],
        enableServiceLinks: true,
        serviceAccount: "default",
        serviceAccountName: "default",
        priority: 0,
        preemptionPolicy: "PreemptLowerPriority",
        tolerations: [
          { key: "node.kubernetes.io/not-ready", operator: "Exists", effect: "NoExecute", tolerationSeconds: 300 },
          { key: "node.kubernetes.io/unreachable", operator: "Exists", effect: "NoExecute", tolerationSeconds: 300 },
        ],
      },
      status: { phase: "Pending", qosClass: "BestEffort" },
    });
  });

  test("keeps explicit values", () => {
    const spec = {
      restartPolicy: "Never",
      dnsPolicy: "None",
      terminationGracePeriodSeconds: 0,
      schedulerName: "mine",
      enableServiceLinks: false,
      serviceAccountName: "robot",
      priority: 7,
      securityContext: { runAsUser: 1 },
      tolerations: [{ operator: "Exists" }],
      containers: [{ ...container, imagePullPolicy: "Never", terminationMessagePath: "/x" }],
    };
    const { spec: result } = withDefaults(podKind, { spec });
    expect(result).toMatchObject(spec);
    expect(result?.serviceAccount).toBe("robot");
  });

  test("does not change when defaults are applied a second time", () => {
    const once = withDefaults(podKind, {
      spec: { containers: [{ ...container, livenessProbe: { httpGet: { port: 80 } } }] },
    });
    const twice = structuredClone(once);
    podKind.defaults?.(twice);
    expect(twice).toEqual(once);
  });

  test("defaults its requests to its limits", () => {
    const resources = { limits: { cpu: "1", memory: "1Gi" }, requests: { cpu: "100m" } };
    const { spec } = withDefaults(podKind, {
      spec: { containers: [{ ...container, resources }], initContainers: [{ ...container, resources }] },
    });
    for (const entry of [...(spec?.containers ?? []), ...(spec?.initContainers ?? [])])
      expect(entry.resources?.requests).toEqual({ cpu: "100m", memory: "1Gi" });
  });

  test("defaults hostPort to containerPort if it uses hostNetwork", () => {
    const ports = [{ containerPort: 80 }];
    const { spec } = withDefaults(podKind, { spec: { hostNetwork: true, containers: [{ ...container, ports }] } });
    expect(spec?.containers[0]?.ports).toEqual([{ containerPort: 80, hostPort: 80, protocol: "TCP" }]);
  });

  test("gets defaults in its probes, lifecycle hooks and field references", () => {
    const { spec } = withDefaults(podKind, {
      spec: {
        containers: [
          {
            ...container,
            livenessProbe: { httpGet: { port: 80 } },
            readinessProbe: { grpc: { port: 80 }, periodSeconds: 5 },
            lifecycle: { preStop: { httpGet: { port: 80 } } },
            env: [{ name: "A", valueFrom: { fieldRef: { fieldPath: "metadata.name" } } }],
          },
        ],
      },
    });
    const probeDefaults = { timeoutSeconds: 1, periodSeconds: 10, successThreshold: 1, failureThreshold: 3 };
    expect(spec?.containers[0]).toMatchObject({
      livenessProbe: { ...probeDefaults, httpGet: { port: 80, path: "/", scheme: "HTTP" } },
      readinessProbe: { ...probeDefaults, periodSeconds: 5, grpc: { port: 80, service: "" } },
      lifecycle: { preStop: { httpGet: { port: 80, path: "/", scheme: "HTTP" } } },
      env: [{ name: "A", valueFrom: { fieldRef: { apiVersion: "v1", fieldPath: "metadata.name" } } }],
    });
  });

  test("gets defaults in its volumes", () => {
    const { spec } = withDefaults(podKind, {
      spec: {
        containers: [container],
        volumes: [
          { name: "scratch" },
          { name: "host", hostPath: { path: "/x" } },
          { name: "secret", secret: { secretName: "s" } },
          { name: "config", configMap: { name: "c" } },
          { name: "all", projected: { sources: [{ serviceAccountToken: { path: "token" } }] } },
        ],
      },
    });
    expect<unknown>(spec?.volumes).toEqual([
      { name: "scratch", emptyDir: {} },
      { name: "host", hostPath: { path: "/x", type: "" } },
      { name: "secret", secret: { secretName: "s", defaultMode: 0o644 } },
      { name: "config", configMap: { name: "c", defaultMode: 0o644 } },
      {
        name: "all",
        projected: {
          defaultMode: 0o644,
          sources: [{ serviceAccountToken: { path: "token", expirationSeconds: 3600 } }],
        },
      },
    ]);
  });

  const resources = (limits: Record<string, string>, requests: Record<string, string> = {}) => ({ limits, requests });
  const qosCases: [string, unknown[], string][] = [
    ["BestEffort", [{}], "has no requests or limits"],
    ["Burstable", [{ resources: resources({}, { cpu: "1" }) }], "has a request but no limit"],
    [
      "Burstable",
      [{ resources: resources({ cpu: "1", memory: "1Gi" }) }, {}],
      "has limits on only one of its two containers",
    ],
    [
      "Burstable",
      [{ resources: resources({ cpu: "1", memory: "1Gi" }, { cpu: "500m" }) }],
      "requests less than its limit",
    ],
    ["Guaranteed", [{ resources: resources({ cpu: "1", memory: "1Gi" }) }], "has limits on all containers"],
    [
      "Guaranteed",
      [{ resources: resources({ cpu: "1", memory: "1Gi" }, { cpu: "1000m" }) }],
      "requests exactly its limit",
    ],
  ];
  for (const [qosClass, containers, description] of qosCases)
    test(`is ${qosClass} when it ${description}`, () => {
      const namedContainers = containers.map((entry, at) => ({ name: `c${at}`, image: "x", ...Object(entry) }));
      expect(withDefaults(podKind, { spec: { containers: namedContainers } }).status?.qosClass).toBe(qosClass);
    });

  test("keeps its QoS class if a status update omits it", () => {
    const written = withDefaults(podKind, { spec: { containers: [container] }, status: { phase: "Running" } }, false);
    expect(written.status).toEqual({ phase: "Running", qosClass: "BestEffort" });
  });

  test("gets the SchedulingGated condition if it has scheduling gates", () =>
    expect(
      withDefaults(podKind, { spec: { containers: [container], schedulingGates: [{ name: "a" }] } }).status?.conditions,
    ).toEqual([
      {
        type: "PodScheduled",
        status: "False",
        reason: "SchedulingGated",
        message: "Scheduling is blocked due to non-empty scheduling gates",
      },
    ]));
});

describe("an image without a pull policy", () => {
  const cases: [string, string][] = [
    ["nginx", "Always"],
    ["nginx:latest", "Always"],
    ["nginx:1.27", "IfNotPresent"],
    ["localhost:5000/nginx", "Always"],
    ["localhost:5000/nginx:1", "IfNotPresent"],
    ["nginx@sha256:abc", "IfNotPresent"],
    ["nginx:latest@sha256:abc", "Always"],
  ];
  for (const [image, policy] of cases)
    test(`gets the policy ${policy} for ${image}`, () => expect(defaultPullPolicy(image)).toBe(policy as "Always"));

  test("is parsed like a Docker image reference", () =>
    expect(parseImage("localhost:5000/a/b:c@sha256:d")).toEqual({
      repository: "localhost:5000/a/b",
      tag: "c",
      digest: "sha256:d",
    }));
});

describe("a pod template", () => {
  const selector = { matchLabels: { app: "web" } };
  const template = { metadata: { labels: { app: "web" } }, spec: { containers: [container] } };
  const defaultedTemplate = {
    metadata: { labels: { app: "web" } },
    spec: { ...defaultedSpec, containers: [defaultedContainer] },
  };

  test("gets pod defaults in a Deployment, except for fields set by admission", () => {
    expect<unknown>(withDefaults(deploymentKind, { metadata: { name: "web" }, spec: { selector, template } })).toEqual({
      apiVersion: "apps/v1",
      kind: "Deployment",
      metadata: { name: "web" },
      spec: {
        replicas: 1,
        selector,
        template: defaultedTemplate,
        strategy: { type: "RollingUpdate", rollingUpdate: { maxUnavailable: "25%", maxSurge: "25%" } },
        revisionHistoryLimit: 10,
        progressDeadlineSeconds: 600,
      },
      status: {},
    });
  });

  test("gets no rollingUpdate defaults in a Deployment with the Recreate strategy", () => {
    const { spec } = withDefaults(deploymentKind, {
      spec: { selector, template, replicas: 0, strategy: { type: "Recreate" } },
    });
    expect(spec?.strategy).toEqual({ type: "Recreate" });
    expect(spec?.replicas).toBe(0);
  });

  test("gets pod defaults in a ReplicaSet", () => {
    const { spec, status } = withDefaults(replicaSetKind, { spec: { selector, template } });
    expect<unknown>(spec).toEqual({ replicas: 1, selector, template: defaultedTemplate });
    expect(status).toEqual({ replicas: 0 });
  });
});

describe("a service", () => {
  const ports = [{ port: 80 }];

  test("gets all of Kubernetes' defaults, except for its cluster IP", () => {
    expect<unknown>(withDefaults(serviceKind, { spec: { ports, selector: { app: "web" } } })).toEqual({
      apiVersion: "v1",
      kind: "Service",
      spec: {
        type: "ClusterIP",
        ports: [{ port: 80, protocol: "TCP", targetPort: 80 }],
        selector: { app: "web" },
        sessionAffinity: "None",
        internalTrafficPolicy: "Cluster",
        ipFamilyPolicy: "SingleStack",
        ipFamilies: ["IPv4"],
      },
      status: { loadBalancer: {} },
    });
  });

  const cases: [string, Record<string, unknown>, Record<string, unknown>][] = [
    ["of type NodePort", { type: "NodePort", ports }, { externalTrafficPolicy: "Cluster" }],
    [
      "of type LoadBalancer",
      { type: "LoadBalancer", ports },
      { externalTrafficPolicy: "Cluster", allocateLoadBalancerNodePorts: true },
    ],
    [
      "with session affinity",
      { sessionAffinity: "ClientIP", ports },
      { sessionAffinityConfig: { clientIP: { timeoutSeconds: 10800 } } },
    ],
    [
      "with an explicit cluster IP",
      { clusterIP: "10.43.0.9", ports },
      { clusterIPs: ["10.43.0.9"], ipFamilies: ["IPv4"] },
    ],
    [
      "that is headless and has a selector",
      { clusterIP: "None", selector: { app: "web" }, ports },
      { clusterIPs: ["None"], ipFamilyPolicy: "SingleStack" },
    ],
    [
      "that is headless and has no selector",
      { clusterIP: "None", ports },
      { clusterIPs: ["None"], ipFamilyPolicy: "RequireDualStack", ipFamilies: ["IPv4", "IPv6"] },
    ],
  ];
  for (const [description, spec, expected] of cases)
    test(`${description} gets the matching defaults`, () =>
      expect(withDefaults(serviceKind, { spec }).spec).toMatchObject(expected));

  test("of type ExternalName gets no IP family", () => {
    const { spec } = withDefaults(serviceKind, { spec: { type: "ExternalName", externalName: "a.example.com" } });
    expect<unknown>(spec).toEqual({ type: "ExternalName", externalName: "a.example.com", sessionAffinity: "None" });
  });
});

test("a Secret's stringData is merged into data, and its type defaults to Opaque", () => {
  const { type, data, stringData } = withDefaults(secretKind, {
    data: { a: "YQ==", b: "Yg==" },
    stringData: { a: "hé" },
  });
  expect({ type, data, stringData }).toEqual({ type: "Opaque", data: { a: "aMOp", b: "Yg==" }, stringData: undefined });
});

test("a new Namespace is Active, and gets the name label and the kubernetes finalizer", () => {
  expect<unknown>(withDefaults(namespaceKind, { metadata: { name: "team", labels: { a: "b" } } })).toEqual({
    apiVersion: "v1",
    kind: "Namespace",
    metadata: { name: "team", labels: { a: "b", "kubernetes.io/metadata.name": "team" } },
    spec: { finalizers: ["kubernetes"] },
    status: { phase: "Active" },
  });
});

test("a Node's allocatable defaults to its capacity", () =>
  expect(withDefaults(nodeKind, { status: { capacity: { cpu: "4" } } }).status?.allocatable).toEqual({ cpu: "4" }));

test("endpoint ports default to TCP", () => {
  expect(withDefaults(endpointsKind, { subsets: [{ ports: [{ port: 80 }] }] }).subsets).toEqual([
    { ports: [{ port: 80, protocol: "TCP" }] },
  ]);
  expect(withDefaults(endpointSliceKind, { addressType: "IPv4", ports: [{ port: 80 }] }).ports).toEqual([
    { name: "", port: 80, protocol: "TCP" },
  ]);
});
