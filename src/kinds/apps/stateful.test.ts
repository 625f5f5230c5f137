import { describe, expect, test } from "bun:test";
import {
  problemsOnCreate,
  problemsOnStatusUpdate,
  problemsOnUpdate,
  simulateUpdate,
  storedObject,
} from "../machinery/validation.test_support.ts";
import { controllerRevisionKind } from "./controller_revision.ts";
import { daemonSetKind } from "./daemon_set.ts";
import { statefulSetKind } from "./stateful_set.ts";

type Fields = Record<string, unknown>;
const selector = { matchLabels: { app: "web" } };
const template = (image = "nginx") => ({
  metadata: { labels: { app: "web" } },
  spec: { containers: [{ name: "a", image }] },
});
const workload = (spec: Fields = {}) => ({ spec: { selector, template: template(), ...spec } });

describe("a StatefulSet", () => {
  test("gets Kubernetes' defaults, including in its claim templates", () => {
    const claim = { metadata: { name: "data" }, spec: { accessModes: ["ReadWriteOnce"] } };
    expect(storedObject(statefulSetKind, workload({ volumeClaimTemplates: [claim] })).spec).toMatchObject({
      replicas: 1,
      podManagementPolicy: "OrderedReady",
      updateStrategy: { type: "RollingUpdate", rollingUpdate: { partition: 0 } },
      persistentVolumeClaimRetentionPolicy: { whenDeleted: "Retain", whenScaled: "Retain" },
      volumeClaimTemplates: [
        {
          apiVersion: "v1",
          kind: "PersistentVolumeClaim",
          spec: { volumeMode: "Filesystem" },
          status: { phase: "Pending" },
        },
      ],
    });
  });

  test("gets no default partition if only the strategy type is set", () => {
    const strategy = (updateStrategy: Fields) =>
      storedObject(statefulSetKind, workload({ updateStrategy })).spec.updateStrategy as unknown;
    expect(strategy({ type: "RollingUpdate" })).toEqual({ type: "RollingUpdate" });
    expect(strategy({ rollingUpdate: {} })).toEqual({ type: "RollingUpdate", rollingUpdate: { partition: 0 } });
    expect(strategy({ type: "OnDelete" })).toEqual({ type: "OnDelete" });
  });

  test("may change its replicas and template, but not its serviceName", () => {
    const change = { replicas: 3, template: template("nginx:2"), minReadySeconds: 5 };
    expect(problemsOnUpdate(statefulSetKind, workload(), workload(change))).toEqual([]);
    expect(problemsOnUpdate(statefulSetKind, workload(), workload({ serviceName: "db" }))).toEqual([
      'spec.serviceName: Invalid value: "db": field is immutable',
      expect.stringContaining("spec: Forbidden: updates to statefulset spec for fields other than 'replicas'"),
    ]);
  });

  test("is rejected with an unknown strategy or policy, or a name that is not a DNS label", () => {
    expect(
      problemsOnCreate(statefulSetKind, workload({ podManagementPolicy: "Odd", updateStrategy: { type: "Odd" } })),
    ).toEqual([
      "spec.podManagementPolicy: Invalid value: \"Odd\": must be 'OrderedReady' or 'Parallel'",
      "spec.updateStrategy: Invalid value: {\"type\":\"Odd\"}: must be 'RollingUpdate' or 'OnDelete'",
    ]);
    expect(problemsOnCreate(statefulSetKind, { ...workload(), metadata: { name: "a.b" } })[0]).toStartWith(
      "metadata.name:",
    );
  });

  test("cannot have more ready replicas than replicas", () => {
    expect(
      problemsOnStatusUpdate(
        statefulSetKind,
        workload(),
        { replicas: 1 },
        { status: { replicas: 1, readyReplicas: 2 } },
      ),
    ).toEqual(["status.readyReplicas: Invalid value: 2: cannot be greater than status.replicas"]);
  });
});

describe("a DaemonSet", () => {
  const generationAnnotation = "deprecated.daemonset.template.generation";

  test("increments its template generation only when the template changes", () => {
    const withSameTemplate = simulateUpdate(daemonSetKind, workload(), workload({ minReadySeconds: 3 })).object;
    expect(withSameTemplate.metadata?.annotations).toEqual({ [generationAnnotation]: "1" });
    const withNewTemplate = simulateUpdate(
      daemonSetKind,
      workload(),
      workload({ template: template("nginx:2") }),
    ).object;
    expect(withNewTemplate.metadata?.annotations).toEqual({ [generationAnnotation]: "2" });
  });

  test("requires exactly one of maxSurge and maxUnavailable to be non-zero", () => {
    const rolling = (rollingUpdate: Fields) => workload({ updateStrategy: { type: "RollingUpdate", rollingUpdate } });
    expect(problemsOnCreate(daemonSetKind, rolling({ maxUnavailable: 0, maxSurge: "10%" }))).toEqual([]);
    expect(problemsOnCreate(daemonSetKind, rolling({ maxUnavailable: 0 }))).toEqual([
      "spec.updateStrategy.rollingUpdate.maxUnavailable: Required value: cannot be 0 when maxSurge is 0",
    ]);
    expect(problemsOnCreate(daemonSetKind, rolling({ maxSurge: 1 }))).toEqual([
      "spec.updateStrategy.rollingUpdate.maxSurge: Invalid value: 1: may not be set when maxUnavailable is non-zero",
    ]);
  });
});

test("a ControllerRevision's data must be an object and is immutable", () => {
  expect(problemsOnCreate(controllerRevisionKind, { revision: 1 })).toEqual([
    "data: Required value: data is mandatory",
  ]);
  expect(problemsOnCreate(controllerRevisionKind, { revision: 1, data: [1] })).toEqual([
    "data: Required value: data must be a valid JSON object",
  ]);
  expect(
    problemsOnUpdate(controllerRevisionKind, { revision: 1, data: { a: 1 } }, { revision: 2, data: { a: 2 } }),
  ).toEqual(['data: Invalid value: {"a":2}: field is immutable']);
});

test("a StatefulSet or DaemonSet without a selector is rejected", () => {
  const mismatch =
    'spec.template.metadata.labels: Invalid value: {"app":"web"}: `selector` does not match template `labels`';
  const body = { spec: { template: template() } };
  expect(problemsOnCreate(statefulSetKind, body)).toEqual(["spec.selector: Required value", mismatch]);
  expect(problemsOnCreate(daemonSetKind, body)).toEqual([mismatch]);
});
