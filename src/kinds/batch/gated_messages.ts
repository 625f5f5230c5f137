/**
 * Schemas for fields behind a disabled feature gate (see `disabledGate` in schema.ts). These fields are decoded but
 * never stored.
 */
import { int32, list, message, optional, required, string } from "../schema.ts";

const WorkloadPodGroupAllDisruptionMode = message(
  "io.k8s.api.scheduling.v1alpha3.WorkloadPodGroupAllDisruptionMode",
  {},
);

const WorkloadPodGroupSingleDisruptionMode = message(
  "io.k8s.api.scheduling.v1alpha3.WorkloadPodGroupSingleDisruptionMode",
  {},
);

const WorkloadPodGroupDisruptionMode = message("io.k8s.api.scheduling.v1alpha3.WorkloadPodGroupDisruptionMode", {
  all: optional(2, WorkloadPodGroupAllDisruptionMode),
  single: optional(1, WorkloadPodGroupSingleDisruptionMode),
});

const WorkloadPodGroupResourceClaim = message("io.k8s.api.scheduling.v1alpha3.WorkloadPodGroupResourceClaim", {
  name: required(1, string),
  resourceClaimName: optional(2, string),
  resourceClaimTemplateName: optional(3, string),
});

const TopologyConstraint = message("io.k8s.api.scheduling.v1alpha3.TopologyConstraint", {
  key: required(1, string),
});

const WorkloadPodGroupSchedulingConstraints = message(
  "io.k8s.api.scheduling.v1alpha3.WorkloadPodGroupSchedulingConstraints",
  {
    topology: optional(1, list(TopologyConstraint), { listType: "atomic" }),
  },
);

const WorkloadPodGroupBasicSchedulingPolicy = message(
  "io.k8s.api.scheduling.v1alpha3.WorkloadPodGroupBasicSchedulingPolicy",
  {},
);

const WorkloadPodGroupGangSchedulingPolicy = message(
  "io.k8s.api.scheduling.v1alpha3.WorkloadPodGroupGangSchedulingPolicy",
  {
    minCount: optional(1, int32),
  },
);

const WorkloadPodGroupSchedulingPolicy = message("io.k8s.api.scheduling.v1alpha3.WorkloadPodGroupSchedulingPolicy", {
  basic: optional(1, WorkloadPodGroupBasicSchedulingPolicy),
  gang: optional(2, WorkloadPodGroupGangSchedulingPolicy),
});

export const JobSchedulingConfiguration = message("io.k8s.api.batch.v1.JobSchedulingConfiguration", {
  disruptionMode: optional(3, WorkloadPodGroupDisruptionMode),
  resourceClaims: optional(4, list(WorkloadPodGroupResourceClaim), {
    patchMergeKey: "name",
    patchStrategy: "merge",
    listType: "map",
    listMapKeys: ["name"],
  }),
  schedulingConstraints: optional(2, WorkloadPodGroupSchedulingConstraints),
  schedulingPolicy: optional(1, WorkloadPodGroupSchedulingPolicy),
});
