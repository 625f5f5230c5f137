import type { Job } from "../../kinds/batch/job.ts";
import type { Event } from "../../kinds/core/event_versions.ts";
import type { Node } from "../../kinds/core/node.ts";
import type { PersistentVolume } from "../../kinds/core/persistent_volume.ts";
import type { PersistentVolumeClaim } from "../../kinds/core/persistent_volume_claim.ts";
import type { PodSpec } from "../../kinds/core/pod/spec.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Service } from "../../kinds/core/service.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { Ingress } from "../../kinds/networking/ingress.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import type { StorageClass } from "../../kinds/storage/storage_class.ts";
import type { DomainCheck, PortCheck } from "../../wherry_api/networking/checks.ts";
import type { ClosedRoute } from "../../wherry_api/networking/closed_route.ts";
import type { CeilingNode } from "../../wherry_api/node/memory_ceiling.ts";
import type { VolumeSummary } from "../../wherry_api/storage/data_api.ts";
import type { SourceView } from "./source_view.ts";
import type { Terms } from "./terms.ts";

/** The input of a diagnosis, as read from the API. A list is empty if the user may not read it. */
export interface Observation {
  readonly nowMs: number;
  readonly terms: Terms;
  readonly subject: Subject;
  /** The diagnosed workload, or the workload that owns the diagnosed pod. */
  readonly workload: WorkloadView | undefined;
  /** False for an app without a release to go back to. A restart makes a revision, but no release. */
  readonly canRollBack?: boolean;
  readonly pods: readonly Observed<Pod>[];
  /** The events in the subject's namespace. If the subject is a node, these are the events about that node. */
  readonly events: readonly Observed<Event>[];
  /**
   * Events from Wherry's history of recent days, including events of deleted objects. Empty if no history is available.
   */
  readonly pastEvents: readonly Observed<Event>[];
  readonly nodes: readonly Observed<Node>[];
  /** The members and agents. Read only if a node is unreachable. */
  readonly connections?: readonly NodeConnection[] | undefined;
  /** Only for a user who may not read `nodes`. */
  readonly ceilings?: readonly CeilingNode[] | undefined;
  /** The Services that select the pods or have the subject's name. */
  readonly services: readonly Observed<Service>[];
  /** The Ingresses that route to those Services. */
  readonly ingresses?: readonly Observed<Ingress>[];
  /** The Ingresses that return 503 because their access control cannot be enforced. */
  readonly closedRoutes?: readonly ClosedRoute[];
  /** The Secrets of the type kubernetes.io/tls. Undefined if they were not read. */
  readonly tlsSecrets?: readonly NamedObject[] | undefined;
  /** The diagnosed Job itself, or the Jobs of the diagnosed CronJob. */
  readonly jobs?: readonly Observed<Job>[];
  readonly claims: readonly Observed<PersistentVolumeClaim>[];
  readonly volumes?: readonly Observed<PersistentVolume>[];
  /** Set only for a node that is short of disk space. */
  readonly largestVolume?: Pick<VolumeSummary, "name" | "namespace" | "claim" | "usedBytes"> | undefined;
  readonly storageClasses: readonly Observed<StorageClass>[];
  /** The ConfigMaps and Secrets that the pods reference. Missing objects are omitted. */
  readonly configObjects: readonly ConfigObject[];
  /** The last log lines of terminated containers. */
  readonly lastLogLines: readonly LastLogLines[];
  /** The checks of the namespace's ports and domains. */
  readonly portChecks?: readonly PortCheck[] | undefined;
  readonly domainChecks?: readonly DomainCheck[] | undefined;
  /** The containers' current resource usage. */
  readonly usage: readonly ContainerUsage[];
  /** All Git sources in the cluster. The diagnosis ignores sources that do not deploy this app. */
  readonly sources?: readonly SourceView[] | undefined;
}

/** A server, witness or agent, as the responding server reports it. */
export interface NodeConnection {
  readonly name: string;
  /** Set while the node is refused. */
  readonly refusedVersion?: string | undefined;
}

/** The object to diagnose. */
export interface Subject {
  readonly kind: string;
  /** The resource type as written on the command line, such as "deployment" or "pod". */
  readonly typeName: string;
  readonly name: string;
  /** Undefined for a node. */
  readonly namespace: string | undefined;
}

/** A workload of any kind. */
export interface WorkloadView extends Subject {
  readonly uid: string;
  readonly createdAt?: string | undefined;
  /** The desired number of pods. Undefined if there is no such number, as for a Job. */
  readonly replicas: number | undefined;
  readonly isStoppedByDeploy?: boolean | undefined;
  readonly template: DeepReadonly<PodSpec>;
  /** The labels of the pod template. */
  readonly labels: Readonly<Record<string, string>>;
  /**
   * The names of the workload's dependents, such as ReplicaSets and Jobs. Their events are treated as events of the
   * workload.
   */
  readonly dependentNames: readonly string[];
  /** The workload's pod templates, from the oldest to the current one. Empty if the kind has no revision history. */
  readonly revisions: readonly Revision[];
  readonly rollout?: RolloutStatus | undefined;
}

export interface RolloutStatus {
  /** "held" means that the rollout is deliberately waiting, for example because it is paused. */
  readonly state: "progressing" | "stalled" | "held";
  /** A short explanation. It never quotes configuration, which may contain secrets. */
  readonly reason: string;
  /** The controller's message. */
  readonly evidence?: string | undefined;
}

export interface Revision {
  readonly number: number;
  readonly atMs: number;
  /**
   * True if the revision may have been rolled out later than `atMs`. A rollback reuses an old revision without updating
   * its creation time, so the time of a rollback may be unknown.
   */
  readonly isTimeLowerBound?: boolean;
  readonly template: DeepReadonly<PodSpec>;
}

export interface ConfigObject {
  readonly kind: "ConfigMap" | "Secret";
  readonly name: string;
  readonly createdMs: number;
  /** The time of the last write, if it is known. */
  readonly changedMs: number | undefined;
}

export interface NamedObject {
  readonly metadata: { readonly namespace?: string | undefined; readonly name: string };
}

export interface LastLogLines {
  readonly pod: string;
  readonly container: string;
  readonly lines: readonly string[];
  /** True for a container that still runs, but is kept from visitors. */
  readonly isRunning?: true;
  /** When the container terminated. Set only for lines from the event history. */
  readonly endedMs?: number;
}

export interface ContainerUsage {
  readonly pod: string;
  readonly container: string;
  readonly memoryBytes: number;
  readonly cpuMilli: number;
}

export type { ClosedRoute };
