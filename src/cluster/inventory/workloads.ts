/** Lists the workloads that can have persistent state: every pod, and the pod templates of controllers without pods. */
import type { DaemonSet } from "../../kinds/apps/daemon_set.ts";
import type { Deployment } from "../../kinds/apps/deployment.ts";
import type { StatefulSet } from "../../kinds/apps/stateful_set.ts";
import type { CronJob } from "../../kinds/batch/cron_job.ts";
import type { Job } from "../../kinds/batch/job.ts";
import type { PersistentVolumeClaim } from "../../kinds/core/persistent_volume_claim.ts";
import type { PodSpec, PodTemplateSpec } from "../../kinds/core/pod/spec.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import { type ComposeService, composeServiceOf } from "../../wherry_api/storage/image_volumes.ts";

type StringMap = Readonly<Record<string, string>>;

export interface WorkloadObjects {
  readonly pods?: readonly Observed<Pod>[] | undefined;
  readonly deployments?: readonly Observed<Deployment>[] | undefined;
  readonly statefulSets?: readonly Observed<StatefulSet>[] | undefined;
  readonly daemonSets?: readonly Observed<DaemonSet>[] | undefined;
  readonly cronJobs?: readonly Observed<CronJob>[] | undefined;
  readonly jobs?: readonly Observed<Job>[] | undefined;
  readonly claims?: readonly Observed<PersistentVolumeClaim>[] | undefined;
}

/** One pod, or the template of a controller that has no pod at the moment. */
export interface Workload {
  readonly namespace: string;
  /**
   * A name that stays the same when the pod is replaced, such as "deployment/web". A StatefulSet's pods use their own
   * names, such as "pod/db-0".
   */
  readonly name: string;
  readonly labels: StringMap;
  readonly annotations: StringMap;
  readonly spec: DeepReadonly<PodSpec>;
  /** The names of the PersistentVolumeClaims that the workload uses. */
  readonly claims: readonly string[];
  readonly composeService: ComposeService | undefined;
  /** The node that the pod runs on. If the pod is not scheduled, this is the hostname in its nodeSelector. */
  readonly node: string | undefined;
  /** The `nodeName` in the controller's pod template, if set. It bypasses the scheduler. */
  readonly templateNodeName?: string | undefined;
  /** Absent for a template. */
  readonly pod?: Observed<Pod>;
  /**
   * True if the workload has no pod right now, and that is normal. It is normal for a CronJob, a DaemonSet, or a
   * controller that was scaled down.
   */
  readonly isIdle: boolean;
}

export const pinnedNodeOf = (spec: DeepReadonly<PodSpec>): string | undefined =>
  spec.nodeSelector?.["kubernetes.io/hostname"];

const isFinished = ({ status }: Observed<Pod>): boolean => status.phase === "Succeeded" || status.phase === "Failed";

/** Returns a workload for each unfinished pod, followed by the template of each controller that has no such pod. */
export function workloadsOf(objects: WorkloadObjects): Workload[] {
  const { pods = [], deployments = [], statefulSets = [], daemonSets = [], cronJobs = [], claims = [] } = objects;
  const podWorkloads = pods.filter((pod) => !isFinished(pod)).map(workloadOfPod);
  const templates = [
    ...deployments.flatMap(({ metadata, spec }) =>
      workloadsOfTemplate(metadata.namespace, `deployment/${metadata.name}`, spec.template, spec.replicas === 0),
    ),
    ...statefulSets.flatMap((set) => workloadsOfStatefulSet(set, claims)),
    ...daemonSets.flatMap(({ metadata, spec }) =>
      workloadsOfTemplate(metadata.namespace, `daemonset/${metadata.name}`, spec.template, true),
    ),
    ...cronJobs.flatMap(({ metadata, spec }) =>
      workloadsOfTemplate(metadata.namespace, `cronjob/${metadata.name}`, spec.jobTemplate?.spec?.template, true),
    ),
  ];
  const keyOf = ({ namespace, name }: Workload) => `${namespace}/${name}`;
  const templateNodeNames = new Map(templates.map((template) => [keyOf(template), template.templateNodeName]));
  const keysWithPods = new Set(podWorkloads.map(keyOf));
  return [
    ...podWorkloads.map((workload) => ({ ...workload, templateNodeName: templateNodeNames.get(keyOf(workload)) })),
    ...templates.filter((template) => !keysWithPods.has(keyOf(template))),
  ];
}

/**
 * Returns the Compose services with `restart: "no"` that are not among the `running` workloads. Unlike other finished
 * Jobs, they run again at the next deploy, on the same bind mounts.
 */
export function exitedServicesOf({ jobs = [], pods = [] }: WorkloadObjects, running: readonly Workload[]): Workload[] {
  return jobs
    .filter(({ metadata }) => !metadata.ownerReferences?.length)
    .flatMap(({ metadata: { namespace, name, uid }, spec }) => {
      const lastPod = pods.findLast(({ metadata }) => metadata.ownerReferences?.some((owner) => owner.uid === uid));
      return workloadsOfTemplate(namespace, `job/${name}`, spec.template, true).map((workload) => ({
        ...workload,
        node: workload.node ?? lastPod?.spec.nodeName,
      }));
    })
    .filter(
      ({ namespace, name, composeService }) =>
        composeService !== undefined && !running.some((other) => other.name === name && other.namespace === namespace),
    );
}

export function workloadOfPod(pod: Observed<Pod>): Workload {
  const { metadata, spec } = pod;
  const claims = (spec.volumes ?? []).flatMap((volume) =>
    volume.ephemeral ? `${metadata.name}-${volume.name}` : (volume.persistentVolumeClaim?.claimName ?? []),
  );
  return {
    namespace: metadata.namespace ?? "",
    name: stableName(pod),
    labels: metadata.labels ?? {},
    annotations: metadata.annotations ?? {},
    spec,
    claims,
    composeService: composeServiceOf(pod),
    node: spec.nodeName || pinnedNodeOf(spec),
    pod,
    isIdle: false,
  };
}

function stableName({ metadata }: Observed<Pod>): string {
  const owner = metadata.ownerReferences?.find(({ controller }) => controller === true);
  if (owner === undefined || owner.kind === "StatefulSet") return `pod/${metadata.name}`;
  const hash = metadata.labels?.["pod-template-hash"];
  if (owner.kind === "ReplicaSet" && hash !== undefined && owner.name.endsWith(`-${hash}`))
    return `deployment/${owner.name.slice(0, -hash.length - 1)}`;
  // A CronJob names its Jobs after the scheduled time, in minutes since 1970.
  const cronJob = owner.kind === "Job" ? /^(.+)-\d{8,}$/.exec(owner.name)?.[1] : undefined;
  return cronJob === undefined ? `${owner.kind.toLowerCase()}/${owner.name}` : `cronjob/${cronJob}`;
}

export function workloadsOfTemplate(
  namespace = "",
  name: string,
  template: DeepReadonly<PodTemplateSpec> | undefined,
  isIdle: boolean,
): Workload[] {
  const spec = template?.spec;
  if (spec === undefined) return [];
  const { labels = {}, annotations = {} } = template?.metadata ?? {};
  const claims = (spec.volumes ?? []).flatMap((volume) => volume.persistentVolumeClaim?.claimName ?? []);
  const composeService = composeServiceOf({ metadata: { namespace, labels } });
  const node = spec.nodeName || pinnedNodeOf(spec);
  return [
    {
      namespace,
      name,
      labels,
      annotations,
      spec,
      claims,
      composeService,
      node,
      templateNodeName: spec.nodeName || undefined,
      isIdle,
    },
  ];
}

/**
 * Returns a workload for the StatefulSet's first ordinal, and for each further ordinal that has PVCs. This includes
 * scaled-down ordinals, because their PVCs remain.
 */
function workloadsOfStatefulSet(
  { metadata, spec }: Observed<StatefulSet>,
  claims: readonly Observed<PersistentVolumeClaim>[],
): Workload[] {
  const start = spec.ordinals?.start ?? 0;
  const claimTemplateNames = (spec.volumeClaimTemplates ?? []).flatMap((template) => template.metadata?.name ?? []);
  const ordinalsWithClaims = claims.flatMap(({ metadata: { namespace, name } }) =>
    claimTemplateNames.flatMap((template) => {
      const prefix = `${template}-${metadata.name}-`;
      const ordinal = namespace === metadata.namespace && name.startsWith(prefix) ? name.slice(prefix.length) : "";
      return /^\d+$/.test(ordinal) ? [Number(ordinal)] : [];
    }),
  );
  return [...new Set([start, ...ordinalsWithClaims])].flatMap((ordinal) => {
    const podName = `${metadata.name}-${ordinal}`;
    const isIdle = ordinal < start || ordinal >= start + (spec.replicas ?? 1);
    return workloadsOfTemplate(metadata.namespace, `pod/${podName}`, spec.template, isIdle).map((workload) => {
      // A claim template replaces a volume of the same name.
      const volumes = [
        ...(workload.spec.volumes ?? []).filter(({ name }) => !claimTemplateNames.includes(name)),
        ...claimTemplateNames.map((name) => ({ name, persistentVolumeClaim: { claimName: `${name}-${podName}` } })),
      ];
      const claimNames = volumes.flatMap((volume) => volume.persistentVolumeClaim?.claimName ?? []);
      return { ...workload, spec: { ...workload.spec, volumes }, claims: claimNames };
    });
  });
}
