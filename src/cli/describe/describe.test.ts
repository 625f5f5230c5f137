import { describe, expect, test } from "bun:test";
import { type Responder, wherry } from "../cluster.test_support.ts";

const pod = {
  apiVersion: "v1",
  kind: "Pod",
  metadata: {
    name: "web-1",
    namespace: "default",
    uid: "u",
    creationTimestamp: "2026-11-23T11:55:00Z",
    labels: { app: "web", tier: "front" },
    annotations: { note: "checked" },
    ownerReferences: [{ kind: "ReplicaSet", name: "web", uid: "r", controller: true }],
  },
  spec: {
    nodeName: "boat",
    serviceAccountName: "default",
    containers: [
      {
        name: "nginx",
        image: "nginx",
        ports: [{ containerPort: 80, protocol: "TCP" }],
        command: ["nginx", "-g"],
        env: [
          { name: "A", value: "b" },
          { name: "C", valueFrom: { secretKeyRef: { name: "s", key: "k" } } },
        ],
        resources: { requests: { cpu: "100m", memory: "64Mi" } },
        readinessProbe: { httpGet: { path: "/", port: 80, scheme: "HTTP" }, periodSeconds: 5 },
        volumeMounts: [{ name: "scratch", mountPath: "/tmp" }],
      },
    ],
    volumes: [{ name: "scratch", emptyDir: {} }],
    tolerations: [
      { key: "node.kubernetes.io/not-ready", operator: "Exists", effect: "NoExecute", tolerationSeconds: 300 },
    ],
  },
  status: {
    phase: "Running",
    hostIP: "192.0.2.7",
    podIP: "10.42.0.2",
    podIPs: [{ ip: "10.42.0.2" }],
    startTime: "2026-11-23T11:55:01Z",
    qosClass: "Burstable",
    conditions: [
      { type: "PodReadyToStartContainers", status: "True" },
      { type: "Ready", status: "True" },
    ],
    containerStatuses: [
      {
        name: "nginx",
        ready: true,
        restartCount: 1,
        image: "nginx",
        containerID: "docker://abc",
        imageID: "docker://sha256:def",
        state: { running: { startedAt: "2026-11-23T11:55:03Z" } },
        lastState: {
          terminated: {
            exitCode: 1,
            reason: "Error",
            startedAt: "2026-11-23T11:55:01Z",
            finishedAt: "2026-11-23T11:55:02Z",
          },
        },
      },
    ],
  },
};
const events = {
  items: [
    {
      type: "Warning",
      reason: "BackOff",
      message: "Back-off restarting failed container",
      count: 3,
      firstTimestamp: "2026-11-23T11:56:00Z",
      lastTimestamp: "2026-11-23T11:59:30Z",
      source: { component: "kubelet" },
      involvedObject: { fieldPath: "spec.containers{nginx}" },
      metadata: { creationTimestamp: "2026-11-23T11:56:00Z" },
    },
    {
      type: "Normal",
      reason: "Scheduled",
      message: "Successfully assigned default/web-1 to boat",
      eventTime: "2026-11-23T11:55:00.000000Z",
      reportingComponent: "default-scheduler",
      involvedObject: {},
      metadata: { creationTimestamp: "2026-11-23T11:55:00Z" },
    },
  ],
};

const respond: Responder = ({ path }) => {
  if (path.includes("/events?")) return path.includes("involvedObject.uid=u") ? events : { items: [] };
  if (path.includes("/pods?"))
    return { items: path.includes("metadata.name=web-1") || !path.includes("metadata.name") ? [pod] : [] };
  return path.endsWith("/pods/web-1") ? pod : undefined;
};

describe("describe", () => {
  const golden = `Name:             web-1
Namespace:        default
Priority:         0
Service Account:  default
Node:             boat/192.0.2.7
Start Time:       Mon, 23 Nov 2026 11:55:01 +0000
Labels:           app=web
                  tier=front
Annotations:      note: checked
Status:           Running
IP:               10.42.0.2
IPs:
  IP:           10.42.0.2
Controlled By:  ReplicaSet/web
Containers:
  nginx:
    Container ID:  docker://abc
    Image:         nginx
    Image ID:      docker://sha256:def
    Port:          80/TCP
    Host Port:     0/TCP
    Command:
      nginx
      -g
    State:          Running
      Started:      Mon, 23 Nov 2026 11:55:03 +0000
    Last State:     Terminated
      Reason:       Error
      Exit Code:    1
      Started:      Mon, 23 Nov 2026 11:55:01 +0000
      Finished:     Mon, 23 Nov 2026 11:55:02 +0000
    Ready:          True
    Restart Count:  1
    Requests:
      cpu:      100m
      memory:   64Mi
    Readiness:  http-get http://:80/ delay=0s timeout=1s period=5s #success=1 #failure=3
    Environment:
      A:  b
      C:  <set to the key 'k' in secret 's'>  Optional: false
    Mounts:
      /tmp from scratch (rw)
Conditions:
  Type                        Status
  PodReadyToStartContainers   True 
  Ready                       True 
Volumes:
  scratch:
    Type:        EmptyDir (a temporary directory that shares a pod's lifetime)
    Medium:      
    SizeLimit:   <unset>
QoS Class:       Burstable
Node-Selectors:  <none>
Tolerations:     node.kubernetes.io/not-ready:NoExecute op=Exists for 300s
Events:
  Type     Reason     Age               From               Message
  ----     ------     ----              ----               -------
  Normal   Scheduled  5m                default-scheduler  Successfully assigned default/web-1 to boat
  Warning  BackOff    30s (x3 over 4m)  kubelet            spec.containers{nginx}: Back-off restarting failed container
`;

  test("describes a pod in kubectl's format", async () => {
    const { out, code } = await wherry(["describe", "pod", "web-1"], { respond });
    expect(out).toBe(golden);
    expect(code).toBe(0);
  });

  test("matches by name prefix, and describes all objects if no name is given", async () => {
    expect((await wherry(["describe", "pod", "web"], { respond })).out).toBe(`${golden}\n`);
    expect((await wherry(["describe", "pods"], { respond })).out).toBe(golden);
  });

  test("a missing object fails with the server's NotFound error", async () => {
    expect(await wherry(["describe", "pod", "missing"], { respond })).toMatchObject({
      code: 1,
      err: 'Error from server (NotFound): pods "missing" not found\n',
    });
  });

  test("shows a waiting container's reason, and a node's pods in kubectl's columns", async () => {
    const waiting = { reason: "CrashLoopBackOff", message: "back-off 20s" };
    const crashingPod = {
      apiVersion: "v1",
      kind: "Pod",
      metadata: { name: "crash", namespace: "default", uid: "u" },
      spec: { nodeName: "boat", containers: [{ name: "main", image: "busybox" }] },
      status: { phase: "Running", containerStatuses: [{ name: "main", state: { waiting } }] },
    };
    const status = { nodeInfo: {}, addresses: [], conditions: [], capacity: {}, allocatable: { cpu: "2" } };
    const node = { apiVersion: "v1", kind: "Node", metadata: { name: "boat", uid: "n" }, spec: {}, status };
    const respond: Responder = ({ path }) => {
      if (path.includes("/events")) return { items: [] };
      if (path.includes("/pods/crash")) return crashingPod;
      if (path.includes("/pods")) return { items: [crashingPod] };
      if (path.includes("/nodes/boat")) return node;
      return path.includes("/nodes?") ? { items: [node] } : undefined;
    };
    const podOutput = (await wherry(["describe", "pod", "crash"], { respond })).out;
    expect(podOutput).toMatch(/State: +Waiting\n +Reason: +CrashLoopBackOff\n +Ready:/);
    const { out, err } = await wherry(["describe", "node", "boat"], { respond });
    expect(err).toBe("");
    expect(out).toMatch(/\n {2}default +crash {4}0 \(0%\) /);
  });

  test("shows the sizes of a Secret's values, but not their contents", async () => {
    const secret = {
      metadata: { name: "s", namespace: "default" },
      type: "Opaque",
      data: { password: "c3dvcmRmaXNo" },
    };
    const { out } = await wherry(["describe", "secret", "s"], {
      respond: ({ path }) => (path.includes("?") ? { items: [secret] } : secret),
    });
    expect(out).toContain("password:  9 bytes");
    expect(out).not.toContain("swordfish");
    expect(out).not.toContain("c3dvcmRmaXNo");
  });

  test("the output for Endpoints, EndpointSlices and the generic describer matches kubectl", async () => {
    const metadata = { name: "web", namespace: "default", uid: "u1", labels: { app: "web" } };
    const describeOutput = async (type: string, object: object) => {
      const respondWithObject: Responder = ({ path }) =>
        path.includes("/events?") ? { items: [] } : path.includes("?") ? { items: [object] } : object;
      return (await wherry(["describe", type, "web"], { respond: respondWithObject })).out;
    };
    const subsets = [{ addresses: [{ ip: "10.42.0.3" }], ports: [{ port: 80, protocol: "TCP" }] }];
    expect(await describeOutput("endpoints", { apiVersion: "v1", kind: "Endpoints", metadata, subsets })).toBe(
      [
        "Name:         web",
        "Namespace:    default",
        "Labels:       app=web",
        "Annotations:  <none>",
        "Subsets:",
        "  Addresses:          10.42.0.3",
        "  NotReadyAddresses:  <none>",
        "  Ports:",
        "    Name     Port  Protocol",
        "    ----     ----  --------",
        "    <unset>  80    TCP",
        "",
        "Events:  <none>",
        "",
      ].join("\n"),
    );
    const slice = {
      apiVersion: "discovery.k8s.io/v1",
      kind: "EndpointSlice",
      metadata,
      addressType: "IPv4",
      ports: [{ name: "", port: 80, protocol: "TCP" }],
      endpoints: [
        {
          addresses: ["10.42.0.3"],
          conditions: { ready: true },
          nodeName: "boat",
          targetRef: { kind: "Pod", name: "web-1" },
        },
      ],
    };
    expect(await describeOutput("endpointslice", slice)).toEndWith(
      [
        "AddressType:  IPv4",
        "Ports:",
        "  Name     Port  Protocol",
        "  ----     ----  --------",
        "  <unset>  80    TCP",
        "Endpoints:",
        "  - Addresses:  10.42.0.3",
        "    Conditions:",
        "      Ready:    true",
        "    Hostname:   <unset>",
        "    TargetRef:  Pod/web-1",
        "    NodeName:   boat",
        "    Zone:       <unset>",
        "Events:         <none>",
        "",
      ].join("\n"),
    );
    const owner = { apiVersion: "v1", kind: "Node", name: "boat", uid: "n" };
    const lease = {
      apiVersion: "coordination.k8s.io/v1",
      kind: "Lease",
      metadata: { ...metadata, ownerReferences: [owner] },
      spec: { holderIdentity: "boat" },
    };
    expect(await describeOutput("lease", lease)).toEndWith(
      [
        "API Version:  coordination.k8s.io/v1",
        "Kind:         Lease",
        "Metadata:",
        "  Owner References:",
        "    API Version:  v1",
        "    Kind:         Node",
        "    Name:         boat",
        "    UID:          n",
        "  UID:            u1",
        "Spec:",
        "  Holder Identity:  boat",
        "Events:             <none>",
        "",
      ].join("\n"),
    );
  });
});

describe("describe for workloads", () => {
  const template = { metadata: { labels: { app: "db" } }, spec: { containers: [{ name: "a", image: "x" }] } };
  const metadata = { name: "db", namespace: "default", uid: "u", creationTimestamp: "2026-11-23T11:55:00Z" };
  const describeOutput = async (type: string, object: Record<string, unknown>) => {
    const respond: Responder = ({ path }) => (path.endsWith("/db") ? { metadata, ...object } : { items: [] });
    return (await wherry(["describe", type, "db"], { respond })).out;
  };

  test("shows a StatefulSet's volume claim templates", async () => {
    const claim = {
      metadata: { name: "data" },
      spec: { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } },
    };
    const spec = { replicas: 2, selector: { matchLabels: { app: "db" } }, template, volumeClaimTemplates: [claim] };
    expect(await describeOutput("sts", { spec, status: { replicas: 1 } })).toContain(
      [
        "Volume Claims:",
        "  Name:          data",
        "  StorageClass:  ",
        "  Labels:        <none>",
        "  Annotations:   <none>",
        "  Capacity:      1Gi",
        "  Access Modes:  [ReadWriteOnce]",
      ].join("\n"),
    );
  });

  test("shows a Job's duration and pod counts", async () => {
    const status = {
      startTime: "2026-11-23T11:55:00Z",
      completionTime: "2026-11-23T11:56:30Z",
      succeeded: 1,
      ready: 0,
    };
    const out = await describeOutput("job", { spec: { completions: 1, parallelism: 1, template }, status });
    expect(out).toContain("Duration:       90s\nPods Statuses:  0 Active (0 Ready) / 1 Succeeded / 0 Failed\n");
  });

  test("shows an autoscaler's metrics, scaling behaviour and conditions", async () => {
    const metric = { name: "qps" };
    const describedObject = { apiVersion: "v1", kind: "Service", name: "s" };
    const percent = { type: "Utilization", averageUtilization: 80 };
    const metrics = [
      { type: "Resource", resource: { name: "cpu", target: percent } },
      { type: "ContainerResource", containerResource: { name: "memory", container: "x", target: percent } },
      { type: "Pods", pods: { metric, target: { type: "AverageValue", averageValue: "5" } } },
      { type: "Object", object: { metric, describedObject, target: { type: "Value", value: "5" } } },
      { type: "External", external: { metric, target: { type: "AverageValue", averageValue: "5" } } },
    ];
    const current = { averageUtilization: 6, averageValue: "268Ki" };
    const rules = { selectPolicy: "Max", policies: [{ type: "Percent", value: 100, periodSeconds: 15 }] };
    const out = await describeOutput("hpa", {
      spec: {
        minReplicas: 1,
        maxReplicas: 3,
        scaleTargetRef: { apiVersion: "apps/v1", kind: "Deployment", name: "web" },
        metrics,
        behavior: { scaleUp: { ...rules, stabilizationWindowSeconds: 0 }, scaleDown: rules },
      },
      status: {
        currentReplicas: 1,
        desiredReplicas: 2,
        currentMetrics: [{ type: "" }, { type: "ContainerResource", containerResource: { name: "memory", current } }],
        conditions: [{ type: "AbleToScale", status: "True", reason: "SucceededRescale", message: "it did" }],
      },
    });
    expect(out.split("\n").slice(5)).toEqual([
      "Reference:                                                                 Deployment/web",
      "Metrics:                                                                   ( current / target )",
      "  resource cpu on pods  (as a percentage of request):                      <unknown> / 80%",
      '  resource memory of container "x" on pods  (as a percentage of request):  6% (268Ki) / 80%',
      '  "qps" on pods:                                                           <unknown> / 5',
      '  "qps" on Service/s (target value):                                       <unknown> / 5',
      '  "qps" (target average value):                                            <unknown> / 5',
      "Min replicas:                                                              1",
      "Max replicas:                                                              3",
      "Behavior:",
      "  Scale Up:",
      "    Stabilization Window: 0 seconds",
      "    Select Policy: Max",
      "    Policies:",
      "      - Type: Percent  Value: 100  Period: 15 seconds",
      "  Scale Down:",
      "    Select Policy: Max",
      "    Policies:",
      "      - Type: Percent  Value: 100  Period: 15 seconds",
      "Deployment pods:       1 current / 2 desired",
      "Conditions:",
      "  Type         Status  Reason            Message",
      "  ----         ------  ------            -------",
      "  AbleToScale  True    SucceededRescale  it did",
      "Events:        <none>",
      "",
    ]);
  });
});
