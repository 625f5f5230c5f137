import type { Job } from "../kinds/batch/job.ts";
import type { Event } from "../kinds/core/event_versions.ts";
import type { Node } from "../kinds/core/node.ts";
import type { PersistentVolume } from "../kinds/core/persistent_volume.ts";
import type { PersistentVolumeClaim } from "../kinds/core/persistent_volume_claim.ts";
import type { PodSpec } from "../kinds/core/pod/spec.ts";
import type { Pod } from "../kinds/core/pod.ts";
import type { Service } from "../kinds/core/service.ts";
import type { Observed } from "../kinds/kind.ts";
import type { ClosedRoute } from "../kinds/networking/closed_route.ts";
import type { Ingress } from "../kinds/networking/ingress.ts";
import type { DeepReadonly } from "../kinds/schema.ts";
import type { StorageClass } from "../kinds/storage/storage_class.ts";
import type { SourceView } from "./source_view.ts";

/** The input of a diagnosis, as read from the API. A list is empty if the user may not read it. */
export interface Observation {
  readonly nowMs: number;
  readonly subject: Subject;
  /** The subject itself where it makes pods, else what made the pod that it is. */
  readonly workload: WorkloadView | undefined;
  readonly pods: readonly Observed<Pod>[];
  /** Of the namespace, and for a node those about it. */
  readonly events: readonly Observed<Event>[];
  /** The same of the last days, and of what is gone; empty where nobody keeps that. */
  readonly past: readonly Observed<Event>[];
  readonly nodes: readonly Observed<Node>[];
  /** Those that lead to the pods, and those that are named as the subject is. */
  readonly services: readonly Observed<Service>[];
  /** In front of those Services. */
  readonly ingresses?: readonly Observed<Ingress>[];
  readonly closedRoutes?: readonly ClosedRoute[];
  /** The Secrets of the type kubernetes.io/tls. Undefined if they were not read. */
  readonly tlsSecrets?: readonly Named[] | undefined;
  /** The subject if it is a Job, or the Jobs of a CronJob. */
  readonly jobs?: readonly Observed<Job>[];
  readonly claims: readonly Observed<PersistentVolumeClaim>[];
  readonly volumes?: readonly Observed<PersistentVolume>[];
  readonly storageClasses: readonly Observed<StorageClass>[];
  /** ConfigMaps and Secrets that the pods name and that are there. */
  readonly settings: readonly Setting[];
  /** What the containers wrote last before they ended. */
  readonly lastLogLines: readonly LastLogLines[];
  /** Ports of pods at which nobody listens, though a Service leads there. */
  readonly closedPorts: readonly PodPort[];
  /** What containers use at this moment. */
  readonly usage: readonly ContainerUsage[];
  /** All Git sources. Those of other apps are ignored. */
  readonly sources?: readonly SourceView[] | undefined;
}

export interface Subject {
  readonly kind: string;
  /** As commands call it: "deployment", "pod". */
  readonly word: string;
  readonly name: string;
  /** Undefined: a node. */
  readonly namespace: string | undefined;
}

/** What makes pods, whatever its kind. */
export interface WorkloadView extends Subject {
  readonly uid: string;
  readonly createdAt?: string | undefined;
  /** undefined: as many as there are nodes, or as a Job has to do. */
  readonly replicas: number | undefined;
  readonly template: DeepReadonly<PodSpec>;
  readonly labels: Readonly<Record<string, string>>;
  /** Its ReplicaSets, Jobs and the like, whose events are its own. */
  readonly parts: readonly string[];
  /** How its pods were described before, oldest first, the present one last; empty where nobody keeps that. */
  readonly revisions: readonly Revision[];
  readonly rollout?: RolloutStatus | undefined;
}

export interface RolloutStatus {
  /** "held": the workload's own settings keep the old pods. */
  readonly state: "progressing" | "stalled" | "held";
  /** It quotes no settings, like a health's reason. */
  readonly reason: string;
  /** The controller's message. */
  readonly evidence?: string | undefined;
}

export interface Revision {
  readonly number: number;
  readonly atMs: number;
  /** A rollback reuses an older revision, which keeps its creation time. `atMs` is then only a lower bound. */
  readonly isTimeUnknown?: boolean;
  readonly template: DeepReadonly<PodSpec>;
}

export interface Setting {
  readonly kind: "ConfigMap" | "Secret";
  readonly name: string;
  readonly createdMs: number;
  /** When somebody wrote it last; undefined: nobody knows. */
  readonly changedMs: number | undefined;
}

export interface Named {
  readonly metadata: { readonly namespace?: string | undefined; readonly name: string };
}

export interface PodPort {
  readonly namespace?: string | undefined;
  readonly pod: string;
  readonly port: number;
}

export interface LastLogLines {
  readonly pod: string;
  readonly container: string;
  readonly lines: readonly string[];
  /** Of one that ended long ago. */
  readonly endedMs?: number;
}

export interface ContainerUsage {
  readonly pod: string;
  readonly container: string;
  readonly memoryBytes: number;
  readonly cpuMilli: number;
}

export type { ClosedRoute };
