import type { DaemonSet } from "../../../kinds/apps/daemon_set.ts";
import type { Deployment } from "../../../kinds/apps/deployment.ts";
import type { StatefulSet } from "../../../kinds/apps/stateful_set.ts";
import type { Job } from "../../../kinds/batch/job.ts";
import { podSummary } from "../../../kinds/core/pod/summary.ts";
import type { Pod } from "../../../kinds/core/pod.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { timeMs } from "../../../kinds/meta/timestamp.ts";
import { imagePullLabel } from "../../wherry_api/deploy/compose_label.ts";
import { wherryCommand } from "../command_text.ts";
import type { Finding } from "../finding.ts";
import { isReady, isSucceededOrDeleting, ranToCompletion } from "../pod_view.ts";

export interface Applications {
  readonly deployments: readonly Observed<Deployment>[];
  readonly statefulSets: readonly Observed<StatefulSet>[];
  readonly daemonSets: readonly Observed<DaemonSet>[];
  readonly jobs: readonly Observed<Job>[];
  readonly pods: readonly Observed<Pod>[];
}

interface WorkloadStatus {
  readonly typeName: string;
  readonly metadata: { readonly namespace?: string | undefined; readonly name: string };
  readonly matchLabels: Readonly<Record<string, string>> | undefined;
  readonly desiredCount: number;
  readonly readyCount: number;
}

/**
 * Returns one finding for each failing application. Pods of a workload are not reported individually, because they are
 * replaced frequently.
 */
export function applicationFindings(applications: Applications): Finding[] {
  const workloads: WorkloadStatus[] = [
    ...applications.deployments.map(({ metadata, spec, status }) => ({
      typeName: "deployment",
      metadata,
      matchLabels: spec.selector.matchLabels,
      desiredCount: spec.replicas ?? 1,
      readyCount: status.readyReplicas ?? 0,
    })),
    ...applications.statefulSets.map(({ metadata, spec, status }) => ({
      typeName: "statefulset",
      metadata,
      matchLabels: spec.selector?.matchLabels,
      desiredCount: spec.replicas ?? 1,
      readyCount: status.readyReplicas ?? 0,
    })),
    ...applications.daemonSets.map(({ metadata, spec, status }) => ({
      typeName: "daemonset",
      metadata,
      matchLabels: spec.selector?.matchLabels,
      desiredCount: status.desiredNumberScheduled ?? 0,
      readyCount: status.numberReady ?? 0,
    })),
  ];
  return [
    ...workloads.flatMap((one) => workloadFindings(one, applications.pods)),
    ...applications.pods.flatMap(unmanagedPodFindings),
    ...jobFindings(applications.jobs),
  ];
}

function workloadFindings(
  { typeName, metadata, matchLabels, desiredCount, readyCount }: WorkloadStatus,
  pods: readonly Observed<Pod>[],
): Finding[] {
  if (readyCount >= desiredCount) return [];
  const { namespace = "default", name } = metadata;
  const workloadPods = pods.filter((pod) => pod.metadata.namespace === namespace && hasLabels(pod, matchLabels));
  // A pod that ran to completion, such as a one-shot Compose service, counts as healthy.
  if (readyCount + workloadPods.filter(ranToCompletion).length >= desiredCount) return [];
  const failingPod = workloadPods.find((pod) => !isReady(pod) && !isSucceededOrDeleting(pod));
  const reasonSuffix = failingPod === undefined ? "" : `: ${podSummary(failingPod).status}`;
  const isDown = readyCount === 0;
  return [
    {
      id: isDown ? "AppDown" : "AppDegraded",
      about: `${namespace}/${name}`,
      severity: isDown ? "high" : "medium",
      finding: `${namespace}/${name} ${isDown ? "is down" : "is degraded"}: ${readyCount} of ${desiredCount} pods ready${reasonSuffix}`,
      risk: isDown ? "clients cannot reach the app" : "the app has less capacity, and another failure may take it down",
      command: wherryCommand(["why", `${typeName}/${name}`], namespace),
      autoFixable: false,
    },
  ];
}

function hasLabels({ metadata }: Observed<Pod>, labels: WorkloadStatus["matchLabels"]): boolean {
  const requiredLabels = Object.entries(labels ?? {});
  return requiredLabels.length > 0 && requiredLabels.every(([key, value]) => metadata.labels?.[key] === value);
}

/**
 * Reports a pod that is not ready and has no controller to re-create it. Wherry's image pull pods are skipped, because
 * they are not meant to become ready.
 */
function unmanagedPodFindings(pod: Observed<Pod>): Finding[] {
  const { namespace = "default", name, ownerReferences = [] } = pod.metadata;
  const hasController = ownerReferences.some(({ controller, kind }) => controller === true && kind !== "Node");
  if (
    hasController ||
    isSucceededOrDeleting(pod) ||
    isReady(pod) ||
    pod.metadata.labels?.[imagePullLabel] !== undefined
  )
    return [];
  return [
    {
      id: "PodDown",
      about: `${namespace}/${name}`,
      severity: "medium",
      finding: `the pod ${namespace}/${name} is down: ${podSummary(pod).status}`,
      risk: "the app is down",
      command: wherryCommand(["why", `pod/${name}`], namespace),
      autoFixable: false,
    },
  ];
}

/**
 * Reports failed Jobs. For a CronJob, only the newest finished Job counts, because a successful run supersedes earlier
 * failures.
 */
function jobFindings(jobs: readonly Observed<Job>[]): Finding[] {
  const byOwner = Map.groupBy(jobs, ({ metadata: { namespace, name, ownerReferences = [] } }) => {
    const owner = ownerReferences.find(({ controller }) => controller === true)?.name;
    return `${namespace}/${owner ?? name}`;
  });
  return [...byOwner].flatMap(([about, ownedJobs]): Finding[] => {
    const finishedJobs = ownedJobs.filter(({ status }) => status.conditions?.some((one) => isTerminalCondition(one)));
    const createdMs = ({ metadata }: Observed<Job>) => timeMs(metadata.creationTimestamp) ?? 0;
    const newestJob = finishedJobs.sort((a, b) => createdMs(b) - createdMs(a))[0];
    const failure = newestJob?.status.conditions?.find(({ type, status }) => type === "Failed" && status === "True");
    if (newestJob === undefined || failure === undefined) return [];
    const { namespace, name } = newestJob.metadata;
    return [
      {
        id: "JobFailed",
        about,
        severity: "medium",
        finding: `the job ${about} failed: ${failure.message || failure.reason || "cause unknown"}`,
        risk: "the job's work was not completed",
        command: wherryCommand(["why", `job/${name}`], namespace),
        autoFixable: false,
      },
    ];
  });
}

const isTerminalCondition = ({ type, status }: { readonly type: string; readonly status: string }) =>
  status === "True" && (type === "Failed" || type === "Complete");
