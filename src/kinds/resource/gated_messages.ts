/**
 * Schemas for fields behind a disabled feature gate (see `disabledGate` in schema.ts). These fields are decoded but
 * never stored.
 */
import { message, optional, quantity, required, string } from "../schema.ts";

export const DeviceDerivedAttribute = message("io.k8s.api.resource.v1.DeviceDerivedAttribute", {
  expression: required(2, string),
  name: required(1, string),
});

const NodeAllocatableMapping = message("io.k8s.api.resource.v1.NodeAllocatableMapping", {
  capacityKey: optional(1, string),
  capacityMultiplier: optional(2, quantity),
  deviceMultiplier: optional(3, quantity),
});

const NodeAllocatableOverhead = message("io.k8s.api.resource.v1.NodeAllocatableOverhead", {
  perContainer: optional(2, quantity),
  perPod: optional(1, quantity),
});

export const NodeAllocatableResource = message("io.k8s.api.resource.v1.NodeAllocatableResource", {
  mapping: optional(3, NodeAllocatableMapping),
  overhead: optional(4, NodeAllocatableOverhead),
});
