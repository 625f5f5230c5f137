/** Detects pods that exceed their ephemeral storage limits. Pure. The messages match the kubelet's. */

import { podResourcesWithOverhead } from "../../kinds/core/pod/resources.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { formatQuantity, integerValue, parseQuantity } from "../../kinds/machinery/quantity.ts";
import type { PodDiskUsage } from "../metrics/pod_disk_usage.ts";

export interface LimitViolation {
  /** The `eviction_signal` label in metrics. */
  readonly signal: "emptydirfs.limit" | "ephemeralpodfs.limit" | "ephemeralcontainerfs.limit";
  readonly message: string;
}

const sum = (...stats: readonly ReadonlyMap<string, number>[]) =>
  stats.flatMap((one) => [...one.values()]).reduce((total, one) => total + one, 0);

/** Whether the pod has a storage limit, so that its disk usage must be measured. */
export function hasStorageLimit({ spec }: Observed<Pod>): boolean {
  const hasEmptyDirLimit = (spec.volumes ?? []).some(
    ({ emptyDir }) => emptyDir?.sizeLimit && emptyDir.medium !== "Memory",
  );
  return (
    hasEmptyDirLimit || spec.containers.some(({ resources }) => resources?.limits?.["ephemeral-storage"] !== undefined)
  );
}

export function storageLimitViolation({ spec }: Observed<Pod>, disk: PodDiskUsage): LimitViolation | undefined {
  for (const { name, emptyDir } of spec.volumes ?? []) {
    const limit = emptyDir?.sizeLimit ? parseQuantity(emptyDir.sizeLimit) : undefined;
    if (limit === undefined || limit.nanos <= 0n || (disk.volumes.get(name) ?? 0) <= integerValue(limit)) continue;
    const message = `Usage of EmptyDir volume "${name}" exceeds the limit "${formatQuantity(limit)}". `;
    return { signal: "emptydirfs.limit", message };
  }
  const podLimit = podResourcesWithOverhead(spec, "limits").get("ephemeral-storage");
  if (podLimit !== undefined && sum(disk.layers, disk.logs, disk.volumes) > integerValue(podLimit)) {
    const message = `Pod ephemeral local storage usage exceeds the total limit of containers ${formatQuantity(podLimit)}. `;
    return { signal: "ephemeralpodfs.limit", message };
  }
  for (const { name, resources } of spec.containers) {
    const limit = resources?.limits?.["ephemeral-storage"];
    const used = (disk.layers.get(name) ?? 0) + (disk.logs.get(name) ?? 0);
    if (limit === undefined || used <= integerValue(parseQuantity(limit))) continue;
    const message = `Container ${name} exceeded its local ephemeral storage limit "${limit}". `;
    return { signal: "ephemeralcontainerfs.limit", message };
  }
  return undefined;
}
