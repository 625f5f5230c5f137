/**
 * The kubelet's admission checks. They apply to every pod, because a pod can bypass the scheduler by setting
 * `nodeName`. The first failed check is reported, with the same reason and message as in Kubernetes. This module does
 * no I/O.
 */

import type { Node } from "../../kinds/core/node.ts";
import { hasHostPortConflict, matchesNodeSelection, tolerates } from "../../kinds/core/pod/node_fit.ts";
import { podResourcesWithOverhead } from "../../kinds/core/pod/resources.ts";
import type { PodSpec } from "../../kinds/core/pod/spec.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { integerValue, milliValue, parseQuantity } from "../../kinds/machinery/quantity.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import { composeSettingsOf } from "../../wherry_api/deploy/compose_settings.ts";
import type { PressureCondition } from "../eviction/pressure.ts";
import { isCritical } from "../eviction/ranking.ts";
import type { Allocatable } from "../status/node_status.ts";
import type { PodAllocation } from "./resource_allocations.ts";
import { dockerSysctls, forbiddenSysctlMessage } from "./sysctls.ts";

export interface AdmissionRejection {
  readonly reason: string;
  readonly message: string;
}

/** A pod that was admitted earlier and has not terminated. */
export interface AdmittedPod {
  readonly spec: DeepReadonly<PodSpec>;
  /** The resources that are allocated to the pod. */
  readonly allocation: PodAllocation;
}

export interface AdmissionInput {
  readonly pod: Observed<Pod>;
  readonly pressures: readonly PressureCondition[];
  /** Undefined if the Node does not exist yet. The checks that depend on the Node are then skipped. */
  readonly node: Observed<Node> | undefined;
  /** The other admitted pods on this node. */
  readonly otherPods: readonly AdmittedPod[];
  readonly allocatable: Allocatable;
  /** The node's huge page capacity in bytes, by resource name. */
  readonly hugePages?: ReadonlyMap<string, number>;
  /** The resources that device plugins provide. They are checked later, when the devices are assigned. */
  readonly pluginResources?: readonly string[];
  /** Names and patterns that `--allowed-unsafe-sysctls` adds. */
  readonly allowedSysctls: readonly string[];
  readonly hasAppArmor: boolean;
}

export function admissionRejection(input: AdmissionInput): AdmissionRejection | undefined {
  const { pod, node, otherPods } = input;
  const { spec } = pod;
  if (isRejectedByPressure(pod, input.pressures))
    return { reason: "Evicted", message: `The node had condition: [${input.pressures.join(" ")}]. ` };
  // A pod that was converted from a Docker Compose service may also set the sysctls that Docker allows.
  const sysctlProblem = forbiddenSysctlMessage(spec, [
    ...input.allowedSysctls,
    ...(composeSettingsOf(pod) ? dockerSysctls : []),
  ]);
  if (sysctlProblem !== undefined) return { reason: "SysctlForbidden", message: sysctlProblem };
  if (spec.os?.name && spec.os.name !== "linux")
    return { reason: "PodOSNotSupported", message: "Failed to admit pod as the OS field doesn't match node OS" };
  const shortage = resourceShortage(input);
  if (shortage !== undefined) return shortage;
  const predicateFailure = (rule: string, detail: string) => ({
    reason: rule,
    message: `Predicate ${rule} failed: ${detail}`,
  });
  if (node !== undefined && !matchesNodeSelection(spec, node))
    return predicateFailure("NodeAffinity", "node(s) didn't match Pod's node affinity/selector");
  const otherPodSpecs = otherPods.map((one) => one.spec);
  if (hasHostPortConflict(spec, otherPodSpecs))
    return predicateFailure("NodePorts", "node(s) didn't have free ports for the requested pod ports");
  const isTainted = (node?.spec.taints ?? []).some(
    (taint) => taint.effect === "NoExecute" && !tolerates(spec.tolerations ?? [], taint),
  );
  if (isTainted) return predicateFailure("TaintToleration", "node(s) had taints that the pod didn't tolerate");
  if (!input.hasAppArmor && wantsAppArmor(spec))
    return { reason: "AppArmor", message: "Cannot enforce AppArmor: AppArmor is not enabled on the host" };
  return undefined;
}

/** Whether node pressure rejects the pod. MemoryPressure alone rejects only BestEffort pods. */
function isRejectedByPressure(pod: Observed<Pod>, pressures: readonly PressureCondition[]): boolean {
  if (pressures.length === 0 || isCritical(pod)) return false;
  if (pressures.join() !== "MemoryPressure") return true;
  const taint = { key: "node.kubernetes.io/memory-pressure", effect: "NoSchedule" };
  return pod.status.qosClass === "BestEffort" && !tolerates(pod.spec.tolerations ?? [], taint);
}

/**
 * Returns the node's capacity for a huge page size or an extended resource, or undefined if the resource is not checked
 * here. As in Kubernetes, an extended resource is not checked unless the Node lists it.
 */
function capacityOf(name: string, { node, hugePages, pluginResources }: AdmissionInput): number | undefined {
  if (name.startsWith("hugepages-")) return hugePages?.get(name) ?? 0;
  if (!name.includes("/") || pluginResources?.includes(name)) return undefined;
  const amount = node?.status.allocatable?.[name];
  return amount === undefined ? undefined : integerValue(parseQuantity(amount));
}

function resourceShortage(input: AdmissionInput): AdmissionRejection | undefined {
  const { pod, otherPods, allocatable } = input;
  const requests = podResourcesWithOverhead(pod.spec, "requests");
  const requestOf = (spec: DeepReadonly<PodSpec>, name: string) => {
    const quantity = podResourcesWithOverhead(spec, "requests").get(name);
    return quantity === undefined ? 0 : integerValue(quantity);
  };
  const storageOf = (spec: DeepReadonly<PodSpec>) => requestOf(spec, "ephemeral-storage");
  const sum = (amountOf: (one: AdmittedPod) => number) => otherPods.reduce((total, one) => total + amountOf(one), 0);
  const cpu = requests.get("cpu");
  const memory = requests.get("memory");
  const amounts: readonly (readonly [name: string, requested: number, used: number, capacity: number])[] = [
    ["pods", 1, otherPods.length, allocatable.pods],
    ["cpu", cpu ? milliValue(cpu) : 0, sum(({ allocation }) => allocation.cpuMillis), allocatable.cpuMillis],
    [
      "memory",
      memory ? integerValue(memory) : 0,
      sum(({ allocation }) => allocation.memoryBytes),
      allocatable.memoryBytes,
    ],
    ["ephemeral-storage", storageOf(pod.spec), sum(({ spec }) => storageOf(spec)), allocatable.storageBytes],
    ...[...requests].flatMap(([name, quantity]) => {
      const capacity = capacityOf(name, input);
      if (capacity === undefined) return [];
      return [[name, integerValue(quantity), sum(({ spec }) => requestOf(spec, name)), capacity] as const];
    }),
  ];
  const shortage = amounts.find(([, requested, used, capacity]) => requested > 0 && requested > capacity - used);
  if (shortage === undefined) return undefined;
  const [name, requested, used, capacity] = shortage;
  const stats = `requested: ${requested}, used: ${used}, capacity: ${capacity}`;
  return { reason: `OutOf${name}`, message: `Node didn't have enough resource: ${name}, ${stats}` };
}

function wantsAppArmor({ securityContext, ...spec }: DeepReadonly<PodSpec>): boolean {
  const containers = [...spec.containers, ...(spec.initContainers ?? [])];
  return [securityContext, ...containers.map((container) => container.securityContext)].some(
    (context) => context?.appArmorProfile !== undefined && context.appArmorProfile.type !== "Unconfined",
  );
}
