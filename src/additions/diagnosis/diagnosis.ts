import type { LastLogLines } from "./observation.ts";

/** Why an application, a pod or a node is failing, and how to fix it. */
export interface Diagnosis {
  readonly subject: string;
  readonly namespace: string | undefined;
  /** A summary such as "0 of 2 pods ready". */
  readonly state: string;
  readonly healthy: boolean;
  /** The same state that `status`, `doctor` and the console report. Absent for a node or a deleted object. */
  readonly health?: HealthState | undefined;
  /** The root cause is first. Later causes may be its consequences. */
  readonly causes: readonly Cause[];
  /** The events and changes that affected the object, oldest first. */
  readonly timeline: readonly Step[];
  /** One line for each container of the least healthy pod, with its limits and usage. */
  readonly containers: readonly string[];
  readonly lastLogLines: readonly LastLogLines[];
}

/**
 * An app's health. Only "down" makes the whole cluster count as unhealthy. "failed" applies to workloads that run to
 * completion, such as Jobs.
 */
export type HealthState = "healthy" | "starting" | "degraded" | "down" | "failed" | "completed" | "stopped";

export type CauseId =
  | "NodeLost"
  | "PodStuckOnLostNode"
  | "VolumeOnLostNode"
  | "VolumeOnRemovedNode"
  | "VolumeDirectoryMissing"
  | "VolumePromotionStuck"
  | "VolumeFrozen"
  | "VolumeConflict"
  | "ReplicaRecordUnreadable"
  | "VolumeHeld"
  | "DiskFull"
  | "WrongImage"
  | "RegistryAway"
  | "RegistryRateLimit"
  | "CannotStart"
  | "MissingObject"
  | "OutOfMemory"
  | "FailingProbe"
  | "Crash"
  | "Quota"
  | "NotAdmitted"
  | "UnboundClaim"
  | "Unschedulable"
  | "NoEndpoints"
  | "WrongPort"
  | "PortPending"
  | "RouteRefused"
  | "CertificateNotIssued"
  | "PodRejected"
  | "JobFailed"
  | "RouteClosed"
  | "RolloutStalled"
  | "SourceFails"
  | "SourceWaits"
  | "SourceRolledBack"
  | "SourceOverridden"
  | "FailingPods"
  | "Gone"
  | "Unknown";

export interface Cause {
  readonly id: CauseId;
  /** One sentence, without a final period. */
  readonly summary: string;
  /** Supporting detail, usually quoted from an event, a status or a log. */
  readonly evidence?: string | undefined;
  readonly remedy: Remedy;
}

export interface Remedy {
  readonly text: string;
  readonly command: string;
}

export interface Step {
  readonly atMs: number;
  readonly text: string;
  /** How often the step occurred. `atMs` is the last occurrence. */
  readonly count: number;
}

export const hasProblem = (state: HealthState): state is "degraded" | "down" | "failed" =>
  state === "degraded" || state === "down" || state === "failed";
