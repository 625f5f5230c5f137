import { mutableCopy } from "../../kind.ts";
import { sameValue } from "../../machinery/equality.ts";
import { compareQuantities, tryParseQuantity } from "../../machinery/quantity.ts";
import type { DeepReadonly } from "../../schema.ts";
import { applyAppArmorAnnotations } from "./app_armor.ts";
import type { Container, ResourceRequirements } from "./container.ts";
import { mergeLabelKeys } from "./label_keys.ts";
import type { Toleration } from "./node_selector.ts";
import { applyPodLevelResourceDefaults } from "./pod_level_defaults.ts";
import type { PodSpec } from "./spec.ts";
import type { PodStatus } from "./status.ts";

interface NewPod {
  readonly metadata?:
    | {
        readonly annotations?: Readonly<Record<string, string>> | undefined;
        readonly labels?: Readonly<Record<string, string>> | undefined;
      }
    | undefined;
  spec?: PodSpec | undefined;
  status?: PodStatus | undefined;
}

/** Whether the pod is the mirror of a static pod. Admission must not add a service account to a mirror pod. */
export function isMirrorPod({ metadata }: Pick<NewPod, "metadata">): boolean {
  return metadata?.annotations?.["kubernetes.io/config.mirror"] !== undefined;
}

/**
 * Sets a new pod's initial status, and the defaults that Kubernetes' admission plugins add to pods but not to pod
 * templates: the ServiceAccount name, the priority and the tolerations.
 *
 * The API server adds the ServiceAccount's token volume in a separate step, because that step must read the
 * ServiceAccount.
 */
export function preparePod(pod: NewPod): void {
  const spec = pod.spec;
  if (spec === undefined) return;
  if (!isMirrorPod(pod)) {
    spec.serviceAccountName ||= "default";
    spec.serviceAccount = spec.serviceAccountName;
  }
  spec.priority ??= 0;
  spec.preemptionPolicy ??= "PreemptLowerPriority";
  addDefaultTolerations(spec);
  mergeLabelKeys(spec, pod.metadata?.labels);
  applyAppArmorAnnotations(spec, pod.metadata?.annotations);
  applyPodLevelResourceDefaults(spec);
  pod.status = { phase: "Pending", qosClass: qosClass(spec) };
  if (spec.schedulingGates !== undefined && spec.schedulingGates.length > 0)
    pod.status.conditions = [
      {
        type: "PodScheduled",
        status: "False",
        reason: "SchedulingGated",
        message: "Scheduling is blocked due to non-empty scheduling gates",
      },
    ];
}

/**
 * Restores the fields that the server set at creation, if the update omits them. That happens when a manifest is
 * re-applied.
 */
export function preparePodUpdate(
  pod: { spec?: PodSpec | undefined },
  old: { readonly spec: DeepReadonly<PodSpec> },
): void {
  if (pod.spec === undefined) return;
  pod.spec.priority ??= old.spec.priority;
  pod.spec.preemptionPolicy ??= old.spec.preemptionPolicy;
  // A re-applied manifest lacks the pod-level resources that were defaulted at creation, so keep the stored values.
  const { resources } = pod.spec;
  if (old.spec.resources !== undefined && isSubsetOf(resources, old.spec.resources))
    pod.spec.resources = mutableCopy(old.spec.resources);
  // Re-add the default tolerations. Take their durations from the stored pod rather than from
  // `defaultTolerationSeconds`, because the server may have been configured with other durations when the pod was
  // created.
  const previousSeconds = (key: string) =>
    Number(
      old.spec.tolerations?.find((toleration) => toleration.key === key && toleratesNoExecute(toleration, key))
        ?.tolerationSeconds ?? defaultTolerationSeconds,
    );
  addDefaultTolerations(pod.spec, {
    notReady: previousSeconds(notReadyTaint),
    unreachable: previousSeconds(unreachableTaint),
  });
}

function isSubsetOf(part: ResourceRequirements | undefined, full: DeepReadonly<ResourceRequirements>): boolean {
  const requests = { ...full.requests, ...part?.requests };
  return sameValue({ ...part, requests, limits: { ...full.limits, ...part?.limits } }, full);
}

/** How long a pod stays on a node that is not ready or unreachable, unless the pod has its own toleration. */
export interface TolerationSeconds {
  readonly notReady: number;
  readonly unreachable: number;
}

const defaultTolerationSeconds = 300;
const notReadyTaint = "node.kubernetes.io/not-ready";
const unreachableTaint = "node.kubernetes.io/unreachable";

export function addDefaultTolerations(spec: PodSpec, seconds?: TolerationSeconds): void {
  for (const [key, tolerationSeconds = defaultTolerationSeconds] of [
    [notReadyTaint, seconds?.notReady],
    [unreachableTaint, seconds?.unreachable],
  ] as const) {
    if (spec.tolerations?.some((toleration) => toleratesNoExecute(toleration, key)) === true) continue;
    spec.tolerations ??= [];
    spec.tolerations.push({ key, operator: "Exists", effect: "NoExecute", tolerationSeconds });
  }
}

function toleratesNoExecute({ key = "", effect = "" }: Toleration, taintKey: string): boolean {
  return (key === taintKey || key === "") && (effect === "NoExecute" || effect === "");
}

/** Returns the pod's QoS class, which determines the eviction order when a node is under memory pressure. */
export function qosClass(spec: DeepReadonly<PodSpec>): "Guaranteed" | "Burstable" | "BestEffort" {
  const resourceOwners: readonly { readonly resources?: DeepReadonly<ResourceRequirements> | undefined }[] =
    spec.resources !== undefined && hasResources(spec.resources)
      ? [{ resources: spec.resources }]
      : [...spec.containers, ...(spec.initContainers ?? [])];
  if (!resourceOwners.some(({ resources }) => resources !== undefined && hasResources(resources))) return "BestEffort";
  return resourceOwners.every(isGuaranteed) ? "Guaranteed" : "Burstable";
}

function hasResources({ limits, requests }: DeepReadonly<ResourceRequirements>): boolean {
  return ["cpu", "memory"].some((name) => isPositive(limits?.[name]) || isPositive(requests?.[name]));
}

function isPositive(text: string | undefined): boolean {
  const quantity = tryParseQuantity(text ?? "");
  return quantity !== undefined && quantity.nanos > 0n;
}

function isGuaranteed({ resources }: Pick<DeepReadonly<Container>, "resources">): boolean {
  return ["cpu", "memory"].every((name) => {
    const limit = tryParseQuantity(resources?.limits?.[name] ?? "");
    const request = tryParseQuantity(resources?.requests?.[name] ?? resources?.limits?.[name] ?? "");
    if (limit === undefined || request === undefined || limit.nanos === 0n) return false;
    return compareQuantities(limit, request) === 0;
  });
}
