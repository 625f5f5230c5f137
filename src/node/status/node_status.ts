/** Computes the Node's status, without any I/O. The messages are the same as in Kubernetes. */

import { rfc3339 } from "../../env/clock.ts";
import type { NodeCondition, NodeStatus } from "../../kinds/core/node.ts";
import { canonicalQuantity } from "../../kinds/machinery/quantity.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import { isExactName } from "../../wherry_api/deploy/exact_images.ts";
import { memoryShortType } from "../../wherry_api/node/memory_short.ts";
import { admitsPodsSuffix } from "../../wherry_api/node/pressure.ts";
import type { ObservedImage, RuntimeVersion } from "../container/runtime.ts";
import { blocksNewPods, type PressureCondition } from "../eviction/pressure.ts";
import { absoluteAmount, type Signal } from "../eviction/thresholds.ts";
import type { HostInfo } from "../host.ts";
import type { NodeSettings } from "../node_settings.ts";
import { type DeviceCounts, hugePagesOf, withExtendedResources } from "./node_resources.ts";

export interface NodeStatusInput {
  readonly hostInfo: HostInfo;
  readonly nodeIp: string;
  readonly nodeName: string;
  readonly kubeletPort: number;
  /** For example "v1.37.0+wherry.0.1.0". */
  readonly kubeletVersion: string;
  readonly runtime: RuntimeVersion | undefined;
  readonly images: readonly ObservedImage[];
  /** The reasons why the node cannot run pods; empty if it is ready. */
  readonly problems: readonly string[];
  /** Network problems that do not make the node NotReady. */
  readonly networkProblems: readonly string[];
  readonly settings: CapacitySettings & Pick<NodeSettings, "externalIps">;
  /** The node's current pressure conditions. */
  readonly pressures: readonly PressureCondition[];
  readonly isMemoryShort?: boolean;
  readonly devices?: DeviceCounts | undefined;
  readonly nowMs: number;
}

/** The type of a Wherry-specific Node condition. The condition is present only while it is true. */
export const networkProblemType = "NetworkProblem";
const maxImages = 50;

export type CapacitySettings = Pick<NodeSettings, "eviction" | "reserved" | "maxPods">;

export interface Allocatable {
  readonly pods: number;
  readonly cpuMillis: number;
  readonly memoryBytes: number;
  readonly storageBytes: number;
}

/** Computes the allocatable resources: the capacity minus reservations, huge pages and hard eviction thresholds. */
export function allocatableOf(hostInfo: HostInfo, { eviction, reserved, maxPods }: CapacitySettings): Allocatable {
  const remaining = (signal: Signal, capacity: number, reservedAmount: number) => {
    const hardThreshold = eviction.thresholds.find(
      (threshold) => threshold.signal === signal && threshold.graceMs === 0,
    );
    return Math.max(
      0,
      capacity -
        reservedAmount -
        (hardThreshold === undefined ? 0 : absoluteAmount(hardThreshold.minAvailable, capacity)),
    );
  };
  const hugeBytes = [...hugePagesOf(hostInfo).values()].reduce((sum, bytes) => sum + bytes, 0);
  return {
    pods: maxPods,
    cpuMillis: Math.max(0, hostInfo.cpus * 1000 - reserved.cpuMillis),
    memoryBytes: remaining("memory.available", hostInfo.memoryBytes, reserved.memoryBytes + hugeBytes),
    storageBytes: remaining("nodefs.available", hostInfo.storageBytes, reserved.storageBytes),
  };
}

/**
 * Formats bytes, rounded down to KiB, in the API's canonical form (8Gi instead of 8388608Ki). The API stores that form,
 * so any other form would always look like a change.
 */
const formatBytes = (bytes: number) => canonicalQuantity(`${Math.floor(bytes / 1024)}Ki`);

export function nodeLabels(nodeName: string, hostInfo: HostInfo): Record<string, string> {
  return {
    "beta.kubernetes.io/arch": hostInfo.architecture,
    "beta.kubernetes.io/os": "linux",
    "kubernetes.io/arch": hostInfo.architecture,
    "kubernetes.io/hostname": nodeName,
    "kubernetes.io/os": "linux",
  };
}

type ConditionText = readonly [reason: string, message: string];
const pressureTexts: readonly (readonly [
  PressureCondition,
  underPressure: ConditionText,
  withoutPressure: ConditionText,
])[] = [
  [
    "MemoryPressure",
    ["KubeletHasInsufficientMemory", "kubelet has insufficient memory available"],
    ["KubeletHasSufficientMemory", "kubelet has sufficient memory available"],
  ],
  [
    "DiskPressure",
    ["KubeletHasDiskPressure", "kubelet has disk pressure"],
    ["KubeletHasNoDiskPressure", "kubelet has no disk pressure"],
  ],
  [
    "PIDPressure",
    ["KubeletHasInsufficientPID", "kubelet has insufficient PID available"],
    ["KubeletHasSufficientPID", "kubelet has sufficient PID available"],
  ],
];

/** Computes the Node's status. Conditions and fields that other components wrote are preserved. */
export function nodeStatus(input: NodeStatusInput, old: DeepReadonly<NodeStatus>): NodeStatus {
  const { hostInfo } = input;
  const now = rfc3339(input.nowMs);
  const unreplacedOldConditions = new Map((old.conditions ?? []).map((condition) => [condition.type, condition]));
  const condition = (type: string, isTrue: boolean, reason: string, message: string): NodeCondition => {
    const status = isTrue ? "True" : "False";
    const previous = unreplacedOldConditions.get(type);
    unreplacedOldConditions.delete(type);
    return {
      type,
      status,
      lastHeartbeatTime: now,
      lastTransitionTime:
        previous?.status === status && previous.lastTransitionTime ? previous.lastTransitionTime : now,
      reason,
      message,
    };
  };
  const ready = input.problems.length === 0;
  const kubeletConditions = [
    ...pressureTexts.map(([type, underPressure, withoutPressure]) => {
      const isTrue = input.pressures.includes(type);
      const [reason, message] = isTrue ? underPressure : withoutPressure;
      const admitsPods = isTrue && !blocksNewPods(type, input.settings.eviction.thresholds);
      return condition(type, isTrue, reason, admitsPods ? message + admitsPodsSuffix : message);
    }),
    condition(
      "Ready",
      ready,
      ready ? "KubeletReady" : "KubeletNotReady",
      ready ? "kubelet is posting ready status" : input.problems.join("; "),
    ),
  ];
  if (input.networkProblems.length > 0)
    kubeletConditions.push(condition(networkProblemType, true, networkProblemType, input.networkProblems.join("; ")));
  else unreplacedOldConditions.delete(networkProblemType);
  if (input.isMemoryShort)
    kubeletConditions.push(
      condition(memoryShortType, true, memoryShortType, "the pods' memory and swap exceed the node's memory"),
    );
  else unreplacedOldConditions.delete(memoryShortType);
  const allocatable = allocatableOf(hostInfo, input.settings);
  const runtime = input.runtime;
  const handlers =
    runtime?.handlers.map(({ name, recursiveReadOnly }) => ({
      name,
      features: { recursiveReadOnlyMounts: recursiveReadOnly, userNamespaces: false },
    })) ?? old.runtimeHandlers?.map((handler) => ({ ...handler }));
  const lastRuntimeVersion = old.nodeInfo?.containerRuntimeVersion;
  const resources = {
    capacity: {
      cpu: String(hostInfo.cpus),
      "ephemeral-storage": formatBytes(hostInfo.storageBytes),
      memory: formatBytes(hostInfo.memoryBytes),
      pods: String(allocatable.pods),
    },
    allocatable: {
      cpu: canonicalQuantity(`${allocatable.cpuMillis}m`),
      "ephemeral-storage": canonicalQuantity(String(allocatable.storageBytes)),
      memory: formatBytes(allocatable.memoryBytes),
      pods: String(allocatable.pods),
    },
  };
  return {
    ...withExtendedResources(resources, hostInfo, input.devices ?? new Map(), old),
    conditions: [...kubeletConditions, ...[...unreplacedOldConditions.values()].map((other) => ({ ...other }))],
    addresses: [
      { type: "InternalIP", address: input.nodeIp },
      ...(input.settings.externalIps ?? []).map((address) => ({ type: "ExternalIP", address })),
      { type: "Hostname", address: input.nodeName },
    ],
    daemonEndpoints: { kubeletEndpoint: { Port: input.kubeletPort } },
    features: { supplementalGroupsPolicy: true },
    ...(handlers === undefined ? {} : { runtimeHandlers: handlers }),
    images: [...input.images]
      .map((image) => ({ ...image, tags: image.tags.filter((tag) => !isExactName(tag)) }))
      .filter(({ tags }) => tags.length > 0)
      .sort((a, b) => b.sizeBytes - a.sizeBytes)
      .slice(0, maxImages)
      .map(({ tags, sizeBytes }) => ({ names: [...tags], sizeBytes })),
    nodeInfo: {
      machineID: hostInfo.machineId,
      systemUUID: hostInfo.systemUuid,
      bootID: hostInfo.bootId,
      kernelVersion: hostInfo.kernelVersion,
      osImage: hostInfo.osImage,
      containerRuntimeVersion: runtime
        ? `${runtime.name}://${runtime.version}`
        : (lastRuntimeVersion ?? "docker://unknown"),
      kubeletVersion: input.kubeletVersion,
      kubeProxyVersion: "",
      operatingSystem: "linux",
      architecture: hostInfo.architecture,
    },
  };
}

/** Whether two statuses differ in more than their heartbeat times. */
export function statusesDiffer(a: DeepReadonly<NodeStatus>, b: DeepReadonly<NodeStatus>): boolean {
  const comparableText = (status: DeepReadonly<NodeStatus>) =>
    JSON.stringify(
      [
        status.capacity,
        status.allocatable,
        status.addresses,
        status.nodeInfo,
        status.images,
        status.features,
        status.runtimeHandlers?.map(({ name = "", features }) => ({ name, features })),
        (status.conditions ?? []).map(({ lastHeartbeatTime: _, ...rest }) => withSortedKeys(rest)),
      ].map((part) => withSortedKeys(part)),
    );
  return comparableText(a) !== comparableText(b);
}

function withSortedKeys(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(withSortedKeys);
  if (typeof value !== "object" || value === null) return value;
  return Object.fromEntries(
    Object.entries(value)
      .filter(([, one]) => one !== undefined)
      .sort(([x], [y]) => (x < y ? -1 : 1))
      .map(([key, one]) => [key, withSortedKeys(one)]),
  );
}
