import { describe, expect, test } from "bun:test";
import type { AnyKind } from "../kind.ts";
import {
  problemsOnCreate,
  problemsOnUpdate,
  simulateUpdate,
  storedObject,
} from "../machinery/validation.test_support.ts";
import { priorityClassKind } from "../scheduling/priority_class.ts";
import { csiDriverKind } from "./csi_driver.ts";
import { csiNodeKind } from "./csi_node.ts";
import { csiStorageCapacityKind } from "./csi_storage_capacity.ts";
import { storageClassKind } from "./storage_class.ts";
import { volumeAttributesClassKind } from "./volume_attributes_class.ts";

type Fields = Record<string, unknown>;
const provisioner = "example.com/disks";
const driver = { name: "disks.example.com", nodeID: "boat" };

describe("validation returns Kubernetes' error message for", () => {
  const expression = { key: "zone", values: ["a", "a"] };
  const cases: [string, AnyKind, Fields, string][] = [
    ["a class without a provisioner", storageClassKind, {}, "provisioner: Required value"],
    [
      "an unsupported reclaim policy",
      storageClassKind,
      { provisioner, reclaimPolicy: "Recycle" },
      'reclaimPolicy: Unsupported value: "Recycle": supported values: "Delete", "Retain"',
    ],
    [
      "a zone that is listed twice",
      storageClassKind,
      { provisioner, allowedTopologies: [{ matchLabelExpressions: [expression] }] },
      'allowedTopologies[0].matchLabelExpressions[0].values[1]: Duplicate value: "a"',
    ],
    [
      "a VolumeAttributesClass without parameters",
      volumeAttributesClassKind,
      { driverName: "disks.example.com" },
      "parameters: Required value: must contain at least one key/value pair",
    ],
    [
      "a token that expires in under 10 minutes",
      csiDriverKind,
      { spec: { tokenRequests: [{ audience: "", expirationSeconds: 5 }] } },
      "spec.tokenRequests[0].expirationSeconds: Invalid value: 5: may not specify a duration less than 10 minutes",
    ],
    [
      "a CSINode that lists a driver twice",
      csiNodeKind,
      { spec: { drivers: [driver, driver] } },
      'spec.drivers[1].name: Duplicate value: "disks.example.com"',
    ],
    [
      "a driver without a nodeID",
      csiNodeKind,
      { spec: { drivers: [{ name: "a" }] } },
      "spec.drivers[0].nodeID: Required value",
    ],
    [
      "a negative capacity",
      csiStorageCapacityKind,
      { storageClassName: "fast", capacity: "-1" },
      'capacity: Invalid value: "-1": must be greater than or equal to 0',
    ],
    [
      "a user priority above the maximum",
      priorityClassKind,
      { value: 1_000_000_001 },
      "value: Forbidden: maximum allowed value of a user defined priority is 1000000000",
    ],
    [
      "a custom PriorityClass with the system- prefix",
      priorityClassKind,
      { metadata: { name: "system-mine" }, value: 1 },
      "metadata.name: Forbidden: priority class names with 'system-' prefix are reserved for system use only. error: system-mine is not a known system priority class",
    ],
  ];
  for (const [title, kind, body, problem] of cases)
    test(title, () => expect(problemsOnCreate(kind, body)).toEqual([problem]));
});

describe("an update", () => {
  const cases: [string, AnyKind, Fields, Fields, string[]][] = [
    [
      "cannot change a class's parameters",
      storageClassKind,
      { provisioner },
      { provisioner, parameters: { a: "b" } },
      ['parameters: Invalid value: {"a":"b"}: field is immutable'],
    ],
    [
      "cannot change a class's reclaim policy",
      storageClassKind,
      { provisioner },
      { provisioner, reclaimPolicy: "Retain" },
      ['reclaimPolicy: Invalid value: "Retain": field is immutable'],
    ],
    [
      "can change allowVolumeExpansion",
      storageClassKind,
      { provisioner },
      { provisioner, allowVolumeExpansion: true },
      [],
    ],
    [
      "cannot change attachRequired",
      csiDriverKind,
      { spec: {} },
      { spec: { attachRequired: false } },
      ["spec.attachedRequired: Invalid value: false: field is immutable"],
    ],
    [
      "cannot change a priority",
      priorityClassKind,
      { value: 1 },
      { value: 2 },
      ["value: Invalid value: 2: field is immutable"],
    ],
    [
      "cannot change a CSINode's driver",
      csiNodeKind,
      { spec: { drivers: [driver] } },
      { spec: { drivers: [{ ...driver, nodeID: "b" }] } },
      ['CSINodeDriver: Invalid value: {"name":"disks.example.com","nodeID":"b"}: field is immutable'],
    ],
  ];
  for (const [title, kind, before, after, problems] of cases)
    test(title, () => expect(problemsOnUpdate(kind, before, after)).toEqual(problems));
});

test("defaults match Kubernetes", () => {
  expect(storedObject(storageClassKind, { provisioner })).toMatchObject({
    reclaimPolicy: "Delete",
    volumeBindingMode: "Immediate",
  });
  expect(storedObject(csiDriverKind, { spec: {} }).spec).toEqual({
    attachRequired: true,
    fsGroupPolicy: "ReadWriteOnceWithFSType",
    podInfoOnMount: false,
    preventPodSchedulingIfMissing: false,
    storageCapacity: false,
    requiresRepublish: false,
    seLinuxMount: false,
    volumeLifecycleModes: ["Persistent"],
  });
});

test("a CSIDriver's generation increases only for changes that affect a running driver", () => {
  const generation = (spec: Fields) =>
    simulateUpdate(csiDriverKind, { spec: {} }, { spec }).object.metadata?.generation;
  expect(generation({ podInfoOnMount: true })).toBeUndefined();
  expect(generation({ requiresRepublish: true })).toBe(1);
});
