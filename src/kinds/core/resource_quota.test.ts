import { describe, expect, test } from "bun:test";
import { problemsOnCreate, problemsOnUpdate, storedObject } from "../machinery/validation.test_support.ts";
import { limitRangeKind } from "./limit_range.ts";
import { resourceQuotaKind } from "./resource_quota.ts";

const quotaProblems = (spec: object) => problemsOnCreate(resourceQuotaKind, { spec });
const limitRangeProblems = (...items: object[]) => problemsOnCreate(limitRangeKind, { spec: { limits: items } });

describe("a quota", () => {
  test("accepts compute, storage, object count and storage class limits", () => {
    const hard = {
      "requests.cpu": "1",
      "limits.memory": "2Gi",
      pods: 4,
      "count/widgets.example.com": 3,
      "requests.nvidia.com/gpu": 4,
      "gold.storageclass.storage.k8s.io/requests.storage": "5Gi",
    };
    expect(quotaProblems({ hard })).toEqual([]);
  });
  const cases: [object, string][] = [
    [{ hard: { pods: "1500m" } }, 'spec.hard[pods]: Invalid value: "1500m": must be an integer'],
    [{ hard: { cpu: "-1" } }, 'spec.hard[cpu]: Invalid value: "-1": must be greater than or equal to 0'],
    [{ hard: { storage: "1" } }, 'spec.hard[storage]: Invalid value: "storage": must be a standard resource for quota'],
    [
      { hard: { cpu: "1" }, scopes: ["BestEffort"] },
      'spec.scopes: Invalid value: ["BestEffort"]: unsupported scope applied to resource',
    ],
    [
      { hard: { pods: "1" }, scopes: ["Terminating", "NotTerminating"] },
      'spec.scopes: Invalid value: ["Terminating","NotTerminating"]: conflicting scopes',
    ],
    [
      { scopeSelector: { matchExpressions: [{ scopeName: "PriorityClass", operator: "In" }] } },
      "spec.scopeSelector.matchExpressions.values: Required value: must be at least one value when `operator` is 'In' or 'NotIn' for scope selector",
    ],
  ];
  for (const [spec, text] of cases)
    test(`is rejected with the spec ${JSON.stringify(spec)}`, () => expect(quotaProblems(spec)).toEqual([text]));

  test("has immutable scopes", () => {
    const before = { spec: { scopes: ["Terminating"] } };
    const after = { spec: {} };
    expect(problemsOnUpdate(resourceQuotaKind, before, after)).toEqual([
      "spec.scopes: Invalid value: []: field is immutable",
    ]);
  });

  test("is printed with its usage", () => {
    const object = storedObject(resourceQuotaKind, {});
    const hard = { pods: "4", "limits.cpu": "2", "requests.cpu": "1" };
    const withStatus = { ...object, status: { hard, used: { pods: "1" } } };
    const cells = resourceQuotaKind.columns.map((column) => column.cell(withStatus, 0));
    expect(cells.slice(1, 3)).toEqual(["pods: 1/4, requests.cpu: 0/1", "limits.cpu: 0/2"]);
  });
});

describe("a limit range", () => {
  test("defaults a container's limits to the maximum, and its requests to the limits", () => {
    const item = { type: "Container", max: { cpu: "2", memory: "1Gi" }, min: { memory: "1Mi" }, default: { cpu: "1" } };
    expect(storedObject(limitRangeKind, { spec: { limits: [item] } }).spec.limits[0]).toEqual({
      ...item,
      default: { cpu: "1", memory: "1Gi" },
      defaultRequest: { cpu: "1", memory: "1Gi" },
    });
  });
  const cases: [object, string][] = [
    [{ type: "Node" }, 'type: Invalid value: "Node": must be a standard limit type or fully qualified'],
    [{ type: "Pod", default: { cpu: "1" } }, "default: Forbidden: may not be specified when `type` is 'Pod'"],
    [
      { type: "Pod", min: { cpu: "2" }, max: { cpu: "1" } },
      'min[cpu]: Invalid value: "2": min value 2 is greater than max value 1',
    ],
    [
      { type: "PersistentVolumeClaim" },
      "limits: Required value: either minimum or maximum storage value is required, but neither was provided",
    ],
    [
      { type: "Container", maxLimitRequestRatio: { cpu: "500m" } },
      'maxLimitRequestRatio[cpu]: Invalid value: "500m": ratio 500m is less than 1',
    ],
  ];
  for (const [item, text] of cases)
    test(`is rejected with the item ${JSON.stringify(item)}`, () =>
      expect(limitRangeProblems(item)).toEqual([`spec.limits[0].${text}`]));
  test("may list each type only once", () => {
    expect(limitRangeProblems({ type: "Pod" }, { type: "Pod" })).toEqual([
      'spec.limits[1].type: Duplicate value: "Pod"',
    ]);
  });
});
