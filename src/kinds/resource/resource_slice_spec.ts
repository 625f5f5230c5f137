import { NodeSelector } from "../core/pod/node_selector.ts";
import {
  boolean,
  type Infer,
  int64,
  list,
  map,
  message,
  optional,
  quantity,
  required,
  string,
  time,
} from "../schema.ts";
import { NodeAllocatableResource } from "./gated_messages.ts";

export const CapacityRequestPolicyRange = message("io.k8s.api.resource.v1.CapacityRequestPolicyRange", {
  max: optional(2, quantity),
  min: required(1, quantity),
  step: optional(3, quantity),
});
export type CapacityRequestPolicyRange = Infer<typeof CapacityRequestPolicyRange>;

export const CapacityRequestPolicy = message("io.k8s.api.resource.v1.CapacityRequestPolicy", {
  default: optional(1, quantity),
  validRange: optional(4, CapacityRequestPolicyRange),
  validValues: optional(3, list(quantity), { listType: "atomic" }),
});
export type CapacityRequestPolicy = Infer<typeof CapacityRequestPolicy>;

export const Counter = message("io.k8s.api.resource.v1.Counter", {
  value: required(1, quantity),
});
export type Counter = Infer<typeof Counter>;

export const CounterSet = message("io.k8s.api.resource.v1.CounterSet", {
  counters: required(2, map(Counter)),
  name: required(1, string),
});
export type CounterSet = Infer<typeof CounterSet>;

export const DeviceAttribute = message("io.k8s.api.resource.v1.DeviceAttribute", {
  bool: optional(3, boolean),
  bools: optional(7, list(boolean), { listType: "atomic", disabledGate: "DRAListTypeAttributes" }),
  int: optional(2, int64),
  ints: optional(6, list(int64), { listType: "atomic", disabledGate: "DRAListTypeAttributes" }),
  string: optional(4, string),
  strings: optional(8, list(string), { listType: "atomic", disabledGate: "DRAListTypeAttributes" }),
  version: optional(5, string),
  versions: optional(9, list(string), { listType: "atomic", disabledGate: "DRAListTypeAttributes" }),
});
export type DeviceAttribute = Infer<typeof DeviceAttribute>;

export const DeviceCapacity = message("io.k8s.api.resource.v1.DeviceCapacity", {
  requestPolicy: optional(2, CapacityRequestPolicy),
  value: required(1, quantity),
});
export type DeviceCapacity = Infer<typeof DeviceCapacity>;

export const DeviceCounterConsumption = message("io.k8s.api.resource.v1.DeviceCounterConsumption", {
  compatibilityGroups: optional(3, list(string), { listType: "atomic", disabledGate: "DRADeviceCompatibilityGroups" }),
  counterSet: required(1, string),
  counters: required(2, map(Counter)),
});
export type DeviceCounterConsumption = Infer<typeof DeviceCounterConsumption>;

export const DeviceTaint = message("io.k8s.api.resource.v1.DeviceTaint", {
  effect: required(3, string),
  key: required(1, string),
  timeAdded: optional(4, time),
  value: optional(2, string),
});
export type DeviceTaint = Infer<typeof DeviceTaint>;

export const Device = message("io.k8s.api.resource.v1.Device", {
  allNodes: optional(7, boolean),
  allowMultipleAllocations: optional(12, boolean),
  attributes: optional(2, map(DeviceAttribute)),
  bindingConditions: optional(10, list(string), { listType: "atomic" }),
  bindingFailureConditions: optional(11, list(string), { listType: "atomic" }),
  bindsToNode: optional(9, boolean),
  capacity: optional(3, map(DeviceCapacity)),
  consumesCounters: optional(4, list(DeviceCounterConsumption), { listType: "atomic" }),
  name: required(1, string),
  nodeAllocatableResources: optional(14, map(NodeAllocatableResource), { disabledGate: "DRANodeAllocatableResources" }),
  nodeName: optional(5, string),
  nodeSelector: optional(6, NodeSelector),
  taints: optional(8, list(DeviceTaint), { listType: "atomic" }),
});
export type Device = Infer<typeof Device>;

export const ResourcePool = message("io.k8s.api.resource.v1.ResourcePool", {
  generation: required(2, int64),
  name: required(1, string),
  resourceSliceCount: required(3, int64),
});
export type ResourcePool = Infer<typeof ResourcePool>;

export const ResourceSliceSpec = message("io.k8s.api.resource.v1.ResourceSliceSpec", {
  allNodes: optional(5, boolean),
  devices: optional(6, list(Device), { listType: "atomic" }),
  driver: required(1, string),
  nodeName: optional(3, string),
  nodeSelector: optional(4, NodeSelector),
  partitionTypeAttribute: optional(9, string, { disabledGate: "DRAPartitionableDevicesType" }),
  perDeviceNodeSelection: optional(7, boolean),
  pool: required(2, ResourcePool),
  sharedCounters: optional(8, list(CounterSet), { listType: "atomic" }),
  skipNodeOperations: optional(10, list(string), { listType: "set", disabledGate: "DRAOptionalNodeOperations" }),
});
export type ResourceSliceSpec = Infer<typeof ResourceSliceSpec>;
