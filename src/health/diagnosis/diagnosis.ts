import type { LastLogLines } from "./observation.ts";

/** Why an application, a pod or a node is failing, and how to fix it. */
export interface Diagnosis {
  /** The diagnosed object, such as "deployment/web". */
  readonly subject: string;
  readonly namespace: string | undefined;
  /** A summary such as "0 of 2 pods ready". */
  readonly state: string;
  /** True if no problem was found. Unlike `health`, this field is set for every kind of object. */
  readonly healthy: boolean;
  /**
   * The app's health, as `wherry status`, `wherry doctor` and the console report it. Absent for a node or a deleted
   * object.
   */
  readonly health?: HealthState | undefined;
  /** The root cause is first. Later causes may be its consequences. */
  readonly causes: readonly Cause[];
  /** The events and changes that affected the object, oldest first. */
  readonly timeline: readonly TimelineStep[];
  /** One line for each container of the least healthy pod, with its limits and usage. */
  readonly containers: readonly string[];
  readonly lastLogLines: readonly LastLogLines[];
}

/**
 * An app's health. Only "down" makes the whole cluster count as unhealthy. "failed" applies to workloads that run to
 * completion, such as Jobs.
 */
export type HealthState = "healthy" | "starting" | "degraded" | "down" | "failed" | "completed" | "stopped";

/**
 * The stable ID of a cause. IDs that start with "Source" are about the Git repository that the app is deployed from.
 * The less obvious IDs are:
 * - VolumeHeld: a move, restore or rollback has locked the volume.
 * - VolumeFrozen: the pods of a replicated volume are paused during a failover or a loss of quorum.
 * - RegistryAway: the image registry is unreachable or failing.
 * - RouteRefused: the cluster rejected the rules of an Ingress or a Gateway route.
 * - PortTaken: something else gets the traffic of port 80 or 443.
 * - ServerError, NoAnswer: the app returns 5xx or nothing to the check of a domain.
 * - RequestsFail: the check is answered, but most of the visitors' requests get 5xx, or far more than usual.
 * - RouteClosed: an Ingress returns 503 because its access control cannot be enforced.
 * - ConnectionRefused: the app's limits have refused a connection in the last hour.
 * - SourceWaits: a commit waits for approval.
 * - Gone: the object was deleted.
 */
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
  | "FilesPutBack"
  | "UnfinishedSetup"
  | "Quota"
  | "NotAdmitted"
  | "UnboundClaim"
  | "Unschedulable"
  | "NoEndpoints"
  | "WrongPort"
  | "PortPending"
  | "RouteRefused"
  | "PortTaken"
  | "ServiceMissing"
  | "ClassUnknown"
  | "ServerError"
  | "NoAnswer"
  | "RequestsFail"
  | "CertificateNotIssued"
  | "PodRejected"
  | "JobFailed"
  | "RouteClosed"
  | "ConnectionRefused"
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
  /** The time of the first failed check, if the service had answered before. */
  readonly sinceMs?: number;
}

export interface Remedy {
  readonly text: string;
  readonly command: string;
}

export interface TimelineStep {
  readonly atMs: number;
  readonly text: string;
  /** How often the step occurred. `atMs` is the last occurrence. */
  readonly count: number;
}

export const hasProblem = (state: HealthState): state is "degraded" | "down" | "failed" =>
  state === "degraded" || state === "down" || state === "failed";

/** Capitalises a summary or a remedy, unless it starts with a domain. */
export const asSentence = (text: string) => text.replace(/^[a-z](?=[a-z]* )/, (letter) => letter.toUpperCase());
