/**
 * Generates random workloads of every kind for the multi-server simulation, and the changes that users make to them.
 */

import { daemonSetKind } from "../../../kinds/apps/daemon_set.ts";
import { deploymentKind } from "../../../kinds/apps/deployment.ts";
import { statefulSetKind } from "../../../kinds/apps/stateful_set.ts";
import { cronJobKind } from "../../../kinds/batch/cron_job.ts";
import { jobKind } from "../../../kinds/batch/job.ts";
import type { PodTemplateSpec } from "../../../kinds/core/pod/spec.ts";
import { replicationControllerKind } from "../../../kinds/core/replication_controller.ts";
import type { AnyKind } from "../../../kinds/kind.ts";
import { podDisruptionBudgetKind } from "../../../kinds/policy/pod_disruption_budget.ts";
import type { SeededRandom } from "../../random.ts";

export const namespace = "default";
/** A label on every pod that names its workload. */
export const workloadLabel = "workload";

export interface WorkloadSpec {
  readonly kind: AnyKind;
  readonly name: string;
  readonly body: Readonly<Record<string, unknown>>;
  /** Returns a merge patch, or undefined if users never change this object. */
  randomPatch(): Readonly<Record<string, unknown>> | undefined;
}

/** Generated workloads take their kinds from this list in turn. The most common kinds are listed more than once. */
const kinds = [
  "Deployment",
  "StatefulSet",
  "DaemonSet",
  "Job",
  "CronJob",
  "ReplicationController",
  "Deployment",
  "StatefulSet",
  "Job",
  "Deployment",
] as const;

/**
 * Generates a workload, and sometimes a PodDisruptionBudget for it. `index` determines its kind and name. The workload
 * starts with one pod if `isSmall` is true, and with up to three pods otherwise.
 */
export function generateWorkloadObjects(random: SeededRandom, index: number, isSmall: boolean): WorkloadSpec[] {
  const kindInCycle = kinds[index % kinds.length] ?? "Deployment";
  // For a small workload, substitute a ReplicationController for a DaemonSet or CronJob, because those two kinds create
  // many pods.
  const kind =
    isSmall && (kindInCycle === "DaemonSet" || kindInCycle === "CronJob") ? "ReplicationController" : kindInCycle;
  const name = `${kind.toLowerCase()}-${index}`;
  // Each cycle through `kinds` has two StatefulSets. Only the first, at index 1, gets a volume.
  const workloadSpec = generateWorkload(random, kind, name, index % 10 === 1, isSmall ? 1 : 3);
  const hasBudget = !isSmall && (kind === "Deployment" || kind === "StatefulSet") && random.chance(0.5);
  if (!hasBudget) return [workloadSpec];
  const spec = { selector: { matchLabels: { [workloadLabel]: name } }, maxUnavailable: 1 };
  return [workloadSpec, { kind: podDisruptionBudgetKind, name, body: { spec }, randomPatch: () => undefined }];
}

function generateWorkload(
  random: SeededRandom,
  kind: (typeof kinds)[number],
  name: string,
  hasVolume: boolean,
  maxReplicas: number,
): WorkloadSpec {
  const labels = { [workloadLabel]: name };
  const volumeMounts = hasVolume ? { volumeMounts: [{ name: "data", mountPath: "/data" }] } : {};
  const container = (image: string) => ({ name: "app", image, ...volumeMounts });
  const image = () => random.pick(["nginx:1", "nginx:2"]);
  const template = (): PodTemplateSpec => ({
    metadata: { labels },
    spec: { terminationGracePeriodSeconds: random.between(0, 5), containers: [container(image())] },
  });
  const changeImageOrReplicas = () =>
    random.chance(0.5)
      ? { spec: { template: { spec: { containers: [container(image())] } } } }
      : { spec: { replicas: random.between(0, 3) } };
  const selector = { matchLabels: labels };
  const replicas = random.between(1, maxReplicas);
  switch (kind) {
    case "Deployment": {
      const maxSurge = random.pick([0, 1, "25%"]);
      const rollingUpdate = { maxSurge, maxUnavailable: maxSurge === 0 ? 1 : random.pick([0, 1]) };
      const spec = { replicas, selector, template: template(), strategy: { type: "RollingUpdate", rollingUpdate } };
      return { kind: deploymentKind, name, body: { spec }, randomPatch: changeImageOrReplicas };
    }
    case "StatefulSet": {
      const podManagementPolicy = random.pick(["OrderedReady", "Parallel"]);
      const claim = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } };
      const claims = hasVolume ? { volumeClaimTemplates: [{ metadata: { name: "data" }, spec: claim }] } : {};
      const spec = { replicas, selector, serviceName: name, podManagementPolicy, template: template(), ...claims };
      return { kind: statefulSetKind, name, body: { spec }, randomPatch: changeImageOrReplicas };
    }
    case "DaemonSet": {
      const rollingUpdate = random.pick([{ maxUnavailable: 1 }, { maxSurge: 1, maxUnavailable: 0 }]);
      const spec = { selector, template: template(), updateStrategy: { type: "RollingUpdate", rollingUpdate } };
      const randomPatch = () => ({ spec: { template: { spec: { containers: [container(image())] } } } });
      return { kind: daemonSetKind, name, body: { spec }, randomPatch };
    }
    case "ReplicationController": {
      const spec = { replicas, selector: labels, template: template() };
      return {
        kind: replicationControllerKind,
        name,
        body: { spec },
        randomPatch: () => ({ spec: { replicas: random.between(0, 3) } }),
      };
    }
    case "Job":
      return {
        kind: jobKind,
        name,
        body: { spec: jobSpec(random, labels, maxReplicas) },
        randomPatch: () => undefined,
      };
    case "CronJob": {
      const jobTemplate = { spec: jobSpec(random, labels, maxReplicas) };
      const spec = {
        schedule: "* * * * *",
        concurrencyPolicy: random.pick(["Allow", "Forbid", "Replace"]),
        jobTemplate,
      };
      return {
        kind: cronJobKind,
        name,
        body: { spec },
        randomPatch: () => ({ spec: { suspend: random.chance(0.5) } }),
      };
    }
  }
}

function jobSpec(random: SeededRandom, labels: Readonly<Record<string, string>>, maxReplicas: number) {
  const completions = random.between(1, maxReplicas);
  // About one Job in ten never succeeds.
  const command = ["sim", "sleep", String(random.between(100, 20_000)), "exit", random.chance(0.1) ? "1" : "0"];
  return {
    completions,
    parallelism: random.between(1, 2),
    completionMode: "Indexed",
    backoffLimit: 3,
    template: {
      metadata: { labels },
      spec: { restartPolicy: "Never", containers: [{ name: "app", image: "nginx:1", command }] },
    },
  };
}
