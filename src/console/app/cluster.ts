/** Watches the objects that several views share. */

import { useMemo } from "preact/hooks";
import type { DaemonSet } from "../../kinds/apps/daemon_set.ts";
import type { Deployment } from "../../kinds/apps/deployment.ts";
import type { ReplicaSet } from "../../kinds/apps/replica_set.ts";
import type { StatefulSet } from "../../kinds/apps/stateful_set.ts";
import type { CronJob } from "../../kinds/batch/cron_job.ts";
import type { Job } from "../../kinds/batch/job.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Service } from "../../kinds/core/service.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { Ingress } from "../../kinds/networking/ingress.ts";
import type { ApiFailure } from "./api.ts";
import { useLive } from "./hooks.ts";
import { type App, appsOf, type ClusterObjects } from "./model/apps.ts";
import { pathOf } from "./model/paths.ts";

export interface Cluster {
  readonly objects: ClusterObjects;
  readonly apps: readonly App[];
  readonly loaded: boolean;
  readonly failure: ApiFailure | undefined;
}

/** `namespace` undefined: all. */
export function useCluster(namespace: string | undefined, nowMs: number): Cluster {
  const deployments = useLive<Observed<Deployment>>(pathOf("apps/v1", "deployments", namespace));
  const statefulSets = useLive<Observed<StatefulSet>>(pathOf("apps/v1", "statefulsets", namespace));
  const daemonSets = useLive<Observed<DaemonSet>>(pathOf("apps/v1", "daemonsets", namespace));
  const replicaSets = useLive<Observed<ReplicaSet>>(pathOf("apps/v1", "replicasets", namespace));
  const jobs = useLive<Observed<Job>>(pathOf("batch/v1", "jobs", namespace));
  const cronJobs = useLive<Observed<CronJob>>(pathOf("batch/v1", "cronjobs", namespace));
  const pods = useLive<Observed<Pod>>(pathOf("v1", "pods", namespace));
  const services = useLive<Observed<Service>>(pathOf("v1", "services", namespace));
  const ingresses = useLive<Observed<Ingress>>(pathOf("networking.k8s.io/v1", "ingresses", namespace));
  const needed = [deployments, statefulSets, daemonSets, pods];
  const objects = {
    deployments: deployments.items,
    statefulSets: statefulSets.items,
    daemonSets: daemonSets.items,
    replicaSets: replicaSets.items,
    jobs: jobs.items,
    cronJobs: cronJobs.items,
    pods: pods.items,
    services: services.items,
    ingresses: ingresses.items,
  };
  const apps = useMemo(() => appsOf(objects, nowMs), [...Object.values(objects), nowMs]);
  return {
    objects,
    apps,
    loaded: needed.every(({ loaded, failure }) => loaded || failure !== undefined),
    failure: needed.find(({ failure }) => failure !== undefined)?.failure,
  };
}
