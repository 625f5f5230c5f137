import { describe, expect, test } from "bun:test";
import type { PodSpec } from "../../kinds/core/pod/spec.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { ObservedContainer, ObservedSandbox } from "../container/runtime.ts";
import { type PlanInput, planPod } from "./actions.ts";
import { podStatus, type StatusInput } from "./status.ts";

const identity = { namespace: "default", name: "web", uid: "u" };

function podOf(spec: Partial<PodSpec> = {}, status: object = {}): Observed<Pod> {
  return {
    apiVersion: "v1",
    kind: "Pod",
    metadata: { ...identity, resourceVersion: "1", creationTimestamp: "2026-01-01T00:00:00Z" },
    spec: { containers: [{ name: "main", image: "nginx" }], restartPolicy: "Always", ...spec },
    status: { phase: "Pending", ...status },
  };
}

const sandbox = (changes: Partial<ObservedSandbox> = {}): ObservedSandbox => ({
  id: "s0",
  pod: identity,
  attempt: 0,
  state: "running",
  labels: {},
  createdAtMs: 0,
  ...changes,
});

const container = (changes: Partial<ObservedContainer> = {}): ObservedContainer => ({
  id: "c0",
  sandboxId: "s0",
  pod: identity,
  name: "main",
  attempt: 0,
  state: "running",
  image: "nginx",
  imageId: "sha256:1",
  createdAtMs: 0,
  startedAtMs: 0,
  labels: {},
  ...changes,
});

const exited = (exitCode: number, changes: Partial<ObservedContainer> = {}) =>
  container({ state: "exited", exitCode, finishedAtMs: 1000, ...changes });

const input = (
  pod: Observed<Pod>,
  sandboxes: readonly ObservedSandbox[],
  containers: readonly ObservedContainer[],
  changes: Partial<PlanInput> = {},
): PlanInput => ({
  pod,
  observed: { sandboxes, containers },
  probeStateOf: () => ({ started: true, ready: true }),
  appliedResources: () => ({}),
  backOffMs: () => 0,
  nowMs: 2000,
  ...changes,
});

const plannedStarts = (planInput: PlanInput) =>
  planPod(planInput).start.map(({ container: { name }, attempt }) => `${name}/${attempt}`);

describe("the plan for a pod", () => {
  test("creates a sandbox and starts all containers for a new pod", () => {
    const plan = planPod(input(podOf(), [], []));
    expect(plan).toMatchObject({ newSandboxAttempt: 0, kill: [], sandboxIdsToStop: [], finished: false });
    expect(plan.start).toMatchObject([{ container: { name: "main" }, attempt: 0 }]);
  });

  test("is empty if the pod matches its spec", () => {
    expect(planPod(input(podOf(), [sandbox()], [container()]))).toEqual({
      sandboxIdsToStop: [],
      kill: [],
      resize: [],
      unstartedIdsToRemove: [],
      start: [],
      backingOff: [],
      containerIdsToRemove: [],
      sandboxIdsToRemove: [],
      finished: false,
    });
  });

  test("follows the restart policy", () => {
    const cases: readonly [string, number, boolean][] = [
      ["Always", 0, true],
      ["Always", 1, true],
      ["OnFailure", 0, false],
      ["OnFailure", 1, true],
      ["Never", 0, false],
      ["Never", 1, false],
    ];
    for (const [restartPolicy, code, isRestarted] of cases) {
      const plan = planPod(input(podOf({ restartPolicy }), [sandbox()], [exited(code)]));
      expect([restartPolicy, code, plan.start.length === 1]).toEqual([restartPolicy, code, isRestarted]);
      expect(plan.finished).toBe(!isRestarted);
      expect(plan.sandboxIdsToStop).toEqual(isRestarted ? [] : ["s0"]);
    }
  });

  test("waits for the back-off, and returns the remaining delay", () => {
    const plan = planPod(input(podOf(), [sandbox()], [exited(1)], { backOffMs: () => 7000 }));
    expect(plan).toMatchObject({ start: [], backingOff: ["main"], retryMs: 7000 });
  });

  test("creates a new sandbox if the old sandbox has exited", () => {
    const plan = planPod(input(podOf(), [sandbox({ state: "exited" })], [exited(137)]));
    expect(plan).toMatchObject({ newSandboxAttempt: 1, sandboxIdsToStop: [] });
    expect(plan.start).toMatchObject([{ attempt: 1 }]);
  });

  test("stops the containers of a dead sandbox before creating a new sandbox", () => {
    const plan = planPod(input(podOf(), [sandbox({ state: "exited" })], [container()]));
    expect(plan).toMatchObject({ newSandboxAttempt: 1, sandboxIdsToStop: ["s0"] });
  });

  test("does not rerun a pod with the restart policy Never after its sandbox died", () => {
    const neverRestartPod = podOf({ restartPolicy: "Never", initContainers: [{ name: "init", image: "nginx" }] });
    const init = exited(0, { id: "i", name: "init" });
    const deadSandboxes = [sandbox({ state: "exited" })];
    const plan = planPod(input(neverRestartPod, deadSandboxes, [init, container()]));
    expect(plan).toMatchObject({ start: [], sandboxIdsToStop: ["s0"] });
    expect(plan.newSandboxAttempt).toBeUndefined();
    expect(planPod(input(neverRestartPod, deadSandboxes, [init, exited(137)]))).toMatchObject({
      start: [],
      finished: true,
    });
    const onFailure = podOf({ restartPolicy: "OnFailure" });
    expect(plannedStarts(input(onFailure, deadSandboxes, [container()]))).toEqual(["main/1"]);
  });

  test("stops containers whose sandbox is gone before it starts new instances", () => {
    const plan = planPod(input(podOf(), [], [container()]));
    expect(plan).toMatchObject({ newSandboxAttempt: 0, sandboxIdsToStop: ["s0"], start: [{ attempt: 1 }] });
    const replaced = planPod(input(podOf(), [sandbox({ id: "s1", attempt: 1 })], [container({ sandboxId: "s0" })]));
    expect(replaced).toMatchObject({ sandboxIdsToStop: ["s0"], start: [{ attempt: 1 }] });
  });

  test("removes sandboxes that never ran, without stopping them", () => {
    const unstarted = [
      sandbox({ id: "s1", attempt: 1, state: "created" }),
      sandbox({ id: "s3", attempt: 3, state: "created" }),
    ];
    const withRunningSandbox = planPod(
      input(podOf(), [...unstarted, sandbox({ id: "s2", attempt: 2 })], [container({ sandboxId: "s2" })]),
    );
    expect(withRunningSandbox).toMatchObject({ sandboxIdsToStop: [], sandboxIdsToRemove: ["s1", "s3"], start: [] });
    const withoutRunningSandbox = planPod(input(podOf(), unstarted, []));
    expect(withoutRunningSandbox).toMatchObject({
      sandboxIdsToStop: [],
      sandboxIdsToRemove: ["s1", "s3"],
      newSandboxAttempt: 4,
    });
  });

  test("reuses the attempt number of a container that was created but never ran", () => {
    const unstartedContainer = container({ state: "created" });
    const planForOldSandbox = planPod(input(podOf(), [sandbox({ state: "exited" })], [unstartedContainer]));
    expect(planForOldSandbox).toMatchObject({ unstartedIdsToRemove: ["c0"], start: [{ attempt: 0 }] });
    const inCurrentSandbox = planPod(input(podOf(), [sandbox()], [unstartedContainer]));
    expect(inCurrentSandbox).toMatchObject({ unstartedIdsToRemove: [], start: [{ attempt: 0 }] });
  });

  test("does not rerun a succeeded container when the sandbox is replaced", () => {
    const twoContainerPod = podOf({
      restartPolicy: "OnFailure",
      containers: [
        { name: "main", image: "nginx" },
        { name: "job", image: "nginx" },
      ],
    });
    const deadSandboxes = [sandbox({ state: "exited" })];
    expect(
      plannedStarts(input(twoContainerPod, deadSandboxes, [exited(137), exited(0, { id: "j", name: "job" })])),
    ).toEqual(["main/1"]);
  });

  test("runs init containers in order, and reruns them in a new sandbox", () => {
    const podWithInit = podOf({ initContainers: ["a", "b"].map((name) => ({ name, image: "nginx" })) });
    const a = exited(0, { id: "a", name: "a" });
    const b = exited(0, { id: "b", name: "b" });
    expect(plannedStarts(input(podWithInit, [], []))).toEqual(["a/0"]);
    expect(plannedStarts(input(podWithInit, [sandbox()], [a]))).toEqual(["b/0"]);
    expect(plannedStarts(input(podWithInit, [sandbox()], [a, exited(1, { id: "b", name: "b" })]))).toEqual(["b/1"]);
    expect(plannedStarts(input(podWithInit, [sandbox()], [a, b]))).toEqual(["main/0"]);
    const deadSandbox = sandbox({ state: "exited" });
    expect(plannedStarts(input(podWithInit, [deadSandbox], [a, b, exited(137)]))).toEqual(["a/1"]);
  });

  test("holds main containers back until a sidecar has started", () => {
    const podWithSidecar = podOf({ initContainers: [{ name: "side", image: "nginx", restartPolicy: "Always" }] });
    const running = container({ id: "side", name: "side" });
    const startupProbePending = { probeStateOf: () => ({ started: false, ready: false }) };
    expect(plannedStarts(input(podWithSidecar, [sandbox()], [running], startupProbePending))).toEqual([]);
    expect(plannedStarts(input(podWithSidecar, [sandbox()], [running]))).toEqual(["main/0"]);
    expect(
      plannedStarts(input(podWithSidecar, [sandbox()], [exited(1, { id: "side", name: "side" }), container()])),
    ).toEqual(["side/1"]);
  });

  test("kills an older instance that is running beside a newer one", () => {
    const newerInstance = exited(1, { id: "c1", attempt: 1 });
    const plan = planPod(input(podOf(), [sandbox()], [container(), newerInstance], { backOffMs: () => 10_000 }));
    expect(plan.kill).toMatchObject([{ id: "c0", mustRestart: false }]);
    expect(plan.backingOff).toEqual(["main"]);
    const inOldSandbox = container({ sandboxId: "old" });
    expect(planPod(input(podOf(), [sandbox()], [inOldSandbox, newerInstance])).kill).toEqual([]);
  });

  test("kills a container that fails its probe or whose image has changed", () => {
    const livenessFailed = {
      probeStateOf: () => ({ started: true, ready: false, failed: { probe: "liveness" as const } }),
    };
    expect(planPod(input(podOf(), [sandbox()], [container()], livenessFailed)).kill).toEqual([
      { id: "c0", name: "main", message: "Container main failed liveness probe, will be restarted", mustRestart: true },
    ]);
    const withGrace = (terminationGracePeriodSeconds: number) => ({ terminationGracePeriodSeconds });
    const probed = { name: "main", image: "nginx", startupProbe: withGrace(5), livenessProbe: withGrace(7) };
    const startupFailed = {
      probeStateOf: () => ({ started: false, ready: false, failed: { probe: "startup" as const } }),
    };
    expect(
      planPod(input(podOf({ containers: [probed] }), [sandbox()], [container()], startupFailed)).kill,
    ).toMatchObject([{ graceSeconds: 5 }]);
    const podWithNewImage = podOf({ containers: [{ name: "main", image: "nginx:2" }] });
    expect(planPod(input(podWithNewImage, [sandbox()], [container()])).kill).toMatchObject([
      { message: "Container main definition changed, will be restarted" },
    ]);
  });

  test("resizes a running container in place, or restarts it if its resizePolicy requires that", () => {
    const resources = { requests: { cpu: "1", memory: "2Gi" } };
    const resizePolicy = [{ resourceName: "memory", restartPolicy: "RestartContainer" }];
    const pod = podOf({ containers: [{ name: "main", image: "nginx", resources, resizePolicy }] });
    const planResizeFrom = (cpu: string, memory: string) =>
      planPod(input(pod, [sandbox()], [container()], { appliedResources: () => ({ requests: { cpu, memory } }) }));
    expect(planResizeFrom("1", "2Gi")).toMatchObject({ kill: [], resize: [] });
    expect(planResizeFrom("2", "2Gi")).toMatchObject({ kill: [], resize: [{ id: "c0", container: { resources } }] });
    const message = "Container main resize requires restart";
    expect(planResizeFrom("2", "1Gi")).toMatchObject({ kill: [{ id: "c0", message }], resize: [] });
  });

  test("restarts a container that the kubelet killed for a restart, even if it exited with 0", () => {
    const onFailure = podOf({ restartPolicy: "OnFailure" });
    expect(plannedStarts(input(onFailure, [sandbox()], [exited(0, { killedForRestart: true })]))).toEqual(["main/1"]);
    const neverRestartPod = podOf({ restartPolicy: "Never" });
    const livenessFailed: PlanInput["probeStateOf"] = () => ({
      started: true,
      ready: false,
      failed: { probe: "liveness", message: "" },
    });
    expect(
      planPod(input(neverRestartPod, [sandbox()], [container()], { probeStateOf: livenessFailed })).kill,
    ).toMatchObject([{ message: "Container main failed liveness probe", mustRestart: false }]);
  });

  test("keeps the last two instances of each container and the last sandbox", () => {
    const old = [0, 1, 2].map((attempt) => exited(1, { id: `c${attempt}`, attempt }));
    const sandboxes = [sandbox({ id: "old", state: "exited" }), sandbox({ attempt: 1 })];
    const plan = planPod(input(podOf(), sandboxes, [...old, container({ id: "c3", attempt: 3 })]));
    expect(plan.containerIdsToRemove).toEqual(["c1", "c0"]);
    expect(plan.sandboxIdsToRemove).toEqual(["old"]);
  });
});

describe("the status of a pod", () => {
  const status = (planInput: PlanInput, changes: Partial<StatusInput> = {}) =>
    podStatus({
      ...planInput,
      waitingState: () => undefined,
      crashLoopDelayMs: () => undefined,
      terminationMessage: () => undefined,
      resize: { pending: undefined, errorMessage: undefined },
      podIp: "10.42.0.2",
      nodeIp: "192.0.2.7",
      isTerminating: false,
      ...changes,
    });

  test("has the same phase as in Kubernetes", () => {
    const twoContainerPod = podOf({
      restartPolicy: "Never",
      containers: [
        { name: "main", image: "nginx" },
        { name: "other", image: "nginx" },
      ],
    });
    const other = (code?: number) =>
      code === undefined ? container({ id: "o", name: "other" }) : exited(code, { id: "o", name: "other" });
    expect(status(input(twoContainerPod, [], [])).phase).toBe("Pending");
    expect(status(input(twoContainerPod, [sandbox()], [container()])).phase).toBe("Pending");
    expect(status(input(twoContainerPod, [sandbox()], [container(), other()])).phase).toBe("Running");
    expect(status(input(twoContainerPod, [sandbox()], [exited(1), other()])).phase).toBe("Running");
    expect(status(input(twoContainerPod, [sandbox()], [exited(0), other(0)])).phase).toBe("Succeeded");
    expect(status(input(twoContainerPod, [sandbox()], [exited(1), other(0)])).phase).toBe("Failed");
  });

  test("never leaves a final phase", () => {
    const terminated = podOf({}, { phase: "Failed", reason: "Evicted" });
    expect(status(input(terminated, [sandbox()], [container()]))).toMatchObject({ phase: "Failed", reason: "Evicted" });
  });

  test("reports CrashLoopBackOff during the back-off, with the last exit in lastState", () => {
    const crashLoopStatus = status(input(podOf(), [sandbox()], [exited(2)]), { crashLoopDelayMs: () => 20_000 });
    expect(crashLoopStatus.phase).toBe("Running");
    expect(crashLoopStatus.containerStatuses?.[0]).toMatchObject({
      ready: false,
      state: {
        waiting: {
          reason: "CrashLoopBackOff",
          message: "back-off 20s restarting failed container=main pod=web_default(u)",
        },
      },
      lastState: { terminated: { exitCode: 2, reason: "Error" } },
    });
  });

  test("preserves unchanged transition times and other controllers' conditions", () => {
    const conditions = [
      { type: "Ready", status: "True", lastTransitionTime: "2025-01-01T00:00:00Z" },
      { type: "example.com/gate", status: "False" },
    ];
    const running = status(input(podOf({}, { conditions }), [sandbox()], [container()]));
    expect(running.conditions?.find(({ type }) => type === "Ready")?.lastTransitionTime).toBe("2025-01-01T00:00:00Z");
    expect(running.conditions?.find(({ type }) => type === "example.com/gate")?.status).toBe("False");
    const gated = podOf({ readinessGates: [{ conditionType: "example.com/gate" }] }, { conditions });
    expect(
      status(input(gated, [sandbox()], [container()])).conditions?.find(({ type }) => type === "Ready"),
    ).toMatchObject({ status: "False", reason: "ReadinessGatesNotReady" });
  });
});
