/** The flags that limit what a node offers to pods. They have the same names and syntax as the kubelet's. */
import { z } from "zod";
import { integerValue, milliValue, tryParseQuantity } from "../../kinds/machinery/quantity.ts";
import { formatCapacity } from "../../lib/byte_size.ts";
import type { HostInfo } from "../../node/host.ts";
import { defaultNodeSettings, type NodeSettings, type ReservedResources } from "../../node/node_settings.ts";
import { allocatableOf } from "../../node/status/node_status.ts";
import { ConfigError, type Setting, stringList } from "./settings.ts";

export const capacityFlags: readonly Setting[] = [
  { name: "max-pods", value: "N", help: "Maximum number of pods on this node, up to 253", default: "110" },
  {
    name: "system-reserved",
    value: "AMOUNTS",
    help: "Resources withheld from pods for the operating system, such as cpu=100m,memory=100Mi,ephemeral-storage=1Gi",
  },
  {
    name: "kube-reserved",
    value: "AMOUNTS",
    help: "Resources withheld from pods for Wherry and Docker, such as memory=300Mi",
  },
];

/** The number of pod IPs on a node: the addresses in a /24, minus the network, gateway and broadcast addresses. */
const podIpsPerNode = 253;
const podCountError = `must be a whole number from 1 to ${podIpsPerNode}, because a node's pod CIDR is a /24`;

export const capacityFlagShapes = {
  "max-pods": z.coerce
    .number({ error: podCountError })
    .int(podCountError)
    .min(1, podCountError)
    .max(podIpsPerNode, podCountError)
    .default(defaultNodeSettings.maxPods),
  "system-reserved": stringList.default([]),
  "kube-reserved": stringList.default([]),
};

const FlagValues = z.object(capacityFlagShapes);
const fieldByResourceName = new Map<string, keyof ReservedResources>([
  ["cpu", "cpuMillis"],
  ["memory", "memoryBytes"],
  ["ephemeral-storage", "storageBytes"],
]);

/** Converts the flag values into the node's reservations and pod limit. Throws ConfigError if they are invalid. */
export function capacitySettingsOf(
  values: z.infer<typeof FlagValues>,
): Pick<NodeSettings, "reserved" | "reservedBreakdown" | "maxPods"> {
  const reserved = { ...defaultNodeSettings.reserved };
  const reservedBreakdown = { system: { ...reserved }, kube: { ...reserved } };
  for (const flag of ["system-reserved", "kube-reserved"] as const) {
    const seen = new Set<string>();
    for (const text of values[flag]) {
      const flagError = (why: string) => new ConfigError(`${flag} "${text}": ${why}`);
      const [, name = "", amount = ""] = /^\s*([^=]*)=(.*)$/.exec(text) ?? [];
      const field = fieldByResourceName.get(name);
      const quantity = tryParseQuantity(amount.trim());
      if (field === undefined) throw flagError("must be cpu=AMOUNT, memory=AMOUNT or ephemeral-storage=AMOUNT");
      if (quantity === undefined || milliValue(quantity) < 0)
        throw flagError("the amount must be a quantity that is not negative, such as 100m or 200Mi");
      if (seen.has(name)) throw flagError(`${name} is given twice`);
      seen.add(name);
      const value = field === "cpuMillis" ? milliValue(quantity) : integerValue(quantity);
      reserved[field] += value;
      reservedBreakdown[flag === "kube-reserved" ? "kube" : "system"][field] = value;
    }
  }
  return {
    reserved,
    ...(Object.values(reserved).some(Boolean) ? { reservedBreakdown } : {}),
    maxPods: values["max-pods"],
  };
}

/** Throws ConfigError if a reservation leaves nothing for pods. */
export function checkReserved(settings: NodeSettings, host: HostInfo): void {
  const allocatable = allocatableOf(host, settings);
  const capacity = { cpuMillis: host.cpus * 1000, memoryBytes: host.memoryBytes, storageBytes: host.storageBytes };
  for (const [name, field] of fieldByResourceName) {
    if (settings.reserved[field] === 0 || allocatable[field] > 0) continue;
    const formatAmount = (amount: number) => (name === "cpu" ? `${amount}m` : formatCapacity(amount));
    throw new ConfigError(
      `system-reserved, kube-reserved and eviction-hard leave no ${name} for pods: ` +
        `${formatAmount(settings.reserved[field])} of this host's ${formatAmount(capacity[field])} is reserved; reserve less`,
    );
  }
}

/**
 * Returns the limits of the cgroup that contains all pods, or undefined if no CPU or memory is reserved. As in the
 * kubelet, the memory limit is capacity minus reservations, and ignores the eviction threshold. Pods therefore reach
 * the eviction threshold first, and are evicted before the OOM killer acts.
 */
export function podsCgroupLimitsOf(settings: NodeSettings, host: HostInfo) {
  const { reserved } = settings;
  if (reserved.memoryBytes === 0 && reserved.cpuMillis === 0) return undefined;
  // Reject excessive reservations, because a limit near zero would kill the running pods.
  checkReserved(settings, host);
  return {
    memoryBytes: host.memoryBytes - reserved.memoryBytes,
    cpuShares: Math.max(2, Math.floor((host.cpus * 1000 - reserved.cpuMillis) * 1.024)),
  };
}
