/** Chooses the pod to evict, its grace period and the message. Pure. The order and the messages match the kubelet's. */

import { podResourcesWithOverhead } from "../../kinds/core/pod/resources.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { formatQuantity, integerValue, quantityOf, tryParseQuantity } from "../../kinds/machinery/quantity.ts";
import { isFork } from "../../wherry_api/storage/fork.ts";
import { conditionOf, resourceOf, type Shortage, type StarvedResource } from "./pressure.ts";
import { absoluteAmount, type Observation, type Threshold } from "./thresholds.ts";

export interface Candidate {
  readonly pod: Observed<Pod>;
  /** Memory usage in bytes, by container name. */
  readonly memoryBytesByContainer: ReadonlyMap<string, number>;
  /** The size of the writable layer and logs in bytes, by container name. */
  readonly diskBytesByContainer: ReadonlyMap<string, number>;
  /** The total size of the pod's ephemeral volumes. */
  readonly volumeBytes: number;
  readonly processes: number;
}

/** Pods with this priority or higher are never evicted. */
const systemCriticalPriority = 2_000_000_000;

export function isCritical({ metadata, spec }: Observed<Pod>): boolean {
  const source = metadata.annotations?.["kubernetes.io/config.source"];
  const isStatic = source !== undefined && source !== "api";
  return isStatic || (spec.priority ?? 0) >= systemCriticalPriority;
}

const sum = (stats: ReadonlyMap<string, number>) => [...stats.values()].reduce((total, one) => total + one, 0);

function usageAboveRequest(candidate: Candidate, resource: StarvedResource): number {
  // Pods cannot request PIDs, so every process counts as excess.
  if (resource === "pids") return candidate.processes;
  const [used, name] =
    resource === "memory"
      ? [sum(candidate.memoryBytesByContainer), "memory"]
      : [diskBytesOf(candidate), "ephemeral-storage"];
  const request = podResourcesWithOverhead(candidate.pod.spec, "requests").get(name);
  return used - (request === undefined ? 0 : integerValue(request));
}

/**
 * Orders the pods for eviction, and omits critical pods. Forks come first, and then pods that exceed their request.
 * Ties are broken by lowest priority, and then by largest excess.
 */
export function rankForEviction(candidates: readonly Candidate[], resource: StarvedResource): Candidate[] {
  const priorityOf = ({ pod }: Candidate) => pod.spec.priority ?? 0;
  return candidates
    .filter(({ pod }) => !isCritical(pod))
    .map((candidate) => ({ candidate, excess: usageAboveRequest(candidate, resource) }))
    .sort((a, b) => {
      const exceedsRequestOrder = resource === "pids" ? 0 : Number(b.excess > 0) - Number(a.excess > 0);
      const forkOrder = Number(isFork(b.candidate.pod)) - Number(isFork(a.candidate.pod));
      const priorityOrder = priorityOf(a.candidate) - priorityOf(b.candidate);
      return forkOrder || exceedsRequestOrder || priorityOrder || b.excess - a.excess;
    })
    .map(({ candidate }) => candidate);
}

/** More than the logs of a container and the temporary files of an ordinary app. */
const significantDiskBytes = 512 * 2 ** 20;
/** A pod's inodes are not counted, so they are estimated from its size, at one block for each file. */
const bytesPerInode = 4096;

const bytesOf = ({ signal }: Threshold, amount: number) =>
  amount * (resourceOf(signal) === "inodes" ? bytesPerInode : 1);

/** The least amount that is worth an eviction, or the loss of a deleted volume. */
export const realSpaceBytes = ({ threshold, observation }: Shortage): number =>
  Math.min(bytesOf(threshold, absoluteAmount(threshold.minAvailable, observation.capacity)) / 4, significantDiskBytes);

export const availableBytesOf = ({ threshold, observation }: Shortage): number =>
  bytesOf(threshold, observation.available);

export const diskBytesOf = (candidate: Candidate): number =>
  sum(candidate.diskBytesByContainer) + candidate.volumeBytes;

export interface DiskHistory {
  /** How much the pod has grown during this shortage, apart from what it wrote while it started. */
  readonly grownBytes: number;
  /** Whether an earlier pod of the same controller was evicted. */
  readonly isReplacement: boolean;
}

/**
 * Whether the pod's removal helps. With the default thresholds, holding a resource is not enough, because the
 * replacement would take as much. Memory is then left to the kernel, and a pod must be what fills the disk.
 */
export function evictionHelps(candidate: Candidate, shortage: Shortage, history: DiskHistory): boolean {
  const { threshold, observation } = shortage;
  const resource = resourceOf(threshold.signal);
  if (resource === "pids") return true;
  if (resource === "memory") return !threshold.isDefault;
  const heldBytes = diskBytesOf(candidate);
  const realBytes = realSpaceBytes(shortage);
  if (heldBytes < realBytes) return false;
  const isGrowing = history.grownBytes >= realBytes / 4;
  // No pod can be seen to grow on a disk without room, and no app can store its data there.
  const isExhausted = availableBytesOf(shortage) < realBytes / 4;
  const hasFilledDisk = heldBytes >= bytesOf(threshold, observation.capacity) / 4 && !history.isReplacement;
  return !threshold.isDefault || isGrowing || isExhausted || hasFilledDisk;
}

export const immediateGraceSeconds = 1;
/** Limits how long a pod that ignores SIGTERM can go on filling the disk. */
const longestGraceSeconds = 600;

/** Only a hard shortage of memory or PIDs cuts the pod's grace period, because the host may hang in the meantime. */
export function evictionGraceSeconds(
  { spec }: Observed<Pod>,
  { signal, graceMs }: Threshold,
  maxSoftGraceSeconds: number | undefined,
): number {
  const ownSeconds = Number(spec.terminationGracePeriodSeconds ?? 30);
  if (graceMs > 0) return Math.min(ownSeconds, maxSoftGraceSeconds ?? longestGraceSeconds);
  return conditionOf(signal) === "DiskPressure" ? Math.min(ownSeconds, longestGraceSeconds) : immediateGraceSeconds;
}

/** Rounds large amounts down to whole mebibytes, because a quantity is otherwise printed as a count of bytes. */
function formatBytes(bytes: number): string {
  const unit = bytes < 10 * 2 ** 20 ? 1 : 2 ** 20;
  return formatQuantity(quantityOf(Math.floor(bytes / unit) * unit, "BinarySI"));
}

export function evictionMessage(
  { pod, memoryBytesByContainer, diskBytesByContainer }: Candidate,
  { signal, minAvailable }: Threshold,
  { available, capacity }: Observation,
): string {
  const resource = resourceOf(signal);
  const quantity = formatBytes(absoluteAmount(minAvailable, capacity));
  const messagePrefix = `The node was low on resource: ${resource}. Threshold quantity: ${quantity}, available: ${formatBytes(available)}. `;
  const used =
    resource === "memory"
      ? memoryBytesByContainer
      : resource === "ephemeral-storage"
        ? diskBytesByContainer
        : new Map<string, number>();
  const containers = [...pod.spec.containers, ...(pod.spec.initContainers ?? [])];
  const containerMessages = containers.flatMap(({ name, resources }) => {
    const bytes = used.get(name);
    const request = resources?.requests?.[resource] ?? "0";
    const requested = tryParseQuantity(request);
    if (bytes === undefined || bytes <= (requested === undefined ? 0 : integerValue(requested))) return [];
    return [
      `Container ${name} was using ${formatBytes(bytes)}, request is ${request}, has larger consumption of ${resource}. `,
    ];
  });
  return messagePrefix + containerMessages.join("");
}
