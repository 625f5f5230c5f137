import { describe, expect, test } from "bun:test";
import type { AnyKind } from "../kind.ts";
import {
  problemsOnCreate,
  problemsOnStatusUpdate,
  problemsOnUpdate,
  storedObject,
} from "../machinery/validation.test_support.ts";
import { deviceClassKind } from "./device_class.ts";
import { resourceClaimKind } from "./resource_claim.ts";
import { resourceSliceKind } from "./resource_slice.ts";

type Fields = Record<string, unknown>;
/** A minimal value for the `exactly` field of a device request. */
const exactly = { deviceClassName: "gpu" };
const claim = (devices: Fields) => ({ spec: { devices } });
const slice = (spec: Fields) => ({
  spec: { driver: "gpu.example.com", nodeName: "boat", pool: { name: "boat", resourceSliceCount: 1 }, ...spec },
});
const sliceWithDevice = (fields: Fields) => slice({ devices: [{ name: "gpu-0", ...fields }] });

describe("validation rejects, with Kubernetes' message,", () => {
  const sharedCapacityWithPolicy = (requestPolicy: Fields) => ({
    allowMultipleAllocations: true,
    capacity: { memory: { value: "8Gi", requestPolicy } },
  });
  const cases: [string, AnyKind, Fields, string][] = [
    [
      "a request that sets neither `exactly` nor `firstAvailable`",
      resourceClaimKind,
      claim({ requests: [{ name: "gpu" }] }),
      "spec.devices.requests[0]: Required value: exactly one of `exactly` or `firstAvailable` is required",
    ],
    [
      "a count with allocationMode All",
      resourceClaimKind,
      claim({ requests: [{ name: "gpu", exactly: { ...exactly, allocationMode: "All", count: 2 } }] }),
      "spec.devices.requests[0].exactly.count: Invalid value: 2: must not be specified when allocationMode is 'All'",
    ],
    [
      "duplicate request names",
      resourceClaimKind,
      claim({
        requests: [
          { name: "gpu", exactly },
          { name: "gpu", exactly },
        ],
      }),
      'spec.devices.requests[1]: Duplicate value: "gpu"',
    ],
    [
      "a constraint on an unknown request",
      resourceClaimKind,
      claim({ requests: [{ name: "gpu", exactly }], constraints: [{ requests: ["tpu"], matchAttribute: "a.io/b" }] }),
      "spec.devices.constraints[0].requests[0]: Invalid value: \"tpu\": must be the name of a request in the claim or the name of a request and a subrequest separated by '/'",
    ],
    [
      "an attribute without a domain",
      resourceClaimKind,
      claim({ constraints: [{ matchAttribute: "model" }] }),
      'spec.devices.constraints[0].matchAttribute: Invalid value: "model": a fully qualified name must be a domain and a name separated by a slash',
    ],
    [
      "an extended resource without a domain",
      deviceClassKind,
      { spec: { extendedResourceName: "gpu" } },
      'spec.extendedResourceName: Invalid value: "gpu": must be a valid extended resource name',
    ],
    [
      "a slice without a node selection",
      resourceSliceKind,
      slice({ nodeName: undefined }),
      "spec: Required value: exactly one of `nodeName`, `nodeSelector`, `allNodes`, `perDeviceNodeSelection` is required",
    ],
    [
      "a slice with both nodeName and allNodes",
      resourceSliceKind,
      slice({ allNodes: true }),
      'spec: Invalid value: "{`nodeName`, `allNodes`}": exactly one of `nodeName`, `nodeSelector`, `allNodes`, `perDeviceNodeSelection` is required, but multiple fields are set',
    ],
    [
      "an attribute without a value",
      resourceSliceKind,
      sliceWithDevice({ attributes: { model: {} } }),
      'spec.devices[0].attributes[model]: Invalid value: "": exactly one value must be specified',
    ],
    [
      "an invalid version",
      resourceSliceKind,
      sliceWithDevice({ attributes: { model: { version: "1.2" } } }),
      'spec.devices[0].attributes[model].version: Invalid value: "1.2": must be a string compatible with semver.org spec 2.0.0',
    ],
    [
      "a validValues entry above the device's capacity",
      resourceSliceKind,
      sliceWithDevice(sharedCapacityWithPolicy({ default: "1Gi", validValues: ["1Gi", "16Gi"] })),
      'spec.devices[0].capacity[memory].requestPolicy.validValues[1]: Invalid value: "16Gi": option is larger than capacity value: 8Gi',
    ],
    [
      "a requestPolicy default that is not a multiple of the step",
      resourceSliceKind,
      sliceWithDevice(sharedCapacityWithPolicy({ default: "1536Mi", validRange: { min: "1Gi", step: "1Gi" } })),
      'spec.devices[0].capacity[memory].requestPolicy.validRange.step: Invalid value: "1536Mi": value is not a multiple of a given step (1Gi) from (1Gi)',
    ],
  ];
  for (const [title, kind, body, problem] of cases)
    test(title, () => expect(problemsOnCreate(kind, body)).toEqual([problem]));

  test("a list that is too long, without checking its items", () => {
    const requests = Array.from({ length: 33 }, () => ({ name: "?" }));
    expect(problemsOnCreate(resourceClaimKind, claim({ requests }))[0]).toBe(
      "spec.devices.requests: Too many: 33: must have at most 32 items",
    );
  });
});

test("a claim requests one device by default, and its spec is immutable", () => {
  const singleRequestClaim = claim({ requests: [{ name: "gpu", exactly }] });
  expect(storedObject(resourceClaimKind, singleRequestClaim).spec.devices?.requests?.[0]?.exactly).toEqual({
    deviceClassName: "gpu",
    allocationMode: "ExactCount",
    count: 1,
  });
  expect(problemsOnUpdate(resourceClaimKind, singleRequestClaim, claim({}))).toEqual([
    'spec: Invalid value: {"devices":{}}: field is immutable',
  ]);
});

test("opaque parameters may contain integers beyond 2^53", () => {
  const opaque = { driver: "gpu.example.com", parameters: { seed: 9007199254740993n } };
  expect(
    problemsOnCreate(resourceClaimKind, claim({ requests: [{ name: "gpu", exactly }], config: [{ opaque }] })),
  ).toEqual([]);
});

describe("the status of a ResourceClaim", () => {
  const singleRequestClaim = claim({ requests: [{ name: "gpu", exactly }] });
  const result = { request: "gpu", driver: "gpu.example.com", pool: "boat", device: "gpu-0" };
  const allocation = { devices: { results: [result] } };
  const reservedFor = [{ resource: "pods", name: "web", uid: "1" }];
  const problems = (oldStatus: Fields, status: Fields) =>
    problemsOnStatusUpdate(resourceClaimKind, singleRequestClaim, oldStatus, { status });

  test("may set allocation and reservedFor together", () =>
    expect(problems({}, { allocation, reservedFor })).toEqual([]));
  test("cannot set reservedFor without an allocation", () =>
    expect(problems({}, { reservedFor })).toEqual([
      "status.reservedFor: Forbidden: may not be specified when `allocated` is not set",
    ]));
  test("cannot change its allocation", () => {
    const other = { devices: { results: [{ ...result, device: "gpu-1" }] } };
    expect(problems({ allocation }, { allocation: other })[0]).toEndWith("field is immutable");
  });
  test("may list only allocated devices", () =>
    expect(problems({}, { allocation, devices: [{ ...result, device: "gpu-1" }] })).toEqual([
      'status.devices[0]: Invalid value: "gpu.example.com/boat/gpu-1": must be an allocated device in the claim',
    ]));
});
