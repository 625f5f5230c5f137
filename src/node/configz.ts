/**
 * The kubelet's `/configz`: the node's settings as a KubeletConfiguration. Fields without an equivalent in Wherry are
 * omitted.
 */
import { formatQuantity, quantityOf } from "../kinds/machinery/quantity.ts";
import type { RuntimeVersion } from "./container/runtime.ts";
import type { Amount, Threshold } from "./eviction/thresholds.ts";
import type { NodeSettings, ReservedResources } from "./node_settings.ts";

export interface ConfigzSources {
  readonly settings: NodeSettings;
  readonly kubeletPort: number;
  readonly podCidr: string;
  readonly clusterDns?: string;
  readonly clusterDomain: string;
}

const bytesText = (bytes: number) => formatQuantity(quantityOf(bytes, "BinarySI"));
const amountText = (amount: Amount) => ("percent" in amount ? `${amount.percent}%` : bytesText(amount.quantity));

/** Formats whole seconds like Go's `Duration.String`. */
function durationText(ms: number): string {
  const hours = Math.floor(ms / 3_600_000);
  const minutes = Math.floor(ms / 60_000) % 60;
  return `${hours > 0 ? `${hours}h` : ""}${ms >= 60_000 ? `${minutes}m` : ""}${(ms % 60_000) / 1000}s`;
}

/** Builds an object from the entries that have a value. Returns undefined if there are none. */
function recordOfPresentValues(entries: readonly (readonly [string, string | false | undefined])[]) {
  const present = entries.filter(([, value]) => value);
  return present.length === 0 ? undefined : Object.fromEntries(present);
}

function formatReservedResources({ cpuMillis, memoryBytes, storageBytes }: ReservedResources) {
  return recordOfPresentValues([
    ["cpu", cpuMillis > 0 && `${cpuMillis}m`],
    ["memory", memoryBytes > 0 && bytesText(memoryBytes)],
    ["ephemeral-storage", storageBytes > 0 && bytesText(storageBytes)],
  ]);
}

/** Builds the `/configz` response. `runtime` is undefined while Docker is unreachable. */
export function configz(sources: ConfigzSources, runtime: RuntimeVersion | undefined) {
  const { settings, clusterDns } = sources;
  const { thresholds, images, pressureTransitionMs, maxGraceSeconds } = settings.eviction;
  const bySignal = (textOf: (threshold: Threshold) => string | false | undefined) =>
    recordOfPresentValues(thresholds.map((threshold) => [threshold.signal, textOf(threshold)]));
  const kubeletconfig = {
    enableServer: true,
    port: sources.kubeletPort,
    authentication: { webhook: { enabled: true }, anonymous: { enabled: false } },
    authorization: { mode: "Webhook" },
    staticPodPath: settings.podManifestPath,
    clusterDomain: sources.clusterDomain,
    clusterDNS: clusterDns === undefined ? undefined : [clusterDns],
    podCIDR: sources.podCidr,
    maxPods: settings.maxPods,
    systemReserved: settings.reservedBreakdown && formatReservedResources(settings.reservedBreakdown.system),
    kubeReserved: settings.reservedBreakdown && formatReservedResources(settings.reservedBreakdown.kube),
    registerNode: true,
    registerWithTaints: settings.taints.length === 0 ? undefined : settings.taints,
    nodeStatusUpdateFrequency: "10s",
    nodeStatusReportFrequency: "5m0s",
    nodeLeaseDurationSeconds: 40,
    nodeStatusMaxImages: 50,
    cgroupDriver: runtime?.cgroupDriver,
    cpuManagerPolicy: "none",
    memoryManagerPolicy: "None",
    topologyManagerPolicy: "none",
    topologyManagerScope: "container",
    cpuCFSQuota: true,
    cpuCFSQuotaPeriod: "100ms",
    podPidsLimit: -1,
    failSwapOn: false,
    serializeImagePulls: false,
    containerLogMaxSize: "10Mi",
    containerLogMaxFiles: 5,
    imageMinimumGCAge: durationText(images.minAgeMs),
    imageMaximumGCAge: durationText(images.maxAgeMs),
    imageGCHighThresholdPercent: images.highPercent,
    imageGCLowThresholdPercent: images.lowPercent,
    evictionHard: bySignal(({ graceMs, minAvailable }) => graceMs === 0 && amountText(minAvailable)),
    evictionSoft: bySignal(({ graceMs, minAvailable }) => graceMs > 0 && amountText(minAvailable)),
    evictionSoftGracePeriod: bySignal(({ graceMs }) => graceMs > 0 && durationText(graceMs)),
    evictionMinimumReclaim: bySignal(({ minimumReclaim }) => minimumReclaim && amountText(minimumReclaim)),
    evictionPressureTransitionPeriod: durationText(pressureTransitionMs),
    evictionMaxPodGracePeriod: maxGraceSeconds || undefined,
    allowedUnsafeSysctls: settings.allowedUnsafeSysctls.length === 0 ? undefined : settings.allowedUnsafeSysctls,
    seccompDefault: settings.seccompDefault,
    shutdownGracePeriod: durationText(settings.shutdown.graceSeconds * 1000),
    shutdownGracePeriodCriticalPods: durationText(settings.shutdown.criticalSeconds * 1000),
  };
  return { kubeletconfig };
}
