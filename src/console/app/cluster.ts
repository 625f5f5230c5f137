/** Watches the objects that several views share. */

import { useEffect, useMemo, useRef } from "preact/hooks";
import {
  hasIssuerAnnotation,
  ingressEventSelector,
  metadataListMediaType,
  tlsSecretSelector,
} from "../../health/diagnosis/causes/ingress_causes.ts";
import type { NamedObject } from "../../health/diagnosis/observation.ts";
import { isReady } from "../../health/diagnosis/pod_view.ts";
import type { ReachabilityEvidence } from "../../health/diagnosis/reachability.ts";
import type { DaemonSet } from "../../kinds/apps/daemon_set.ts";
import type { Deployment } from "../../kinds/apps/deployment.ts";
import type { ReplicaSet } from "../../kinds/apps/replica_set.ts";
import type { StatefulSet } from "../../kinds/apps/stateful_set.ts";
import type { CronJob } from "../../kinds/batch/cron_job.ts";
import type { Job } from "../../kinds/batch/job.ts";
import type { Event } from "../../kinds/core/event_versions.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Service } from "../../kinds/core/service.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { Ingress } from "../../kinds/networking/ingress.ts";
import {
  type DomainCheck,
  domainChecksPath,
  type PortCheck,
  portChecksPath,
} from "../../wherry_api/networking/checks.ts";
import { type ClosedRoute, closedRoutesPath } from "../../wherry_api/networking/closed_route.ts";
import type { ApiFailure } from "./api.ts";
import { useLiveObjects, usePolled } from "./hooks.ts";
import { type App, appsOf, type ClusterObjects } from "./model/apps.ts";
import { pathOf } from "./model/paths.ts";

export interface Cluster {
  readonly objects: ClusterObjects;
  readonly apps: readonly App[];
  /** Evidence of whether clients can reach the apps, such as which ports are closed and which TLS Secrets exist. */
  readonly reachability: ReachabilityEvidence;
  readonly loaded: boolean;
  /** True once all the data for computing the apps' health has been fetched. */
  readonly isHealthKnown: boolean;
  readonly failure: ApiFailure | undefined;
}

interface List<T> {
  readonly items?: readonly T[];
}

const certificatePollMs = 15_000;
/** The server reuses its results, so most polls send no request to an app. */
const checksPollMs = 5000;
const closedRoutesPollMs = 30_000;

/** Watches the workloads, pods, Services and Ingresses of a namespace, or of all namespaces if it is undefined. */
export function useCluster(namespace: string | undefined, nowMs: number): Cluster {
  const deployments = useLiveObjects<Observed<Deployment>>(pathOf("apps/v1", "deployments", namespace));
  const statefulSets = useLiveObjects<Observed<StatefulSet>>(pathOf("apps/v1", "statefulsets", namespace));
  const daemonSets = useLiveObjects<Observed<DaemonSet>>(pathOf("apps/v1", "daemonsets", namespace));
  const replicaSets = useLiveObjects<Observed<ReplicaSet>>(pathOf("apps/v1", "replicasets", namespace));
  const jobs = useLiveObjects<Observed<Job>>(pathOf("batch/v1", "jobs", namespace));
  const cronJobs = useLiveObjects<Observed<CronJob>>(pathOf("batch/v1", "cronjobs", namespace));
  const pods = useLiveObjects<Observed<Pod>>(pathOf("v1", "pods", namespace));
  const services = useLiveObjects<Observed<Service>>(pathOf("v1", "services", namespace));
  const ingresses = useLiveObjects<Observed<Ingress>>(pathOf("networking.k8s.io/v1", "ingresses", namespace));
  const needsCertificates = ingresses.items.some(hasIssuerAnnotation);
  const pathWithSelector = (plural: string, selector: string, isNeeded = needsCertificates) =>
    isNeeded ? `${pathOf("v1", plural, namespace)}?fieldSelector=${encodeURIComponent(selector)}` : undefined;
  const events = usePolled<List<Observed<Event>>>(
    pathWithSelector("events", ingressEventSelector, ingresses.items.length > 0),
    certificatePollMs,
  );
  const secrets = usePolled<List<NamedObject>>(
    pathWithSelector("secrets", tlsSecretSelector),
    certificatePollMs,
    metadataListMediaType,
  );
  const scope = namespace === undefined ? "" : `?namespace=${encodeURIComponent(namespace)}`;
  const domainPoll = usePolled<List<DomainCheck>>(`${domainChecksPath}${scope}`, checksPollMs);
  const portPoll = usePolled<List<PortCheck>>(`${portChecksPath}${scope}`, checksPollMs);
  // A pod that has just become ready makes the last checks outdated. The delay lets the proxy learn of the pod.
  const readyPods = pods.items.flatMap((pod) => (isReady(pod) ? pod.metadata.uid : [])).join();
  const werePodsLoaded = useRef(false);
  useEffect(() => {
    const refresh = () => {
      domainPoll.refresh();
      portPoll.refresh();
    };
    const timer = werePodsLoaded.current ? setTimeout(refresh, 300) : undefined;
    werePodsLoaded.current = pods.loaded;
    return () => clearTimeout(timer);
  }, [readyPods, pods.loaded]);
  const mayHaveIngresses = ingresses.items.length > 0 || !(ingresses.loaded || ingresses.failure);
  // A closed route is an Ingress that returns 503 because Wherry cannot enforce its access control.
  const closedRoutePoll = usePolled<List<ClosedRoute>>(
    mayHaveIngresses ? closedRoutesPath : undefined,
    closedRoutesPollMs,
  );
  const wereIngressesLoaded = useRef(false);
  useEffect(() => {
    if (wereIngressesLoaded.current) closedRoutePoll.refresh();
    wereIngressesLoaded.current = ingresses.loaded;
  }, [ingresses.items]);
  const reachability = {
    domainChecks: domainPoll.value?.items,
    portChecks: portPoll.value?.items,
    closedRoutes: closedRoutePoll.value?.items?.filter(
      (route) => namespace === undefined || route.namespace === namespace,
    ),
    events: events.value?.items,
    // Leave `tlsSecrets` undefined until the events have loaded too. A missing Secret can mean that certificate
    // issuance has failed or that it is still in progress, and only the events show which.
    tlsSecrets: events.value && secrets.value && (secrets.value.items ?? []),
  };
  const requiredLists = [deployments, statefulSets, daemonSets, replicaSets, pods];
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
  const apps = useMemo(
    () => appsOf(objects, nowMs, reachability),
    [
      ...Object.values(objects),
      nowMs,
      events.value,
      secrets.value,
      domainPoll.value,
      portPoll.value,
      closedRoutePoll.value,
    ],
  );
  return {
    objects,
    apps,
    reachability,
    isHealthKnown:
      [domainPoll, portPoll].every(({ value, failure }) => (value ?? failure) !== undefined) &&
      (!mayHaveIngresses || (closedRoutePoll.value ?? closedRoutePoll.failure) !== undefined) &&
      [jobs, cronJobs].every(({ loaded, failure }) => loaded || failure !== undefined) &&
      (!needsCertificates || [events, secrets].every(({ value, failure }) => (value ?? failure) !== undefined)),
    loaded: [...requiredLists, services, ingresses].every(({ loaded, failure }) => loaded || failure !== undefined),
    failure: requiredLists.find(({ failure }) => failure !== undefined)?.failure,
  };
}
