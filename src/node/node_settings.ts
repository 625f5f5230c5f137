import type { DeclaredTaint } from "../kinds/core/declared_taints.ts";
import { defaultEvictionSettings, type EvictionSettings } from "./eviction/settings.ts";
import type { ShutdownSettings } from "./graceful_shutdown.ts";

/** What is withheld from pods: the sum of `--system-reserved` and `--kube-reserved`. */
export interface Reserved {
  readonly cpuMillis: number;
  readonly memoryBytes: number;
  readonly storageBytes: number;
}

/** Pod settings of one node, from the flags of `wherry up` that the Kubernetes kubelet also has. */
export interface NodeSettings {
  /** Pods may set these beside the safe ones; "net.core.*" stands for all that begin so. */
  readonly allowedUnsafeSysctls: readonly string[];
  /** Containers that name no seccomp profile get the engine's own; else they are unconfined. */
  readonly seccompDefault: boolean;
  /** A folder of files with pods that this node runs by itself. */
  readonly podManifestPath?: string | undefined;
  /** How long the machine waits for its pods when it is shut down. */
  readonly shutdown: ShutdownSettings;
  /** When the node is short of something, and what goes then. */
  readonly eviction: EvictionSettings;
  readonly reserved: Reserved;
  /** The two parts of `reserved`, for `/configz`. */
  readonly reservedBy?: { readonly system: Reserved; readonly kube: Reserved };
  readonly maxPods: number;
  /** From `--node-label` and `--node-taint`. */
  readonly labels: Readonly<Record<string, string>>;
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
