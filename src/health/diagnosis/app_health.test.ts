import { describe, expect, test } from "bun:test";
import { serveUnreadyAnnotation } from "../../kinds/core/service/annotations.ts";
import { oneOffLabel } from "../../wherry_api/deploy/compose_label.ts";
import { type ClusterObjects, clusterApps } from "./apps.ts";
import { diagnose } from "./causes/diagnose.ts";
import type { HealthState } from "./diagnosis.ts";
import { appAlertFindings } from "./findings/alert_findings.ts";
import { healthFindings } from "./findings/health_findings.ts";
import type { ReachabilityEvidence } from "./reachability.ts";
import { kubernetesTerms } from "./terms.ts";

const nowMs = Date.parse("2026-11-23T03:00:00Z");
const timeAgo = (minutesAgo: number) => new Date(nowMs - minutesAgo * 60_000).toISOString().replace(".000", "");
const labels = { app: "web" };
const meta = (name: string, more: object = {}) => ({
  namespace: "shop",
  name,
  uid: name,
  creationTimestamp: timeAgo(60),
  ...more,
});
const ownedBy = (kind: string, uid: string) => ({ ownerReferences: [{ kind, uid, name: uid, controller: true }] });
const containers = [{ name: "app", image: "web:1", ports: [{ name: "http", containerPort: 80 }] }];
const template = { metadata: { labels }, spec: { containers } };
const deployment = (replicas: number, more?: object) => [{ metadata: meta("web", more), spec: { replicas, template } }];

function pod(status: object = {}, metadata: object = {}, container: object = {}) {
  const running = { name: "app", ready: true, restartCount: 0, state: { running: { startedAt: timeAgo(60) } } };
  return {
    metadata: meta("web-1-a", { labels, ...ownedBy("ReplicaSet", "web-1"), ...metadata }),
    spec: { nodeName: "n1", containers },
    status: {
      phase: "Running",
      conditions: [{ type: "Ready", status: "True" }],
      containerStatuses: [{ ...running, ...container }],
      ...status,
    },
  };
}
const unreadyPod = (state: object, metadata?: object, more?: object) =>
  pod({ conditions: [] }, metadata, { ready: false, state, ...more });
const terminatedPod = (status: object, metadata?: object) =>
  pod({ conditions: [], containerStatuses: [], ...status }, metadata);
const createdJustNow = { creationTimestamp: timeAgo(1) };
const crashingPod = unreadyPod({ waiting: { reason: "CrashLoopBackOff" } }, createdJustNow, {
  restartCount: 2,
  lastState: { terminated: { exitCode: 1, finishedAt: timeAgo(0) } },
});
const service = (spec: object = {}, status: object = {}, metadata: object = {}) => ({
  metadata: meta("web", metadata),
  spec: { selector: labels, ports: [{ port: 80 }], ...spec },
  status,
});
function ingress(annotations: object = {}, portNumber = 80) {
  const paths = [{ backend: { service: { name: "web", port: { number: portNumber } } } }];
  return { metadata: meta("web", { uid: "i", annotations }), spec: { rules: [{ host: "a.test", http: { paths } }] } };
}
const closedPort = (port: number) => [{ namespace: "shop", pod: "web-1-a", port, result: "closed", listening: [] }];
/** The Services of a Compose service that has these ports, and publishes port 80. */
const published = (ports: number[]) => [
  service(),
  service(
    { ports: ports.map((port) => ({ port })) },
    {},
    { name: "all", annotations: { "wherry.io/all-ports": "true" } },
  ),
];
const twoPorts = { ports: [{ port: 80 }, { port: 9090 }] };
const ingressesWithTls = [ingress({ "wherry.io/tls": "auto" })];
const issuedSecrets = [{ metadata: meta("web-tls") }];
const event = (reason: string, minutesAgo: number) => ({
  metadata: meta(reason, { creationTimestamp: timeAgo(minutesAgo) }),
  involvedObject: { kind: "Ingress", name: "web", uid: "i" },
  reason,
  message: "a.test has no DNS record",
});
const portTaken = { type: "AddressAssigned", status: "False", reason: "PortTaken", message: "port 80/TCP is taken" };
const cronJobWithFailedPod = {
  deployments: [],
  replicaSets: [],
  services: [],
  cronJobs: [{ metadata: meta("web"), spec: { jobTemplate: { spec: { template } } } }],
  pods: [terminatedPod({ phase: "Failed" }, ownedBy("Job", "web-50"))],
};
const job = (type: string, minutesAgo: number) => ({
  metadata: meta(`web-${minutesAgo}`, { creationTimestamp: timeAgo(minutesAgo), ...ownedBy("CronJob", "web") }),
  spec: { template },
  status: {
    conditions: [{ type, status: "True", lastTransitionTime: timeAgo(minutesAgo), reason: "DeadlineExceeded" }],
  },
});

/** A healthy Deployment with one pod and a Service, with the given overrides. */
function cluster(overrides: object) {
  // Safe cast: no other fields are read.
  const objects = {
    statefulSets: [],
    daemonSets: [],
    jobs: [],
    cronJobs: [],
    ingresses: [],
    deployments: deployment(1),
    replicaSets: [{ metadata: meta("web-1", ownedBy("Deployment", "web")), spec: { template } }],
    pods: [pod()],
    services: [service()],
    ...overrides,
  } as unknown as ClusterObjects & ReachabilityEvidence;
  const apps = clusterApps(objects, nowMs, objects);
  return { objects, apps, findings: healthFindings(apps, objects, nowMs, objects.domainChecks) };
}

/** Builds a Deployment in the middle of a rollout: the old pod is ready, and no new pod is ready yet. */
const midRollout = (condition: object, spec: object = {}) => ({
  deployments: [
    {
      metadata: meta("web", { generation: 2 }),
      spec: { replicas: 1, template, ...spec },
      status: { observedGeneration: 2, replicas: 1, conditions: [condition] },
    },
  ],
});
const replicaFailure = (minutesAgo: number) => ({
  type: "ReplicaFailure",
  status: "True",
  lastTransitionTime: timeAgo(minutesAgo),
  message: 'pods "web-2-" is forbidden: serviceaccount "missing" not found',
});
const deadlineExceeded = { type: "Progressing", status: "False", reason: "ProgressDeadlineExceeded" };
const rollingDaemonSet = (type: string, minutesAgo: number) => ({
  deployments: [],
  replicaSets: [],
  pods: [pod({}, ownedBy("DaemonSet", "web"))],
  daemonSets: [
    {
      metadata: meta("web", { generation: 2, managedFields: [{ time: timeAgo(minutesAgo) }] }),
      spec: { template, updateStrategy: { type } },
      status: { observedGeneration: 2, desiredNumberScheduled: 1, currentNumberScheduled: 1 },
    },
  ],
});

const cases: readonly (readonly [name: string, given: object, state: HealthState, cause?: string])[] = [
  ["ready pods behind a Service", {}, "healthy"],
  ["a rollout whose pods are rejected", midRollout(replicaFailure(1)), "degraded", "RolloutStalled"],
  ["a rollout whose pods were rejected a moment ago", midRollout(replicaFailure(0)), "healthy"],
  ["a rollout past its deadline", midRollout(deadlineExceeded), "degraded", "RolloutStalled"],
  ["a paused rollout", midRollout(deadlineExceeded, { paused: true }), "healthy"],
  [
    "a DaemonSet that still runs its old pod five minutes after a change",
    rollingDaemonSet("RollingUpdate", 5),
    "degraded",
    "RolloutStalled",
  ],
  ["a DaemonSet that was just changed", rollingDaemonSet("RollingUpdate", 1), "healthy"],
  ["a DaemonSet with the OnDelete update strategy", rollingDaemonSet("OnDelete", 5), "healthy"],
  ["no replicas", { deployments: deployment(0), pods: [] }, "stopped"],
  ["a one-shot Compose service that has finished", { pods: [terminatedPod({ phase: "Succeeded" })] }, "completed"],
  [
    "a pod that was shut down",
    { pods: [terminatedPod({ phase: "Succeeded", reason: "Terminated" })] },
    "down",
    "Unknown",
  ],
  [
    "a new pod",
    { pods: [unreadyPod({ waiting: { reason: "ContainerCreating" } }, createdJustNow)] },
    "starting",
    "Unknown",
  ],
  ["a new workload without pods", { deployments: deployment(1, createdJustNow), pods: [] }, "starting", "Unknown"],
  ["a pod that is being re-created", { pods: [pod({}, { deletionTimestamp: timeAgo(0) })] }, "starting", "Unknown"],
  [
    "a slow startup probe",
    { pods: [unreadyPod({ running: { startedAt: timeAgo(5) } }, {}, { started: false })] },
    "starting",
    "Unknown",
  ],
  ["an old workload without pods", { pods: [] }, "down", "Unknown"],
  ["a new pod in a crash loop", { pods: [crashingPod] }, "down", "Crash"],
  ["one of two pods crashing", { deployments: deployment(2), pods: [pod(), crashingPod] }, "degraded", "Crash"],
  [
    "an evicted pod that was replaced",
    { pods: [pod(), terminatedPod({ phase: "Failed", reason: "Evicted" })] },
    "healthy",
  ],
  [
    "a rejected pod",
    {
      pods: [
        terminatedPod(
          { phase: "Failed", reason: "SysctlForbidden", message: "Pod was rejected: a sysctl" },
          createdJustNow,
        ),
      ],
    },
    "down",
    "PodRejected",
  ],
  [
    "a registry's rate limit",
    { pods: [unreadyPod({ waiting: { reason: "ErrImagePull", message: "toomanyrequests" } }, createdJustNow)] },
    "down",
    "RegistryRateLimit",
  ],
  ["a Service without endpoints", { services: [service({ selector: { app: "wbe" } })] }, "down", "NoEndpoints"],
  ["an unknown port name", { services: [service({ ports: [{ port: 80, targetPort: "x" }] })] }, "down", "WrongPort"],
  ["a closed target port", { portChecks: closedPort(80) }, "down", "WrongPort"],
  [
    "a port that is not open yet",
    { pods: [pod({}, createdJustNow, { state: { running: { startedAt: timeAgo(0) } } })], portChecks: closedPort(80) },
    "starting",
    "WrongPort",
  ],
  ["one closed port of two", { services: [service(twoPorts)], portChecks: closedPort(9090) }, "degraded", "WrongPort"],
  [
    "a Compose service's only port, closed",
    { services: published([80]), portChecks: closedPort(80) },
    "down",
    "WrongPort",
  ],
  [
    "a closed published port beside an internal one",
    { services: published([80, 9090]), portChecks: closedPort(80) },
    "degraded",
    "WrongPort",
  ],
  [
    "a closed port behind an Ingress",
    { services: [service(twoPorts)], ingresses: [ingress()], portChecks: closedPort(80) },
    "down",
    "WrongPort",
  ],
  [
    "a closed port of a Service that forwards all ports",
    { services: [service({}, {}, { annotations: { "wherry.io/all-ports": "true" } })], portChecks: closedPort(80) },
    "healthy",
  ],
  [
    "an unready pod behind a Service that also routes to unready pods",
    {
      services: [service({}, {}, { annotations: { "wherry.io/serve-unready": "true" } })],
      pods: [unreadyPod({ running: { startedAt: timeAgo(60) } })],
    },
    "degraded",
    "Unknown",
  ],
  ["a Service without ports", { services: [service({ ports: undefined })] }, "healthy"],
  ["an Ingress to a port that the Service lacks", { ingresses: [ingress({}, 81)] }, "down", "WrongPort"],
  [
    "a LoadBalancer port that is already in use",
    { services: [service({ type: "LoadBalancer" }, { conditions: [portTaken] })] },
    "down",
    "PortPending",
  ],
  [
    "no certificate",
    { ingresses: ingressesWithTls, events: [event("CertificateWaits", 1)], tlsSecrets: [] },
    "down",
    "CertificateNotIssued",
  ],
  [
    "no certificate and no events about it",
    { ingresses: ingressesWithTls, tlsSecrets: [] },
    "down",
    "CertificateNotIssued",
  ],
  [
    "a renewal that fails",
    { ingresses: ingressesWithTls, events: [event("CertificateFailed", 1)], tlsSecrets: issuedSecrets },
    "degraded",
    "CertificateNotIssued",
  ],
  [
    "a certificate that was issued after a failure",
    {
      ingresses: ingressesWithTls,
      events: [event("CertificateFailed", 9), event("CertificateMade", 1)],
      tlsSecrets: issuedSecrets,
    },
    "healthy",
  ],
  [
    "an Ingress host that another namespace already uses",
    { ingresses: [ingress({})], events: [event("HostTaken", 1)] },
    "down",
    "RouteRefused",
  ],
  [
    "an Ingress host that was rejected and later accepted",
    { ingresses: [ingress({})], events: [event("HostTaken", 9), event("RulesAccepted", 1)] },
    "healthy",
  ],
  [
    "a node port that is already in use",
    { services: [service({}, { conditions: [{ ...portTaken, type: "PortsAvailable" }] })] },
    "degraded",
    "PortPending",
  ],
  ["Secrets that the user may not list", { ingresses: ingressesWithTls }, "healthy"],
  ["a CronJob whose last Job failed", { ...cronJobWithFailedPod, jobs: [job("Failed", 50)] }, "failed", "JobFailed"],
  [
    "a CronJob that succeeded after a failed Job",
    { ...cronJobWithFailedPod, jobs: [job("Failed", 50), job("Complete", 5)] },
    "completed",
  ],
];

// Findings are what `wherry doctor` reports. The diagnosis is what `wherry why` reports.
describe("the findings and the diagnosis agree about an app's health", () => {
  for (const [name, overrides, state, cause] of cases)
    test(name, () => {
      const { objects, apps, findings } = cluster(overrides);
      const [app] = apps;
      if (app === undefined) throw new Error("no app");
      expect(apps.map(({ status }) => status.state)).toEqual([state]);
      const severity = state === "down" ? ["high"] : state === "degraded" || state === "failed" ? ["medium"] : [];
      expect(findings.map((finding): string => finding.severity)).toEqual(severity);
      const { health, healthy, causes } = diagnose({
        terms: kubernetesTerms,
        pastEvents: [],
        nodes: [],
        claims: [],
        storageClasses: [],
        configObjects: [],
        lastLogLines: [],
        usage: [],
        ...app,
        nowMs,
        subject: app,
        workload: { ...app, revisions: [], rollout: app.status.rollout },
        events: objects.events ?? [],
        portChecks: objects.portChecks,
        domainChecks: objects.domainChecks,
        tlsSecrets: objects.tlsSecrets,
      });
      expect([health, healthy, causes[0]?.id as string | undefined]).toEqual([state, cause === undefined, cause]);
    });
});

test("the AppUnreachable alert fires only if the app's pods are ready", () => {
  const alerts = (overrides: object) =>
    cluster(overrides)
      .apps.flatMap((app) => appAlertFindings(app, nowMs))
      .map(({ id, severity }) => [id, severity]);
  const wrongPort = { ingresses: [ingress({}, 81)] };
  const failedRenewal = {
    ingresses: ingressesWithTls,
    events: [event("CertificateFailed", 1)],
    tlsSecrets: issuedSecrets,
  };
  expect(alerts({})).toEqual([]);
  expect(alerts(wrongPort)).toEqual([["AppUnreachable", "high"]]);
  expect(alerts({ ingresses: ingressesWithTls, tlsSecrets: [] })).toEqual([["AppUnreachable", "high"]]);
  expect(alerts(failedRenewal)).toEqual([["AppUnreachable", "medium"]]);
  expect(alerts({ ...wrongPort, pods: [crashingPod] })).toEqual([["AppDown", "high"]]);
  expect(alerts({ ...wrongPort, deployments: deployment(0), pods: [] })).toEqual([]);
});

test("an alert fires if a new version does not start, although the old pods are ready", () => {
  const alerts = (overrides: object) =>
    cluster(overrides)
      .apps.flatMap((app) => appAlertFindings(app, nowMs))
      .map(({ finding }) => finding);
  expect(alerts(midRollout(replicaFailure(1)))).toEqual([
    expect.stringContaining('serviceaccount "missing" not found'),
  ]);
  expect(alerts({ ...midRollout({}), pods: [pod(), crashingPod] })).toEqual([
    expect.stringContaining("CrashLoopBackOff"),
  ]);
  expect(alerts(midRollout({}))).toEqual([]);
});

test("a failed one-off command is no app, and raises no finding", () => {
  const metadata = { name: "web-run-x", uid: "run", labels: { [oneOffLabel]: "web" }, ownerReferences: [] };
  const { apps, findings } = cluster({ pods: [pod(), terminatedPod({ phase: "Failed" }, metadata)] });
  expect(findings).toEqual([]);
  expect(apps.map(({ name, status }) => [name, status.state])).toEqual([["web", "healthy"]]);
});

test.each<[string, number, number, object, HealthState]>([
  ["once, two minutes ago", 1, 2, {}, "healthy"],
  ["once, seconds ago", 1, 0.2, {}, "degraded"],
  ["again after a short run", 2, 2, {}, "degraded"],
  ["again after a day", 2, 2, { startedAt: timeAgo(24 * 60) }, "healthy"],
  ["for lack of memory", 1, 2, { reason: "OOMKilled" }, "degraded"],
])("a worker, or a site that answers, which has crashed %s", (_, restartCount, minutesAgo, termination, state) => {
  const terminated = { exitCode: 3, startedAt: timeAgo(5), finishedAt: timeAgo(minutesAgo), ...termination };
  const container = { restartCount, lastState: { terminated }, state: { running: { startedAt: timeAgo(minutesAgo) } } };
  const { objects } = cluster({ pods: [pod({}, {}, container)], services: [service()], ingresses: [ingress()] });
  const route = { namespace: "shop", name: "web" };
  const domainChecks = [{ host: "a.test", route, service: route, result: "answered" }];
  expect(clusterApps(objects, nowMs, { domainChecks } as unknown as ReachabilityEvidence)[0]?.status.state).toBe(state);
  const worker = { ...objects, services: [], ingresses: [] };
  expect(clusterApps(worker, nowMs)[0]?.status.state).toBe(state);
  expect(clusterApps(worker, nowMs, { countsEveryCrash: true })[0]?.status.state).toBe("degraded");
});

test("an app stays healthy if a Service of the same name selects another app", () => {
  const green = pod({}, { name: "green", uid: "green", labels: { app: "green" }, ownerReferences: [] });
  const { findings } = cluster({ pods: [pod(), green], services: [service({ selector: { app: "green" } })] });
  expect(findings).toEqual([]);
});

test("a Service that selects no app is reported only if it is exposed outside the cluster", () => {
  const withStrayService = (type: string) =>
    cluster({ services: [service({ type, selector: { a: "b" } }, {}, { name: "old" })] });
  expect(withStrayService("ClusterIP").findings).toEqual([]);
  expect(withStrayService("NodePort").findings).toMatchObject([{ id: "ServiceWithoutEndpoints", about: "shop/old" }]);
});

test.each([
  [5, {}, "degraded"],
  [0, {}, "starting"],
  [5, { suspend: true }, "stopped"],
])("a %d-minute-old Job with no pods and the spec %j is %s", (minutes, spec, state) => {
  const jobs = [
    { metadata: meta("web", { creationTimestamp: timeAgo(minutes) }), spec: { template, ...spec }, status: {} },
  ];
  const { apps } = cluster({ ...cronJobWithFailedPod, cronJobs: [], pods: [], jobs });
  expect(apps.map(({ status }): string => status.state)).toEqual([state]);
});

test.each<[string, object, string[]]>([
  ["several failing pods", { deployments: deployment(2), pods: [crashingPod, crashingPod] }, ["AppDown shop/web high"]],
  ["a missing replica", { deployments: deployment(2) }, ["AppDegraded shop/web medium"]],
  [
    "a pod that has fitted no node for a minute",
    { pods: [terminatedPod({ phase: "Pending", conditions: [{ reason: "Unschedulable" }] }, createdJustNow)] },
    ["AppDown shop/web high"],
  ],
  ...(["serverError", "answered"] as const).map((result): [string, object, string[]] => [
    `an unready pod that gets traffic, if its domain's result is ${result}`,
    {
      pods: [unreadyPod({ running: { startedAt: timeAgo(60) } })],
      services: [service({}, {}, { annotations: { [serveUnreadyAnnotation]: "true" } })],
      domainChecks: [{ route: {}, service: { namespace: "shop", name: "web" }, result }],
    },
    [result === "answered" ? "AppDegraded shop/web medium" : "AppDown shop/web high"],
  ]),
  ["no replicas", { deployments: deployment(0), pods: [] }, []],
  [
    "one restart",
    { pods: [pod({}, {}, { restartCount: 1, lastState: { terminated: { exitCode: 1, finishedAt: timeAgo(1) } } })] },
    [],
  ],
  [
    "a failing pod without a controller",
    { deployments: [], replicaSets: [], pods: [{ ...crashingPod, metadata: meta("solo") }] },
    ["PodDown shop/solo medium"],
  ],
  [
    "a CronJob whose last Job failed",
    { ...cronJobWithFailedPod, jobs: [job("Failed", 50)] },
    ["JobFailed shop/web medium"],
  ],
  ["a CronJob that has recovered", { ...cronJobWithFailedPod, jobs: [job("Failed", 50), job("Complete", 5)] }, []],
])("the alerts for %s", (_, overrides, expected) => {
  const findings = cluster(overrides).apps.flatMap((app) => appAlertFindings(app, nowMs));
  expect(findings.map(({ id, about, severity }) => `${id} ${about} ${severity}`)).toEqual(expected);
});

test("an outage is dated from when its pod failed, and a crash loop from the start of its last run", () => {
  const sinceOf = (restartCount: number) => {
    const lastState = { terminated: { exitCode: 1, startedAt: timeAgo(2), finishedAt: timeAgo(1) } };
    const container = { ready: false, state: { waiting: { reason: "CrashLoopBackOff" } }, restartCount, lastState };
    const pods = [
      pod({ conditions: [{ type: "Ready", status: "False", lastTransitionTime: timeAgo(1) }] }, {}, container),
    ];
    return cluster({ pods }).apps.flatMap((app) => appAlertFindings(app, nowMs))[0]?.sinceMs;
  };
  expect([0, 2].map(sinceOf)).toEqual([1, 2].map((minutes) => Date.parse(timeAgo(minutes))));
});

test("a crash behind the startup probe that a deploy added is reported as a crash", () => {
  const startupProbe = { tcpSocket: { port: 80 }, failureThreshold: 1_000_000 };
  const lastState = { terminated: { exitCode: 1, finishedAt: timeAgo(0) } };
  const restarted = unreadyPod(
    { running: { startedAt: timeAgo(0) } },
    {},
    { started: false, restartCount: 1, lastState },
  );
  const pods = [{ ...restarted, spec: { nodeName: "n1", containers: [{ ...containers[0], startupProbe }] } }];
  const unhealthy = {
    ...event("Unhealthy", 0),
    involvedObject: { kind: "Pod", name: "web-1-a" },
    message: "Startup probe failed: connection refused",
  };
  const { objects, apps } = cluster({ pods, events: [unhealthy], portChecks: closedPort(80) });
  const none = {
    pastEvents: [],
    nodes: [],
    claims: [],
    storageClasses: [],
    configObjects: [],
    lastLogLines: [],
    usage: [],
  };
  const causes = apps.flatMap((app) => {
    const evidence = { events: objects.events ?? [], portChecks: objects.portChecks };
    return diagnose({
      terms: kubernetesTerms,
      ...none,
      ...app,
      ...evidence,
      nowMs,
      subject: app,
      workload: { ...app, revisions: [] },
    }).causes;
  });
  expect(causes.map(({ id }) => id)).toEqual(["Crash"]);
});

describe("a container that exits with 0", () => {
  const running = { ready: true, state: { running: { startedAt: timeAgo(0) } } };
  const waiting = { ready: false, state: { waiting: { reason: "CrashLoopBackOff" } } };
  const site = [service({ type: "NodePort" })];
  test.each<[string, number, typeof running | typeof waiting, object[], string]>([
    ["a worker that runs again", 60, running, [], "healthy"],
    ["a worker between two runs", 5, waiting, [], "healthy"],
    ["a worker whose image has a port", 5, waiting, [service()], "healthy"],
    ["a worker that exits at once", 0, waiting, [], "healthy"],
    ["a server that exits at once", 0, waiting, [service()], "down AppDown Crash"],
    ["a site that runs again", 60, running, site, "healthy"],
    ["a site between two runs", 60, waiting, site, "down AppDown Crash"],
    ["a site that runs for a moment", 3, running, site, "degraded AppDown Crash"],
  ])("%s", (_, seconds, container, services, expected) => {
    const lastState = { terminated: { exitCode: 0, startedAt: timeAgo(seconds / 60), finishedAt: timeAgo(0) } };
    const restarted = pod(container.ready ? {} : { conditions: [] }, {}, { ...container, restartCount: 9, lastState });
    const pods = [
      services.length > 0 ? restarted : { ...restarted, spec: { nodeName: "n1", containers: [{ name: "app" }] } },
    ];
    const none = { pastEvents: [], events: [], nodes: [], claims: [], storageClasses: [], configObjects: [] };
    const told = cluster({ pods, services }).apps.flatMap((app) => {
      const views = { subject: app, workload: { ...app, revisions: [] }, lastLogLines: [], usage: [] };
      const { causes } = diagnose({ ...none, ...app, ...views, nowMs, terms: kubernetesTerms });
      return [app.status.state, ...[...appAlertFindings(app, nowMs), ...causes].map(({ id }) => id)];
    });
    expect(told.join(" ")).toBe(expected);
  });
});

test("a service that waits for a disk says so from its first second", () => {
  const message = "the disk of /mnt/nas/db is not mounted";
  const waiting = unreadyPod({ waiting: { reason: "DiskNotMounted", message } }, createdJustNow);
  const [app] = cluster({ pods: [waiting] }).apps;
  expect(app?.status).toMatchObject({ state: "starting", reason: message });
});
