import { describe, expect, test } from "bun:test";
import { podKind } from "../pod.ts";
import type { ContainerStatus, PodStatus } from "./status.ts";
import type { PodView } from "./summary.ts";
import { podSummary } from "./summary.ts";

const now = Date.parse("2026-11-23T22:00:00Z");
const ago = (seconds: number) => new Date(now - seconds * 1000).toISOString().replace(".000", "");

const running = (name: string, overrides: Partial<ContainerStatus> = {}): ContainerStatus => ({
  name,
  image: "nginx",
  imageID: "",
  ready: true,
  restartCount: 0,
  started: true,
  state: { running: { startedAt: ago(60) } },
  ...overrides,
});
const waiting = (name: string, reason: string, overrides: Partial<ContainerStatus> = {}) =>
  running(name, { ready: false, started: false, state: { waiting: { reason } }, ...overrides });
const terminated = (name: string, exitCode: number, reason?: string, signal?: number) =>
  running(name, { ready: false, started: false, state: { terminated: { exitCode, reason, signal } } });

interface PodOptions {
  readonly status: PodStatus;
  readonly init?: readonly string[];
  readonly sidecars?: readonly string[];
  readonly deleted?: boolean;
}

function pod({ status, init = [], sidecars = [], deleted = false }: PodOptions) {
  const names = (status.containerStatuses ?? [running("a")]).map(({ name }) => name);
  return {
    apiVersion: "v1",
    kind: "Pod",
    metadata: {
      name: "web",
      namespace: "default",
      uid: "u",
      resourceVersion: "1",
      creationTimestamp: ago(300),
      ...(deleted ? { deletionTimestamp: ago(5) } : {}),
    },
    spec: {
      containers: names.map((name) => ({ name })),
      initContainers: [
        ...init.map((name) => ({ name })),
        ...sidecars.map((name) => ({ name, restartPolicy: "Always" })),
      ],
    },
    status,
  };
}

describe("STATUS and READY of a pod", () => {
  const cases: [string, PodOptions, string, string][] = [
    ["it has no container statuses yet", { status: { phase: "Pending" } }, "Pending", "0/1"],
    [
      "it has scheduling gates",
      {
        status: {
          phase: "Pending",
          conditions: [{ type: "PodScheduled", status: "False", reason: "SchedulingGated" }],
        },
      },
      "SchedulingGated",
      "0/1",
    ],
    [
      "its container is being created",
      { status: { phase: "Pending", containerStatuses: [waiting("a", "ContainerCreating")] } },
      "ContainerCreating",
      "0/1",
    ],
    [
      "an image pull fails",
      { status: { phase: "Pending", containerStatuses: [running("a"), waiting("b", "ErrImagePull")] } },
      "ErrImagePull",
      "1/2",
    ],
    ["it runs", { status: { phase: "Running", containerStatuses: [running("a"), running("b")] } }, "Running", "2/2"],
    [
      "it runs and is not ready",
      { status: { phase: "Running", containerStatuses: [running("a", { ready: false })] } },
      "Running",
      "0/1",
    ],
    [
      "it is in a crash loop",
      { status: { phase: "Running", containerStatuses: [waiting("a", "CrashLoopBackOff")] } },
      "CrashLoopBackOff",
      "0/1",
    ],
    [
      "it has completed",
      { status: { phase: "Succeeded", containerStatuses: [terminated("a", 0, "Completed")] } },
      "Completed",
      "0/1",
    ],
    [
      "it has failed",
      { status: { phase: "Failed", containerStatuses: [terminated("a", 3, "Error")] } },
      "Error",
      "0/1",
    ],
    [
      "it exited without a reason",
      { status: { phase: "Failed", containerStatuses: [terminated("a", 3)] } },
      "ExitCode:3",
      "0/1",
    ],
    [
      "a signal killed it",
      { status: { phase: "Failed", containerStatuses: [terminated("a", 137, "", 9)] } },
      "Signal:9",
      "0/1",
    ],
    [
      "one container has completed and the pod is ready",
      {
        status: {
          phase: "Running",
          containerStatuses: [terminated("a", 0, "Completed"), running("b")],
          conditions: [{ type: "Ready", status: "True" }],
        },
      },
      "Running",
      "1/2",
    ],
    [
      "one container has completed and the pod is not ready",
      { status: { phase: "Running", containerStatuses: [terminated("a", 0, "Completed"), running("b")] } },
      "NotReady",
      "1/2",
    ],
    [
      "it was evicted",
      { status: { phase: "Failed", reason: "Evicted", containerStatuses: [running("a", { ready: false })] } },
      "Evicted",
      "0/1",
    ],
    [
      "the first of two init containers runs",
      {
        init: ["i", "j"],
        status: { phase: "Pending", initContainerStatuses: [running("i"), waiting("j", "PodInitializing")] },
      },
      "Init:0/2",
      "0/1",
    ],
    [
      "the second of two init containers waits",
      {
        init: ["i", "j"],
        status: {
          phase: "Pending",
          initContainerStatuses: [terminated("i", 0, "Completed"), waiting("j", "PodInitializing")],
        },
      },
      "Init:1/2",
      "0/1",
    ],
    [
      "an init container fails",
      { init: ["i"], status: { phase: "Pending", initContainerStatuses: [terminated("i", 1, "Error")] } },
      "Init:Error",
      "0/1",
    ],
    [
      "an init container failed without a reason",
      { init: ["i"], status: { phase: "Pending", initContainerStatuses: [terminated("i", 2)] } },
      "Init:ExitCode:2",
      "0/1",
    ],
    [
      "an init container is in a crash loop",
      { init: ["i"], status: { phase: "Pending", initContainerStatuses: [waiting("i", "CrashLoopBackOff")] } },
      "Init:CrashLoopBackOff",
      "0/1",
    ],
    [
      "the init containers have finished and the regular containers are starting",
      {
        init: ["i"],
        status: {
          phase: "Pending",
          initContainerStatuses: [terminated("i", 0, "Completed")],
          containerStatuses: [waiting("a", "PodInitializing")],
        },
      },
      "PodInitializing",
      "0/1",
    ],
    [
      "it has a running sidecar",
      {
        sidecars: ["s"],
        status: {
          phase: "Running",
          initContainerStatuses: [running("s")],
          containerStatuses: [running("a")],
        },
      },
      "Running",
      "2/2",
    ],
    [
      "it is being deleted",
      { deleted: true, status: { phase: "Running", containerStatuses: [running("a")] } },
      "Terminating",
      "1/1",
    ],
    [
      "it is being deleted and has completed",
      { deleted: true, status: { phase: "Succeeded", containerStatuses: [terminated("a", 0, "Completed")] } },
      "Completed",
      "0/1",
    ],
    [
      "it is being deleted from a node that is lost",
      { deleted: true, status: { phase: "Running", reason: "NodeLost", containerStatuses: [running("a")] } },
      "Unknown",
      "1/1",
    ],
  ];
  for (const [when, options, status, ready] of cases)
    test(`are ${status} and ${ready} when ${when}`, () => {
      const view: PodView = pod(options);
      const summary = podSummary(view);
      expect(summary.status).toBe(status);
      expect(`${summary.ready}/${summary.total}`).toBe(ready);
    });
});

describe("the row of a pod", () => {
  const cells = (object: ReturnType<typeof pod>) =>
    Object.fromEntries(podKind.columns.map((column) => [column.name, column.cell(object, now)]));

  test("has kubectl's columns, with priority 1 for the wide ones", () => {
    expect(podKind.columns.map(({ name, priority }) => (priority === 1 ? `${name}*` : name))).toEqual([
      "Name",
      "Ready",
      "Status",
      "Restarts",
      "Age",
      "IP*",
      "Node*",
      "Nominated Node*",
      "Readiness Gates*",
    ]);
    expect(podKind.columns[0]?.format).toBe("name");
  });

  test("shows the restart count and the time of the last restart", () => {
    const restarted = (count: number, seconds: number) => ({
      restartCount: count,
      lastState: { terminated: { exitCode: 1, finishedAt: ago(seconds) } },
    });
    const containerStatuses = [running("a", restarted(2, 300)), running("b", restarted(1, 3600))];
    expect(cells(pod({ status: { phase: "Running", containerStatuses } }))).toMatchObject({
      Name: "web",
      Ready: "2/2",
      Restarts: "3 (5m ago)",
      Age: "5m",
    });
    expect(cells(pod({ status: { containerStatuses: [running("a")] } })).Restarts).toBe("0");
  });

  test("counts the restarts of init containers only until they are done", () => {
    const initContainerStatuses = [running("i", { restartCount: 4 })];
    expect(cells(pod({ init: ["i"], status: { initContainerStatuses } })).Restarts).toBe("4");
    const done = [{ ...terminated("i", 0, "Completed"), restartCount: 4 }];
    const status = { initContainerStatuses: done, containerStatuses: [running("a", { restartCount: 1 })] };
    expect(cells(pod({ init: ["i"], status })).Restarts).toBe("1");
  });

  test("shows the IP, the node and the readiness gates", () => {
    const withAddress = pod({
      status: { podIPs: [{ ip: "10.42.0.7" }], conditions: [{ type: "example.com/ok", status: "True" }] },
    });
    const gated = {
      ...withAddress,
      spec: {
        ...withAddress.spec,
        nodeName: "n1",
        readinessGates: [{ conditionType: "example.com/ok" }, { conditionType: "example.com/no" }],
      },
    };
    expect(podKind.columns.slice(5).map((column) => column.cell(gated, now))).toEqual([
      "10.42.0.7",
      "n1",
      "<none>",
      "1/2",
    ]);
    expect(podKind.columns.slice(5).map((column) => column.cell(pod({ status: {} }), now))).toEqual([
      "<none>",
      "<none>",
      "<none>",
      "<none>",
    ]);
  });
});

describe("a pod's deletion grace period", () => {
  const grace = (nodeName: string, phase: string, seconds?: number) => {
    const bare = pod({ status: { phase } });
    return podKind.gracePeriodSeconds?.({
      ...bare,
      spec: { ...bare.spec, nodeName, terminationGracePeriodSeconds: seconds },
    });
  };
  test("is terminationGracePeriodSeconds", () => expect(grace("n1", "Running", 7)).toBe(7));
  test("is one second if that value is negative", () => expect(grace("n1", "Running", -5)).toBe(1));
  test("defaults to 30 seconds", () => expect(grace("n1", "Running")).toBe(30));
  test("does not exist for an unscheduled or terminated pod", () => {
    expect(grace("", "Pending", 7)).toBeUndefined();
    expect(grace("n1", "Succeeded", 7)).toBeUndefined();
    expect(grace("n1", "Failed", 7)).toBeUndefined();
  });
});
