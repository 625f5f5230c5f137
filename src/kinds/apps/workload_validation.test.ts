import { describe, expect, test } from "bun:test";
import type { AnyKind } from "../kind.ts";
import { problemsOnCreate, problemsOnUpdate, storedObject } from "../machinery/validation.test_support.ts";
import { deploymentKind } from "./deployment.ts";
import { replicaSetKind } from "./replica_set.ts";

type Fields = Record<string, unknown>;
const selector = { matchLabels: { app: "web" } };
const template = (overrides: Fields = {}, labels: Fields = { app: "web" }) => ({
  metadata: { labels },
  spec: { containers: [{ name: "a", image: "nginx" }], ...overrides },
});

const kinds: readonly AnyKind[] = [deploymentKind, replicaSetKind];
for (const kind of kinds)
  describe(`a ${kind.kind}`, () => {
    const specProblems = (overrides: Fields) =>
      problemsOnCreate(kind, { spec: { selector, template: template(), ...overrides } });

    test("is accepted if its selector matches its template", () => {
      expect(specProblems({})).toEqual([]);
      const matchExpressions = [{ key: "app", operator: "In", values: ["web", "db"] }];
      expect(specProblems({ selector: { matchExpressions }, replicas: 0 })).toEqual([]);
    });

    const cases: [string, Fields, string[]][] = [
      [
        "no selector",
        { selector: undefined },
        [
          "spec.selector: Required value",
          'spec.template.metadata.labels: Invalid value: {"app":"web"}: `selector` does not match template `labels`',
        ],
      ],
      [
        "an empty selector",
        { selector: {} },
        ["spec.selector: Invalid value: {}: empty selector is invalid for deployment"],
      ],
      [
        "a selector that does not match the template",
        { selector: { matchLabels: { app: "db" } } },
        ['spec.template.metadata.labels: Invalid value: {"app":"web"}: `selector` does not match template `labels`'],
      ],
      [
        "an invalid selector",
        { selector: { matchLabels: { app: "web" }, matchExpressions: [{ key: "a", operator: "Like" }] } },
        ['spec.selector.matchExpressions[0].operator: Invalid value: "Like": not a valid selector operator'],
      ],
      ["negative replicas", { replicas: -1 }, ["spec.replicas: Invalid value: -1: must be greater than or equal to 0"]],
      ["no containers", { template: template({ containers: [] }) }, ["spec.template.spec.containers: Required value"]],
      [
        "pods that are never restarted",
        { template: template({ restartPolicy: "Never" }) },
        ['spec.template.spec.restartPolicy: Unsupported value: "Never": supported values: "Always"'],
      ],
      [
        "pods with a deadline",
        { template: template({ activeDeadlineSeconds: 5 }) },
        ["spec.template.spec.activeDeadlineSeconds: Forbidden: activeDeadlineSeconds in ReplicaSet is not Supported"],
      ],
    ];
    for (const [description, overrides, texts] of cases)
      test(`is rejected for ${description}`, () => expect(specProblems(overrides)).toEqual(texts));

    test("has an immutable selector", () => {
      const other = { matchLabels: { app: "db" } };
      expect(
        problemsOnUpdate(
          kind,
          { spec: { selector, template: template() } },
          { spec: { selector: other, template: template({}, { app: "db" }) } },
        ),
      ).toEqual(['spec.selector: Invalid value: {"matchLabels":{"app":"db"}}: field is immutable']);
    });

    test("supports the scale subresource", () => {
      const object = storedObject(kind, { spec: { selector, template: template(), replicas: 3 } });
      expect(kind.scale?.replicas(object)).toBe(3);
      expect(kind.scale?.statusReplicas(object)).toBe(0);
      expect(kind.scale?.selector(object)).toBe("app=web");
      const draft = { metadata: {}, spec: { selector, template: template() } };
      kind.scale?.setReplicas(draft, 5);
      expect(draft.spec).toHaveProperty("replicas", 5);
    });
  });

describe("a deployment's strategy", () => {
  const strategyProblems = (strategy: Fields, overrides: Fields = {}) =>
    problemsOnCreate(deploymentKind, { spec: { selector, template: template(), strategy, ...overrides } });
  const rollingUpdateProblems = (maxUnavailable: unknown, maxSurge: unknown) =>
    strategyProblems({ rollingUpdate: { maxUnavailable, maxSurge } });

  test("accepts numbers and percentages", () => {
    expect(rollingUpdateProblems(1, 0)).toEqual([]);
    expect(rollingUpdateProblems(0, "50%")).toEqual([]);
    expect(strategyProblems({ type: "Recreate" })).toEqual([]);
  });
  test("cannot set both maxUnavailable and maxSurge to zero", () =>
    expect(rollingUpdateProblems(0, "0%")).toEqual([
      "spec.strategy.rollingUpdate.maxUnavailable: Invalid value: 0: may not be 0 when `maxSurge` is 0",
    ]));
  test("cannot set maxUnavailable above 100%", () =>
    expect(rollingUpdateProblems("101%", 1)).toEqual([
      'spec.strategy.rollingUpdate.maxUnavailable: Invalid value: "101%": must not be greater than 100%',
    ]));
  test("rejects a string that is not a percentage", () =>
    expect(rollingUpdateProblems("half", 1)[0]).toStartWith(
      "spec.strategy.rollingUpdate.maxUnavailable: Invalid value: \"half\": a valid percent string must be a numeric string followed by an ending '%'",
    ));
  test("cannot combine Recreate with rollingUpdate", () =>
    expect(strategyProblems({ type: "Recreate", rollingUpdate: {} })).toEqual([
      "spec.strategy.rollingUpdate: Forbidden: may not be specified when strategy `type` is 'Recreate'",
    ]));
  test("must be Recreate or RollingUpdate", () =>
    expect(strategyProblems({ type: "BlueGreen" })).toEqual([
      'spec.strategy.type: Unsupported value: "BlueGreen": supported values: "Recreate", "RollingUpdate"',
    ]));
  test("needs a progress deadline above minReadySeconds", () =>
    expect(strategyProblems({}, { minReadySeconds: 600 })).toEqual([
      "spec.progressDeadlineSeconds: Invalid value: 600: must be greater than minReadySeconds",
    ]));
});
