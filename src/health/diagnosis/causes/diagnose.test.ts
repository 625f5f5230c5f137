import { describe, expect, test } from "bun:test";
import type { Event } from "../../../kinds/core/event_versions.ts";
import type { Pod } from "../../../kinds/core/pod.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { composeProjectLabel } from "../../../wherry_api/deploy/compose_label.ts";
import { databaseSetupCondition } from "../../../wherry_api/deploy/database_setup.ts";
import { ceilingAnnotation } from "../../../wherry_api/node/memory_ceiling.ts";
import { composeServiceLabel } from "../../../wherry_api/storage/image_volumes.ts";
import type { Observation } from "../observation.ts";
import { diagnosisForOwner } from "../owner_diagnosis.ts";
import { kubernetesTerms } from "../terms.ts";
import { diagnose } from "./diagnose.ts";

const nowMs = Date.parse("2026-11-23T03:00:00Z");
const timeAgo = (minutesAgo: number) => new Date(nowMs - minutesAgo * 60_000).toISOString().replace(".000", "");

interface Overrides {
  readonly container?: object;
  readonly spec?: object;
  readonly status?: object;
  readonly containerStatus?: object;
  readonly events?: readonly (readonly [kind: string, name: string, reason: string, message: string])[];
  readonly observation?: object;
}

/** An app "shop" with one pod on the node "n1". It is healthy, except for the given overrides. */
function observeShop({ container, spec, status, containerStatus, events = [], observation }: Overrides): Observation {
  const app = { name: "app", image: "shop:1", ...container };
  const ready = containerStatus === undefined && status === undefined;
  const pod = {
    metadata: { name: "shop-1", namespace: "default", labels: { app: "shop" }, creationTimestamp: timeAgo(60) },
    spec: { nodeName: "n1", containers: [app], ...spec },
    status: {
      phase: "Running",
      conditions: [{ type: "Ready", status: ready ? "True" : "False" }],
      containerStatuses: [{ name: "app", ready, restartCount: 0, state: { running: {} }, ...containerStatus }],
      ...status,
    },
  };
  const workload = {
    kind: "Deployment",
    typeName: "deployment",
    name: "shop",
    namespace: "default",
    uid: "u",
    replicas: 1,
    template: pod.spec,
    labels: { app: "shop" },
    dependentNames: ["shop-7"],
    revisions: [],
  };
  const eventObjects = events.map(([kind, name, reason, message]) => ({
    metadata: { name: `${name}.1`, creationTimestamp: timeAgo(1) },
    involvedObject: { kind, name },
    reason,
    message,
  }));
  const node = { metadata: { name: "n1" }, spec: {}, status: { conditions: [{ type: "Ready", status: "True" }] } };
  return {
    nowMs,
    terms: kubernetesTerms,
    subject: { kind: "Deployment", typeName: "deployment", name: "shop", namespace: "default" },
    workload,
    // Safe casts: the diagnosis reads no other fields.
    pods: [pod as unknown as Observed<Pod>],
    events: eventObjects as unknown as readonly Observed<Event>[],
    nodes: [node],
    services: [],
    claims: [],
    storageClasses: [],
    configObjects: [],
    lastLogLines: [],
    usage: [],
    pastEvents: [],
    ...observation,
  } as unknown as Observation;
}

const waiting = (reason: string, message = "") => ({ state: { waiting: { reason, message } } });
const crashing = (termination: object) => ({
  restartCount: 4,
  lastState: { terminated: { exitCode: 1, finishedAt: timeAgo(1), ...termination } },
  ...waiting("CrashLoopBackOff"),
});
const service = (selector: object, port: object) => ({
  services: [{ metadata: { name: "shop", namespace: "default" }, spec: { selector, ports: [port] } }],
});
const unscheduled = { spec: { nodeName: undefined } };

/** Broken applications, each with its expected cause and the suggested command. */
const brokenApps: readonly (readonly [name: string, given: Overrides, id: string, command: string])[] = [
  [
    "an image that does not exist",
    { containerStatus: waiting("ImagePullBackOff", "manifest for shop:1 not found: manifest unknown") },
    "WrongImage",
    "wherry set image deployment/shop app=NAME:TAG -n default",
  ],
  [
    "a registry's rate limit",
    { containerStatus: waiting("ErrImagePull", "toomanyrequests: You have reached your pull rate limit") },
    "RegistryRateLimit",
    "wherry push shop:1",
  ],
  [
    "a registry that fails",
    { containerStatus: waiting("ErrImagePull", "received unexpected HTTP status: 503 Service Unavailable") },
    "RegistryAway",
    "wherry push shop:1",
  ],
  [
    "a registry with an untrusted certificate",
    { containerStatus: waiting("ErrImagePull", "x509: certificate signed by unknown authority") },
    "RegistryAway",
    "wherry push shop:1",
  ],
  [
    "no disk space for an image",
    { containerStatus: waiting("ErrImagePull", "failed to register layer: no space left on device") },
    "DiskFull",
    "wherry images prune",
  ],
  [
    "a runtime that the node does not have",
    {
      containerStatus: waiting("ContainerCreating", ""),
      events: [["Pod", "shop-1", "FailedCreatePodSandBox", 'no runtime for "runsc" is configured']],
    },
    "CannotStart",
    "wherry describe pod/shop-1 -n default",
  ],
  [
    "a Secret that is missing",
    {
      container: { env: [{ name: "P", valueFrom: { secretKeyRef: { name: "login", key: "password" } } }] },
      containerStatus: waiting("CreateContainerConfigError", 'secret "login" not found'),
    },
    "MissingObject",
    "wherry create secret generic login --from-literal=password=VALUE -n default",
  ],
  [
    "too little memory",
    {
      container: { resources: { limits: { memory: "64Mi" } } },
      containerStatus: crashing({ exitCode: 137, reason: "OOMKilled" }),
    },
    "OutOfMemory",
    "wherry set resources deployment/shop -c app --limits=memory=128Mi -n default",
  ],
  [
    "a probe that fails",
    {
      container: { livenessProbe: { httpGet: { path: "/up", port: 80 } } },
      containerStatus: crashing({ exitCode: 0 }),
      events: [
        ["Pod", "shop-1", "Unhealthy", "Liveness probe failed: HTTP probe failed with statuscode: 404"],
        ["Pod", "shop-1", "Killing", "Container app failed liveness probe, will be restarted"],
      ],
    },
    "FailingProbe",
    "wherry edit deployment/shop -n default",
  ],
  [
    "a full disk",
    {
      containerStatus: crashing({ exitCode: 1 }),
      observation: { lastLogLines: [{ pod: "shop-1", container: "app", lines: ["write: No space left on device"] }] },
    },
    "DiskFull",
    "docker system df",
  ],
  [
    "a full host path whose name has shell syntax",
    {
      container: { volumeMounts: [{ name: "data", mountPath: "/data" }] },
      spec: { volumes: [{ name: "data", hostPath: { path: "/srv/my shop; $(id)" } }] },
      containerStatus: crashing({ exitCode: 1 }),
      observation: { lastLogLines: [{ pod: "shop-1", container: "app", lines: ["/data/a: No space left on device"] }] },
    },
    "DiskFull",
    "df -h '/srv/my shop; $(id)'",
  ],
  [
    "a Service that selects no pod",
    { observation: service({ app: "stop" }, { port: 80 }) },
    "NoEndpoints",
    `wherry patch service shop -p '{"spec":{"selector":{"app":"shop"}}}' -n default`,
  ],
  [
    "a Service that targets the wrong port",
    {
      container: { ports: [{ containerPort: 80 }] },
      observation: {
        ...service({ app: "shop" }, { port: 80, targetPort: 8080 }),
        portChecks: [
          {
            namespace: "default",
            pod: "shop-1",
            port: 8080,
            result: "closed",
            listening: [{ address: "0.0.0.0", port: 80 }],
          },
        ],
      },
    },
    "WrongPort",
    `wherry patch service shop --type=json -p '[{"op":"add","path":"/spec/ports/0/targetPort","value":80}]' -n default`,
  ],
  [
    "a quota that is used up",
    {
      events: [
        [
          "ReplicaSet",
          "shop-7",
          "FailedCreate",
          'pods "shop-2" is forbidden: exceeded quota: small, requested: memory=1Gi,pods=1, used: memory=1Gi,pods=1, limited: memory=1Gi,pods=1',
        ],
      ],
      observation: { pods: [] },
    },
    "Quota",
    `wherry patch quota small --type=merge -p '{"spec":{"hard":{"memory":"2Gi","pods":"2"}}}' -n default`,
  ],
  [
    "a claim without a volume",
    {
      ...unscheduled,
      spec: { nodeName: undefined, volumes: [{ name: "v", persistentVolumeClaim: { claimName: "data" } }] },
      status: { phase: "Pending", conditions: [{ type: "PodScheduled", status: "False" }], containerStatuses: [] },
      observation: {
        claims: [{ metadata: { name: "data" }, spec: { storageClassName: "fast" }, status: { phase: "Pending" } }],
        storageClasses: [{ metadata: { name: "local-path" } }],
      },
    },
    "UnboundClaim",
    "wherry delete pvc data -n default",
  ],
  [
    "a node that is lost",
    {
      status: { conditions: [{ type: "Ready", status: "False" }] },
      observation: {
        nodes: [{ metadata: { name: "n1" }, spec: {}, status: { conditions: [{ type: "Ready", status: "Unknown" }] } }],
      },
    },
    "NodeLost",
    "systemctl restart wherry",
  ],
];

describe("a diagnosis names the cause and suggests a command", () => {
  for (const [name, overrides, id, command] of brokenApps)
    test(name, () => {
      const { causes, healthy } = diagnose(observeShop(overrides));
      expect(healthy).toBe(false);
      expect([causes[0]?.id, causes[0]?.remedy.command]).toEqual([id, command]);
    });
});

test("a healthy app has no causes", () => {
  expect(diagnose(observeShop({}))).toMatchObject({ healthy: true, causes: [], state: "1 of 1 pods ready" });
});

test("a recently restarted container is reported, although it is ready now", () => {
  const lastState = { terminated: { exitCode: 137, reason: "OOMKilled", finishedAt: timeAgo(1) } };
  const observation = observeShop({
    container: { resources: { limits: { memory: "64Mi" } } },
    status: { conditions: [{ type: "Ready", status: "True" }] },
    containerStatus: { ready: true, restartCount: 1, lastState },
  });
  expect(diagnose(observation).causes[0]?.id).toBe("OutOfMemory");
});

test("a kill of a service that has the memory ceiling names it, and the --memory command for the app's origin", () => {
  const base = observeShop({ containerStatus: crashing({ exitCode: 137, reason: "OOMKilled" }) });
  const withMetadata = <T extends { metadata: object }>(objects: readonly T[], more: object) =>
    objects.map((one) => ({ ...one, metadata: { ...one.metadata, ...more } }));
  const diagnosis = diagnose({
    ...base,
    pods: withMetadata(base.pods, { labels: { [composeProjectLabel]: "shop" } }),
    nodes: withMetadata(base.nodes, { annotations: { [ceilingAnnotation]: "2000000000" } }),
  });
  const app = { name: "shop", namespace: "shop", origin: { type: "saved" } } as const;
  const [cause] = diagnosisForOwner(diagnosis, app, "app").causes;
  expect(cause?.summary).toContain("its ceiling, which is the server's memory (2.0 GB)");
  expect(cause?.remedy.command).toBe("wherry deploy --name shop --saved-files --memory app=SIZE");
});

test("the timeline lists changes in order and merges repeated steps", () => {
  const template = (image: string) => ({ containers: [{ name: "app", image }] });
  const base = observeShop({ containerStatus: crashing({}) });
  const revisions = [
    { number: 1, atMs: nowMs - 50 * 60_000, template: template("shop:1") },
    { number: 2, atMs: nowMs - 5 * 60_000, template: template("shop:2") },
  ];
  const diagnosis = diagnose({
    ...base,
    workload: base.workload && { ...base.workload, revisions },
    configObjects: [{ kind: "Secret", name: "login", createdMs: nowMs - 90 * 60_000, changedMs: nowMs - 3 * 60_000 }],
  });
  expect(diagnosis.timeline.map(({ text, count }) => [text, count])).toEqual([
    ["revision 1 was created with shop:1", 1],
    ["revision 2 changed the image of app from shop:1 to shop:2", 1],
    ["the Secret login was changed", 1],
    ["the container app exited: exit code 1", 4],
  ]);
  expect(diagnosis.causes[0]?.remedy.command).toBe("wherry rollout undo deployment/shop -n default");
  const labels = { "compose.wherry.io/project": "store" };
  const ofProject = diagnose({ ...base, workload: base.workload && { ...base.workload, revisions, labels } });
  expect(ofProject.causes[0]?.remedy.command).toBe("wherry rollback store -n default");
});

test("a crash appears once in the timeline even if an older Wherry version worded its event differently", () => {
  const legacyEvent = {
    metadata: { name: "shop-1", creationTimestamp: timeAgo(1) },
    involvedObject: { kind: "Pod", name: "shop-1" },
    reason: "ContainerCrashed",
    message: "the container app ended: exit code 143, it was told to end",
  };
  const diagnosis = diagnose(
    observeShop({ containerStatus: crashing({ exitCode: 143 }), observation: { pastEvents: [legacyEvent] } }),
  );
  expect(diagnosis.timeline.map(({ text }) => text)).toEqual([
    "the container app exited: exit code 143, it received SIGTERM",
  ]);
});

test("a recovered app still shows a crash from days ago and its last log lines", () => {
  const crash = (name: string, reason = "ContainerCrashed") => ({
    metadata: {
      name,
      uid: name,
      creationTimestamp: timeAgo(3000),
      annotations: { "wherry.io/last-lines": "no database" },
    },
    involvedObject: { kind: "Pod", name, fieldPath: "spec.containers{app}" },
    reason,
    // The name's length serves as the exit code, so that the timeline shows which pod an event came from.
    message: `the container app exited: exit code ${name.length}`,
    lastTimestamp: timeAgo(3000),
  });
  // Only the first pod belongs to "shop". The other two merely have names with the same prefix.
  const past = [crash("shop-7d8c7dc949-lcp6p"), crash("shop-front-7d8c7dc949-lcp6p"), crash("shop-window")];
  const diagnosis = diagnose(observeShop({ observation: { pastEvents: past } }));
  expect(diagnosis.healthy).toBe(true);
  expect(diagnosis.timeline.map(({ text }) => text)).toEqual(["the container app exited: exit code 21"]);
  expect(diagnosis.lastLogLines).toEqual([
    { pod: "shop-7d8c7dc949-lcp6p", container: "app", lines: ["no database"], endedMs: nowMs - 3000 * 60_000 },
  ]);
  // A past failure is not reported as a current cause.
  const failedCreateEvent = {
    ...crash("shop-7", "FailedCreate"),
    involvedObject: { kind: "ReplicaSet", name: "shop-7" },
  };
  expect(diagnose(observeShop({ observation: { pastEvents: [failedCreateEvent] } })).causes).toEqual([]);
});

test("a health check that failed during a start is not blamed once the container is ready", () => {
  const { causes } = diagnose(
    observeShop({
      container: { readinessProbe: { exec: { command: ["pg_isready"] } } },
      containerStatus: { ...crashing({}), restartCount: 1, ready: true, started: true, state: { running: {} } },
      status: { conditions: [{ type: "Ready", status: "True" }] },
      events: [["Pod", "shop-1", "Unhealthy", "Readiness probe failed: no response"]],
    }),
  );
  expect(causes.map(({ id }) => id)).not.toContain("FailingProbe");
});

test("the timeline has only the server's conditions that are faults", () => {
  const types = ["Ready", "IngressReady", "PodsExceedMemory", "DiskPressure"];
  const conditions = types.map((type) => ({ type, status: "True", lastTransitionTime: timeAgo(1) }));
  const nodes = [{ metadata: { name: "n1" }, spec: {}, status: { conditions } }];
  const { timeline } = diagnose(observeShop({ observation: { nodes } }));
  expect(timeline.flatMap(({ text }) => /became (\w+)/.exec(text)?.[1] ?? [])).toEqual(["DiskPressure"]);
});

test("the wait for a port is no failed health check", () => {
  const { timeline } = diagnose(
    observeShop({
      container: { startupProbe: { tcpSocket: { port: 80 }, failureThreshold: 1_000_000 } },
      events: [["Pod", "shop-1", "Unhealthy", "Startup probe failed: dial tcp"]],
    }),
  );
  expect(JSON.stringify(timeline)).not.toContain("dial tcp");
});

test.each([
  [5e9, "wherry volume list -A"],
  [5e8, "wherry images prune"],
])("a full disk names its largest volume, of %d bytes", (usedBytes, command) => {
  const conditions = ["Ready", "DiskPressure"].map((type) => ({ type, status: "True" }));
  const observation = {
    subject: { kind: "Node", typeName: "node", name: "n1" },
    nodes: [{ metadata: { name: "n1" }, spec: {}, status: { conditions, capacity: { "ephemeral-storage": "6G" } } }],
    largestVolume: { name: "pv1", namespace: "blog", claim: "uploads", usedBytes },
  };
  const [cause] = diagnose(observeShop({ observation })).causes;
  expect(cause).toMatchObject({ summary: expect.stringContaining("blog/uploads"), remedy: { command } });
});

test("a container that Docker could not start on a full disk is not said to lack its command", () => {
  const message = `mkdir /var/lib/docker/${"overlay/".repeat(30)}: no space left on device`;
  const containerStatus = crashing({ exitCode: 127, reason: "ContainerCannotRun", message });
  const found = diagnose(observeShop({ containerStatus, events: [["Pod", "shop-1", "Failed", message]] }));
  expect(found.causes[0]).toMatchObject({ id: "DiskFull", evidence: message });
  expect(JSON.stringify(found)).not.toContain("not found");
  expect(found.timeline.map(({ text }) => text)).toContainEqual(
    expect.stringMatching(/\.\.\..*no space left on device$/),
  );
});

test("a rollback is advised only if there is a release to go back to", () => {
  const seen = observeShop({ containerStatus: crashing({}) });
  const revisions = [1, 2].map((number) => ({ number, atMs: 0, template: { containers: [] } }));
  const workload = seen.workload && { ...seen.workload, revisions };
  const advice = (canRollBack: boolean) => diagnose({ ...seen, workload, canRollBack }).causes[0]?.remedy.command;
  expect(advice(true)).toStartWith("wherry rollout undo");
  expect(advice(false)).toStartWith("wherry logs");
});

test("an unfinished setup names the command that starts afresh", () => {
  const observation = observeShop({ status: { conditions: [{ type: databaseSetupCondition, reason: "Unfinished" }] } });
  const labels = { [composeProjectLabel]: "shop", [composeServiceLabel]: "db" };
  Object.assign(observation.pods[0]?.metadata.labels ?? {}, labels);
  expect(diagnose(observation).causes[0]?.remedy.command).toBe("wherry remove shop/db --volumes -n default");
});
