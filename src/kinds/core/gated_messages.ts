/**
 * Schemas for fields behind a disabled feature gate (see `disabledGate` in schema.ts). These fields are decoded but
 * never stored.
 */
import { int32, list, message, optional, quantity, required, string, time } from "../schema.ts";

export const EvictionResponder = message(
  "io.k8s.api.core.v1.EvictionResponder",
  {
    name: required(1, string),
    priority: required(2, int32),
  },
  { mapType: "atomic" },
);

const ImageVolumeStatus = message("io.k8s.api.core.v1.ImageVolumeStatus", {
  imageRef: required(1, string),
});

const NodeAllocatableMappedResources = message("io.k8s.api.core.v1.NodeAllocatableMappedResources", {
  name: required(1, string),
  quantity: required(2, quantity),
});

const NodeAllocatableOverheadResources = message("io.k8s.api.core.v1.NodeAllocatableOverheadResources", {
  name: required(1, string),
  perContainer: optional(3, quantity),
  perPod: optional(2, quantity),
});

export const NodeAllocatableResourceClaimStatus = message("io.k8s.api.core.v1.NodeAllocatableResourceClaimStatus", {
  containers: optional(2, list(string), { listType: "set" }),
  mapping: optional(4, list(NodeAllocatableMappedResources), {
    patchMergeKey: "name",
    patchStrategy: "merge",
    listType: "map",
    listMapKeys: ["name"],
  }),
  overhead: optional(5, list(NodeAllocatableOverheadResources), {
    patchMergeKey: "name",
    patchStrategy: "merge",
    listType: "map",
    listMapKeys: ["name"],
  }),
  resourceClaimName: required(1, string),
});

export const NodePodPreemptionPolicy = message("io.k8s.api.core.v1.NodePodPreemptionPolicy", {
  disableResizePreemption: optional(1, list(string), { listType: "set" }),
});

export const PodSchedulingGroup = message("io.k8s.api.core.v1.PodSchedulingGroup", {
  podGroupName: optional(1, string),
});

const VolumeHealthCondition = message("io.k8s.api.core.v1.VolumeHealthCondition", {
  message: optional(3, string),
  reason: required(2, string),
  status: required(1, string),
});

export const PodVolumeHealth = message("io.k8s.api.core.v1.PodVolumeHealth", {
  healthConditions: optional(2, list(VolumeHealthCondition), {
    patchMergeKey: "status",
    patchStrategy: "merge",
    listType: "map",
    listMapKeys: ["status", "reason"],
  }),
  lastTransitionTime: optional(3, time),
  name: required(1, string),
});

export const VolumeHealthStatus = message("io.k8s.api.core.v1.VolumeHealthStatus", {
  healthConditions: optional(1, list(VolumeHealthCondition), {
    patchMergeKey: "status",
    patchStrategy: "merge",
    listType: "map",
    listMapKeys: ["status", "reason"],
  }),
  lastTransitionTime: optional(2, time),
});

export const VolumeStatus = message("io.k8s.api.core.v1.VolumeStatus", {
  image: optional(1, ImageVolumeStatus),
});
