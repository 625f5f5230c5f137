/**
 * Builds the list of apps and determines their health. An app is a workload with its pods, Services and Ingresses. The
 * functions here are pure.
 */

import type { DaemonSet } from "../../kinds/apps/daemon_set.ts";
import type { Deployment } from "../../kinds/apps/deployment.ts";
import type { ReplicaSet } from "../../kinds/apps/replica_set.ts";
import type { StatefulSet } from "../../kinds/apps/stateful_set.ts";
import type { CronJob } from "../../kinds/batch/cron_job.ts";
import type { Job } from "../../kinds/batch/job.ts";
import type { PodSpec } from "../../kinds/core/pod/spec.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Service } from "../../kinds/core/service.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { ObjectMeta } from "../../kinds/meta/meta.ts";
import type { Ingress } from "../../kinds/networking/ingress.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import { imagePullLabel, isStoppedByDeploy, oneOffLabel } from "../../wherry_api/deploy/compose_label.ts";
import type { DomainCheck } from "../../wherry_api/networking/checks.ts";
import { appHealth, type Health, type HealthInput } from "./app_health.ts";
import { checksOfApp } from "./causes/domain_causes.ts";
import type { ReachabilityEvidence } from "./reachability.ts";
import { rolloutOf } from "./rollout.ts";
import { ingressesRoutingTo, servicesOfApp } from "./routing.ts";
import { kubernetesTerms, termsFor } from "./terms.ts";

export interface ClusterObjects {
  readonly deployments: readonly Observed<Deployment>[];
  readonly statefulSets: readonly Observed<StatefulSet>[];
  readonly daemonSets: readonly Observed<DaemonSet>[];
  readonly replicaSets: readonly Observed<ReplicaSet>[];
  readonly jobs: readonly Observed<Job>[];
  readonly cronJobs: readonly Observed<CronJob>[];
  readonly pods: readonly Observed<Pod>[];
  readonly services: readonly Observed<Service>[];
  readonly ingresses: readonly Observed<Ingress>[];
}

type Metadata = DeepReadonly<ObjectMeta>;

export interface ClusterApp {
  /** The resource type as it is written in commands, such as "deployment". */
  readonly typeName: string;
  readonly kind: string;
  readonly namespace: string;
  readonly name: string;
  readonly uid: string;
  readonly metadata: Metadata;
  readonly createdAt: string;
  /** The pod template's labels. */
  readonly labels: Readonly<Record<string, string>>;
  readonly template: DeepReadonly<PodSpec>;
  /** Undefined for kinds without a replica count, such as DaemonSets and Jobs. */
  readonly replicas: number | undefined;
  readonly pods: readonly Observed<Pod>[];
  /** The names of the app's ReplicaSets and Jobs. */
  readonly dependentNames: readonly string[];
  readonly jobs: readonly Observed<Job>[];
  readonly services: readonly Observed<Service>[];
  readonly ingresses: readonly Observed<Ingress>[];
  /** The checks of the app's domains. */
  readonly domainChecks: readonly DomainCheck[];
  /** In Kubernetes' terms, which scripts read. */
  readonly status: Health;
  /** The same, in the terms of the app's owner if it is a Compose service. */
  readonly ownStatus: Health;
}

interface Workload {
  readonly kind: string;
  readonly metadata: Metadata;
  readonly template: { readonly metadata?: Metadata | undefined; readonly spec?: DeepReadonly<PodSpec> | undefined };
  readonly replicas?: number | undefined;
  /** The number of nodes that should run a DaemonSet's pod. */
  readonly desiredNodeCount?: number | undefined;
  /** The API object itself. It is set only for the kinds that have a rollout. */
  readonly object?: object | undefined;
}

const workloadKinds = new Set(["Deployment", "ReplicaSet", "StatefulSet", "DaemonSet", "Job", "CronJob"]);
const controllerOf = ({ ownerReferences }: Metadata) => ownerReferences?.find(({ controller }) => controller === true);
const byNamespace = <T extends { readonly metadata: Metadata }>(all: readonly T[]) =>
  Map.groupBy(all, ({ metadata }) => metadata.namespace ?? "default");

/**
 * Returns all apps, sorted by namespace and name. A dependent object, such as a Deployment's ReplicaSet, belongs to its
 * owner's app.
 */
export function clusterApps(
  objects: ClusterObjects,
  nowMs: number,
  evidence: ReachabilityEvidence & Pick<HealthInput, "countsEveryCrash"> = {},
): ClusterApp[] {
  const dependents = [...objects.replicaSets, ...objects.jobs];
  const ownerUidByDependent = new Map(dependents.map(({ metadata }) => [metadata.uid, controllerOf(metadata)?.uid]));
  const workloads = workloadsOf(objects);
  const workloadUids = new Set(workloads.map(({ metadata }) => metadata.uid));
  /** The uid of the app that an object belongs to. */
  const appUidOf = ({ metadata }: { readonly metadata: Metadata }) => {
    const owner = controllerOf(metadata);
    if (owner === undefined || !(workloadUids.has(owner.uid) || workloadKinds.has(owner.kind))) return metadata.uid;
    const grandparent = ownerUidByDependent.get(owner.uid);
    return grandparent !== undefined && workloadUids.has(grandparent) ? grandparent : owner.uid;
  };
  const podsByApp = Map.groupBy(objects.pods, appUidOf);
  const dependentsByApp = Map.groupBy(dependents, appUidOf);
  const jobsByApp = Map.groupBy(objects.jobs, appUidOf);
  const podsByNamespace = byNamespace(objects.pods);
  const servicesByNamespace = byNamespace(objects.services);
  const ingressesByNamespace = byNamespace(objects.ingresses);
  const portChecks = Map.groupBy(evidence.portChecks ?? [], ({ namespace }) => namespace);
  const domainChecks = Map.groupBy(evidence.domainChecks ?? [], ({ service }) => service?.namespace);
  return workloads
    .filter((workload) => appUidOf(workload) === workload.metadata.uid)
    .map(({ kind, metadata, template, replicas, desiredNodeCount, object }): ClusterApp => {
      const { namespace = "default", name = "", creationTimestamp: createdAt = "" } = metadata;
      const labels = template.metadata?.labels ?? {};
      const pods = podsByApp.get(metadata.uid ?? "") ?? objects.pods.filter((pod) => pod.metadata === metadata);
      const jobs = jobsByApp.get(metadata.uid ?? "") ?? [];
      const services = servicesOfApp(
        { name, labels, pods },
        servicesByNamespace.get(namespace) ?? [],
        podsByNamespace.get(namespace) ?? [],
      );
      const ingresses = ingressesRoutingTo(services, ingressesByNamespace.get(namespace) ?? []);
      const appFields = { kind, createdAt, pods, jobs, services, ingresses };
      const input = {
        ...evidence,
        ...appFields,
        nowMs,
        replicas: metadata.deletionTimestamp === undefined ? (replicas ?? desiredNodeCount) : 0,
        rollout: object && rolloutOf(kind, object, pods, nowMs),
        isStoppedByDeploy: isStoppedByDeploy(metadata.annotations),
        workload: { name, labels },
        portChecks: portChecks.get(namespace),
        domainChecks: domainChecks.get(namespace),
        closedRoutes: evidence.closedRoutes?.filter(
          (route) => route.namespace === namespace && ingresses.some((one) => one.metadata.name === route.name),
        ),
      };
      const status = appHealth({ ...input, terms: kubernetesTerms });
      const terms = termsFor(metadata.labels);
      return {
        ...appFields,
        typeName: kind.toLowerCase(),
        namespace,
        name,
        uid: metadata.uid ?? "",
        metadata,
        labels,
        template: template.spec ?? { containers: [] },
        replicas,
        dependentNames: (dependentsByApp.get(metadata.uid ?? "") ?? []).flatMap((dependent) =>
          dependent.metadata === metadata ? [] : dependent.metadata.name,
        ),
        domainChecks: checksOfApp({ services, workload: { name, labels } }, domainChecks.get(namespace)),
        status,
        ownStatus: terms.isForOwner && status.reason !== undefined ? appHealth({ ...input, terms }) : status,
      };
    })
    .sort((a, b) => compareNames(a.namespace, b.namespace) || compareNames(a.name, b.name));
}

function workloadsOf(objects: ClusterObjects): Workload[] {
  const withReplicaCount = (
    kind: string,
    all: readonly (Observed<Deployment> | Observed<StatefulSet> | Observed<ReplicaSet>)[],
  ) =>
    all.map((object) => ({
      kind,
      object,
      metadata: object.metadata,
      template: object.spec?.template ?? {},
      replicas: Number(object.spec?.replicas ?? 1),
    }));
  return [
    ...withReplicaCount("Deployment", objects.deployments),
    ...withReplicaCount("StatefulSet", objects.statefulSets),
    ...withReplicaCount("ReplicaSet", objects.replicaSets),
    ...objects.daemonSets.map((object) => ({
      kind: "DaemonSet",
      object,
      metadata: object.metadata,
      template: object.spec.template,
      desiredNodeCount: object.status.desiredNumberScheduled,
    })),
    ...objects.cronJobs.map(({ metadata, spec }) => ({
      kind: "CronJob",
      metadata,
      template: spec.jobTemplate.spec?.template ?? {},
      replicas: 0,
    })),
    ...objects.jobs.map(({ metadata, spec }) => ({ kind: "Job", metadata, template: spec.template })),
    // The pods that pull images for a deploy, and those of `wherry run`, are no apps. Their commands report failures.
    ...objects.pods
      .filter(({ metadata }) => (metadata.labels?.[imagePullLabel] ?? metadata.labels?.[oneOffLabel]) === undefined)
      .map(({ metadata, spec }) => ({ kind: "Pod", metadata, template: { metadata, spec } })),
  ];
}

/** Compares names by code unit. Names are ASCII, so this avoids the cost of loading a locale. */
const compareNames = (a: string, b: string) => Number(a > b) - Number(a < b);
