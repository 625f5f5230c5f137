import type { DeclaredTaint } from "../wherry_api/node/declared_taints.ts";
import { defaultEvictionSettings, type EvictionSettings } from "./eviction/settings.ts";
import type { ShutdownSettings } from "./graceful_shutdown.ts";

/**
 * The resources that are reserved for the system and unavailable to pods: the sum of `--system-reserved` and
 * `--kube-reserved`.
 */
export interface ReservedResources {
  readonly cpuMillis: number;
  readonly memoryBytes: number;
  readonly storageBytes: number;
}

/** The kubelet settings of one node. They come from the `wherry up` flags that mirror Kubernetes kubelet flags. */
export interface NodeSettings {
  /** Sysctls that pods may set in addition to the safe ones. A trailing "*" matches a prefix, as in "net.core.*". */
  readonly allowedUnsafeSysctls: readonly string[];
  /** If true, containers without a seccomp profile get Docker's default profile. Otherwise they are unconfined. */
  readonly seccompDefault: boolean;
  /** The directory of static pod manifests. */
  readonly podManifestPath?: string | undefined;
  /** How long a host shutdown waits for the pods to terminate. */
  readonly shutdown: ShutdownSettings;
  /** The eviction thresholds and image garbage collection settings. */
  readonly eviction: EvictionSettings;
  readonly reserved: ReservedResources;
  /** `reserved`, split into `--system-reserved` and `--kube-reserved`. Reported by `/configz`. */
  readonly reservedBreakdown?: { readonly system: ReservedResources; readonly kube: ReservedResources };
  readonly maxPods: number;
  /** From `--node-external-ip`: at most one address of each family, with IPv4 first. */
  readonly externalIps?: readonly string[];
  /** From `--node-label`. */
  readonly labels: Readonly<Record<string, string>>;
  /** From `--node-taint`. */
  readonly taints: readonly DeclaredTaint[];
}

export const defaultNodeSettings: NodeSettings = {
  allowedUnsafeSysctls: [],
  seccompDefault: false,
  shutdown: { graceSeconds: 0, criticalSeconds: 0 },
  eviction: defaultEvictionSettings,
  reserved: { cpuMillis: 0, memoryBytes: 0, storageBytes: 0 },
  maxPods: 110,
  labels: {},
  taints: [],
};
