/** Computes the huge pages, devices and other extended resources in the Node's status. Does no I/O. */
import type { NodeStatus } from "../../kinds/core/node.ts";
import { isExtendedResource } from "../../kinds/core/pod/resource_validation.ts";
import { canonicalQuantity, formatQuantity, quantityOf } from "../../kinds/machinery/quantity.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import type { HostInfo } from "../host.ts";

/** The number of devices for each device plugin resource, keyed by resource name. */
export type DeviceCounts = ReadonlyMap<string, { readonly all: number; readonly healthy: number }>;

type Amounts = Readonly<Record<string, string>>;

const formatBytes = (bytes: number) => formatQuantity(quantityOf(bytes, "BinarySI"));

/** Returns the host's huge page capacity in bytes, by resource name such as "hugepages-2Mi". */
export function hugePagesOf({ hugePages = [] }: HostInfo): ReadonlyMap<string, number> {
  return new Map(hugePages.map(({ pageBytes, count }) => [`hugepages-${formatBytes(pageBytes)}`, pageBytes * count]));
}

/**
 * Adds huge pages and extended resources to the node's basic resources (`baseResources`). Extended resources that an
 * administrator has added to the Node's capacity become allocatable.
 */
export function withExtendedResources(
  baseResources: { readonly capacity: Amounts; readonly allocatable: Amounts },
  hostInfo: HostInfo,
  devices: DeviceCounts,
  old: DeepReadonly<NodeStatus>,
): { capacity: Amounts; allocatable: Amounts } {
  // Reset extended resources if the Node has moved to another host, whose hardware may differ. For example, a backup
  // may have been restored on a new host.
  const isOtherHost = Boolean(old.nodeInfo?.machineID) && old.nodeInfo?.machineID !== hostInfo.machineId;
  const isStale = (name: string) => name.startsWith("hugepages-") || (isOtherHost && isExtendedResource(name));
  const common = Object.fromEntries([
    ...Object.entries(old.capacity ?? {}).map(([name, amount]) => [name, isStale(name) ? "0" : amount] as const),
    ...[...hugePagesOf(hostInfo)].map(([name, bytes]) => [name, formatBytes(bytes)] as const),
  ]);
  const counts = (part: "all" | "healthy") =>
    Object.fromEntries([...devices].map(([name, count]) => [name, canonicalQuantity(String(count[part]))]));
  return {
    capacity: { ...common, ...counts("all"), ...baseResources.capacity },
    allocatable: { ...common, ...counts("healthy"), ...baseResources.allocatable },
  };
}

/**
 * Builds a merge patch for the Node's status. It omits unchanged resources, so that it cannot undo an administrator's
 * concurrent change.
 */
export function statusPatch(old: DeepReadonly<NodeStatus>, status: NodeStatus) {
  const changes = (before: Amounts = {}, after: Amounts = {}) =>
    Object.fromEntries(
      Object.keys({ ...before, ...after })
        .filter((name) => before[name] !== after[name])
        .map((name) => [name, after[name] ?? null]),
    );
  return {
    ...status,
    capacity: changes(old.capacity, status.capacity),
    allocatable: changes(old.allocatable, status.allocatable),
  };
}
