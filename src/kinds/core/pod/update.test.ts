import { describe, expect, test } from "bun:test";
import { problemsOnStatusUpdate, problemsOnUpdate } from "../../machinery/validation.test_support.ts";
import { podKind } from "../pod.ts";
import { validateEphemeralContainersUpdate, validateResize } from "./update.ts";

type Fields = Record<string, unknown>;
const container = (overrides: Fields = {}) => ({ name: "a", image: "nginx:1", ...overrides });
const spec = (overrides: Fields = {}) => ({
  serviceAccountName: "default",
  containers: [container()],
  initContainers: [{ name: "i", image: "x:1" }],
  ...overrides,
});
const specUpdateProblems = (before: Fields, after: Fields) =>
  problemsOnUpdate(podKind, { spec: spec(before) }, { spec: spec(after) });

describe("a pod spec update is accepted for", () => {
  const cases: [string, Fields, Fields][] = [
    ["no change", {}, {}],
    ["images", {}, { containers: [container({ image: "nginx:2" })], initContainers: [{ name: "i", image: "x:2" }] }],
    ["a new deadline", {}, { activeDeadlineSeconds: 60 }],
    ["a shorter deadline", { activeDeadlineSeconds: 60 }, { activeDeadlineSeconds: 30 }],
    ["more tolerations", {}, { tolerations: [{ key: "a", operator: "Exists" }] }],
    [
      "fewer scheduling gates",
      { schedulingGates: [{ name: "x" }, { name: "y" }] },
      { schedulingGates: [{ name: "y" }] },
    ],
    [
      "a narrower node selector while the pod is gated",
      { schedulingGates: [{ name: "x" }] },
      { schedulingGates: [{ name: "x" }], nodeSelector: { a: "b" } },
    ],
    [
      "changing a negative grace period to 1",
      { terminationGracePeriodSeconds: -1 },
      { terminationGracePeriodSeconds: 1 },
    ],
    ["changing absent fields to empty ones", {}, { nodeSelector: {}, imagePullSecrets: [] }],
  ];
  for (const [title, before, after] of cases) test(title, () => expect(specUpdateProblems(before, after)).toEqual([]));
});

describe("a pod spec update is rejected for", () => {
  const forbiddenMessage =
    "spec: Forbidden: pod updates may not change fields other than `spec.containers[*].image`,`spec.initContainers[*].image`,`spec.activeDeadlineSeconds`,`spec.tolerations` (only additions to existing tolerations),`spec.terminationGracePeriodSeconds` (allow it to be set to 1 if it was previously negative)";
  const cases: [string, Fields, Fields, string][] = [
    [
      "ports",
      {},
      { containers: [container({ ports: [{ containerPort: 80 }] })] },
      `${forbiddenMessage}\nspec.containers[0].ports differs`,
    ],
    [
      "environment variables",
      {},
      { containers: [container({ env: [{ name: "A" }] })] },
      `${forbiddenMessage}\nspec.containers[0].env differs`,
    ],
    ["the node name", { nodeName: "n1" }, { nodeName: "n2" }, `${forbiddenMessage}\nspec.nodeName differs`],
    ["the node selector", {}, { nodeSelector: { a: "b" } }, `${forbiddenMessage}\nspec.nodeSelector differs`],
    [
      "the number of containers",
      {},
      { containers: [container(), container({ name: "b" })] },
      "spec.containers: Forbidden: pod updates may not add or remove containers",
    ],
    [
      "the grace period",
      {},
      { terminationGracePeriodSeconds: 1 },
      `${forbiddenMessage}\nspec.terminationGracePeriodSeconds differs`,
    ],
    [
      "a longer deadline",
      { activeDeadlineSeconds: 30 },
      { activeDeadlineSeconds: 60 },
      "spec.activeDeadlineSeconds: Invalid value: 60: must be less than or equal to previous value",
    ],
    [
      "a removed deadline",
      { activeDeadlineSeconds: 30 },
      {},
      "spec.activeDeadlineSeconds: Invalid value: null: must not update from a positive integer to nil value",
    ],
    [
      "fewer tolerations",
      { tolerations: [{ key: "a", operator: "Exists" }] },
      {},
      "spec.tolerations: Forbidden: existing toleration can not be modified except its tolerationSeconds",
    ],
    [
      "more scheduling gates",
      {},
      { schedulingGates: [{ name: "x" }] },
      "spec.schedulingGates[0].name: Forbidden: only deletion is allowed, but found new scheduling gate 'x'",
    ],
  ];
  for (const [title, before, after, text] of cases)
    test(title, () => expect(specUpdateProblems(before, after)).toEqual([text]));
});

test("a status update cannot restart a container under restartPolicy Never, or change the QoS class", () => {
  const body = { spec: spec({ restartPolicy: "Never" }) };
  const containerStatus = (state: Fields) => ({
    name: "a",
    image: "",
    imageID: "",
    ready: false,
    restartCount: 0,
    state,
  });
  const terminated = { containerStatuses: [containerStatus({ terminated: { exitCode: 1 } })], qosClass: "BestEffort" };
  const running = { containerStatuses: [containerStatus({ running: {} })], qosClass: "BestEffort" };
  expect(problemsOnStatusUpdate(podKind, body, terminated, { status: terminated })).toEqual([]);
  expect(problemsOnStatusUpdate(podKind, body, terminated, { status: running })).toEqual([
    "status.containerStatuses[0].state: Forbidden: may not be transitioned to non-terminated state",
  ]);
  expect(problemsOnStatusUpdate(podKind, { spec: spec() }, terminated, { status: running })).toEqual([]);
  expect(
    problemsOnStatusUpdate(podKind, body, terminated, { status: { ...terminated, qosClass: "Burstable" } }),
  ).toEqual(['status.qosClass: Invalid value: "Burstable": field is immutable']);
});

test("ephemeral containers can be added, but not changed or removed", () => {
  const debug = { name: "debug", image: "busybox" };
  const before = { containers: [container()], ephemeralContainers: [debug] };
  const check = (list: (typeof debug)[]) =>
    validateEphemeralContainersUpdate({ containers: [container()], ephemeralContainers: list }, before).map(
      ({ message }) => message,
    );
  expect(check([{ name: "more", image: "x" }, debug])).toEqual([]);
  expect(check([])).toEqual(['Forbidden: existing ephemeral containers "debug" may not be removed\n']);
  expect(check([{ ...debug, image: "x" }])).toEqual([
    'Forbidden: existing ephemeral containers "debug" may not be changed\nimage',
  ]);
});

describe("a resize", () => {
  const specWithResources = (
    requests: Record<string, string>,
    limits: Record<string, string>,
    overrides: Fields = {},
  ) => ({
    containers: [{ name: "a", image: "x", resources: { requests, limits }, ...overrides }],
  });
  const old = specWithResources({ cpu: "1", memory: "1Gi" }, { cpu: "2", memory: "2Gi" });
  const check = (after: ReturnType<typeof specWithResources>) =>
    validateResize(after, old).map(({ field, message }) => `${field}: ${message}`);

  test("may change CPU and memory", () =>
    expect(check(specWithResources({ cpu: "500m", memory: "1Gi" }, { cpu: "4", memory: "3Gi" }))).toEqual([]));
  test("may not change other fields", () => {
    const resizePolicy = [{ resourceName: "cpu", restartPolicy: "RestartContainer" }];
    expect(
      check(specWithResources({ cpu: "1", memory: "1Gi" }, { cpu: "2", memory: "2Gi" }, { resizePolicy })),
    ).toEqual(["spec: Forbidden: only cpu and memory resources are mutable"]);
  });
  test("may resize init containers, but may not rename, reorder, add or remove containers", () => {
    const containerWithCpu = (name: string, cpu = "1", restartPolicy?: string) => ({
      name,
      image: "x",
      resources: { requests: { cpu } },
      ...(restartPolicy ? { restartPolicy } : {}),
    });
    const before = {
      containers: [containerWithCpu("a"), containerWithCpu("b")],
      initContainers: [containerWithCpu("i"), containerWithCpu("s", "1", "Always")],
    };
    const problems = (after: Partial<typeof before>) =>
      validateResize({ ...before, ...after }, before).map(({ field, message }) => `${field}: ${message}`);
    expect(problems({ containers: [containerWithCpu("b"), containerWithCpu("a")] })).toEqual([
      "spec.containers[0].name: Forbidden: containers may not be renamed or reordered on resize",
      "spec.containers[1].name: Forbidden: containers may not be renamed or reordered on resize",
    ]);
    expect(problems({ containers: [containerWithCpu("a")] })).toEqual([
      "spec.containers: Forbidden: containers may not be added or removed on resize",
    ]);
    expect(problems({ initContainers: [containerWithCpu("i"), containerWithCpu("s", "2", "Always")] })).toEqual([]);
    expect(problems({ initContainers: [containerWithCpu("i", "2"), containerWithCpu("s", "1", "Always")] })).toEqual(
      [],
    );
  });
  test("may not remove a request", () =>
    expect(check(specWithResources({ cpu: "1" }, { cpu: "2", memory: "2Gi" }))).toEqual([
      "spec.containers[0].resources.requests: Forbidden: resource requests cannot be removed",
    ]));
  test("may lower a memory limit, or add one", () => {
    expect(check(specWithResources({ cpu: "1", memory: "1Gi" }, { cpu: "2", memory: "1536Mi" }))).toEqual([]);
    const unlimited = specWithResources({ cpu: "1", memory: "1Gi" }, {});
    expect(validateResize(specWithResources({ cpu: "1", memory: "1Gi" }, { memory: "2Gi" }), unlimited)).toEqual([]);
  });
  test("may not change the QoS class", () =>
    expect(check(specWithResources({ cpu: "2", memory: "2Gi" }, { cpu: "2", memory: "2Gi" }))).toEqual([
      'spec: Invalid value: "Burstable": Pod QOS Class may not change as a result of resizing',
    ]));
});
