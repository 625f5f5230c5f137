import {
  any,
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
} from "../schema.ts";
import { DeviceDerivedAttribute } from "./gated_messages.ts";

export const CELDeviceSelector = message("io.k8s.api.resource.v1.CELDeviceSelector", {
  expression: required(1, string),
});
export type CELDeviceSelector = Infer<typeof CELDeviceSelector>;

export const CapacityRequirements = message("io.k8s.api.resource.v1.CapacityRequirements", {
  requests: optional(1, map(quantity)),
});
export type CapacityRequirements = Infer<typeof CapacityRequirements>;

export const OpaqueDeviceConfiguration = message("io.k8s.api.resource.v1.OpaqueDeviceConfiguration", {
  driver: required(1, string),
  parameters: required(2, any),
});
export type OpaqueDeviceConfiguration = Infer<typeof OpaqueDeviceConfiguration>;

export const DeviceClaimConfiguration = message("io.k8s.api.resource.v1.DeviceClaimConfiguration", {
  opaque: optional([2, 1], OpaqueDeviceConfiguration),
  requests: optional(1, list(string), { listType: "atomic" }),
});
export type DeviceClaimConfiguration = Infer<typeof DeviceClaimConfiguration>;

export const DeviceConstraint = message("io.k8s.api.resource.v1.DeviceConstraint", {
  distinctAttribute: optional(3, string),
  matchAttribute: optional(2, string),
  requests: optional(1, list(string), { listType: "atomic" }),
});
export type DeviceConstraint = Infer<typeof DeviceConstraint>;

export const DeviceSelector = message("io.k8s.api.resource.v1.DeviceSelector", {
  cel: optional(1, CELDeviceSelector),
});
export type DeviceSelector = Infer<typeof DeviceSelector>;

export const DeviceToleration = message("io.k8s.api.resource.v1.DeviceToleration", {
  effect: optional(4, string),
  key: optional(1, string),
  operator: optional(2, string),
  tolerationSeconds: optional(5, int64),
  value: optional(3, string),
});
export type DeviceToleration = Infer<typeof DeviceToleration>;

export const ExactDeviceRequest = message("io.k8s.api.resource.v1.ExactDeviceRequest", {
  adminAccess: optional(5, boolean),
  allocationMode: optional(3, string),
  capacity: optional(7, CapacityRequirements),
  count: optional(4, int64),
  derivedAttributes: optional(8, list(DeviceDerivedAttribute), {
    listType: "atomic",
    disabledGate: "DRADerivedAttributes",
  }),
  deviceClassName: required(1, string),
  selectors: optional(2, list(DeviceSelector), { listType: "atomic" }),
  tolerations: optional(6, list(DeviceToleration), { listType: "atomic" }),
});
export type ExactDeviceRequest = Infer<typeof ExactDeviceRequest>;

export const DeviceSubRequest = message("io.k8s.api.resource.v1.DeviceSubRequest", {
  allocationMode: optional(4, string),
  capacity: optional(7, CapacityRequirements),
  count: optional(5, int64),
  derivedAttributes: optional(8, list(DeviceDerivedAttribute), {
    listType: "atomic",
    disabledGate: "DRADerivedAttributes",
  }),
  deviceClassName: required(2, string),
  name: required(1, string),
  selectors: optional(3, list(DeviceSelector), { listType: "atomic" }),
  tolerations: optional(6, list(DeviceToleration), { listType: "atomic" }),
});
export type DeviceSubRequest = Infer<typeof DeviceSubRequest>;

export const DeviceRequest = message("io.k8s.api.resource.v1.DeviceRequest", {
  exactly: optional(2, ExactDeviceRequest),
  firstAvailable: optional(3, list(DeviceSubRequest), { listType: "atomic" }),
  name: required(1, string),
});
export type DeviceRequest = Infer<typeof DeviceRequest>;

export const DeviceClaim = message("io.k8s.api.resource.v1.DeviceClaim", {
  config: optional(3, list(DeviceClaimConfiguration), { listType: "atomic" }),
  constraints: optional(2, list(DeviceConstraint), { listType: "atomic" }),
  requests: optional(1, list(DeviceRequest), { listType: "atomic" }),
});
export type DeviceClaim = Infer<typeof DeviceClaim>;

export const ResourceClaimSpec = message("io.k8s.api.resource.v1.ResourceClaimSpec", {
  devices: optional(1, DeviceClaim),
});
export type ResourceClaimSpec = Infer<typeof ResourceClaimSpec>;
