/**
 * The volume plugin interface, for storage that the kubelet does not own: the sources of PersistentVolumes (`local`,
 * `hostPath`, `nfs`, `csi`) and inline sources (`nfs`, `csi`). Each source has one plugin, and pod_storage.ts selects
 * it.
 */
import type { PersistentVolume } from "../../kinds/core/persistent_volume.ts";
import type { PersistentVolumeClaim } from "../../kinds/core/persistent_volume_claim.ts";
import type { Volume } from "../../kinds/core/pod/volume.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import type { FileSystemStats } from "../metrics/disk_stats.ts";

/** One pod's request for one volume. */
export interface VolumeRequest {
  readonly pod: Observed<Pod>;
  /**
   * The pod's directory, such as "/var/lib/wherry/kubelet/pods/UID". Its mounts are below
   * `volumes/kubernetes.io~SOURCE/`.
   */
  readonly podDirectory: string;
  /**
   * The name used in events. This is the PersistentVolume's name or, for an inline volume, its name in the pod spec.
   */
  readonly name: string;
  /** The volume in the pod's spec. */
  readonly volume: DeepReadonly<Volume>;
  /** The PersistentVolume and its claim. Absent for an inline volume. */
  readonly persistent?: {
    readonly volume: Observed<PersistentVolume>;
    readonly claim: Observed<PersistentVolumeClaim>;
  };
  /**
   * True if the pod or the volume requires read-only access. Containers then always get a read-only mount, and a plugin
   * may additionally enforce read-only access itself.
   */
  readonly readOnly: boolean;
  /** Aborted when the pod begins to terminate, so that a plugin can stop waiting. */
  readonly signal: AbortSignal;
}

export interface StoragePlugin {
  /** The volume source field that this plugin serves, such as "nfs". */
  readonly source: string;
  /** Limits the plugin to one CSI driver. Used only if `source` is "csi". */
  readonly driver?: string;
  /**
   * Sets up the volume for the pod, and returns its host path: a directory, or a device for a Block volume. It must be
   * idempotent, because it is called again after a restart of Wherry or of the pod's sandbox. If it throws VolumeError,
   * the message becomes a pod event and the call is retried.
   */
  setUp(request: VolumeRequest): Promise<string>;
  /**
   * Called about once a minute for a running pod, for work such as finishing an expansion. If it throws VolumeError,
   * the message becomes a pod event and the pod keeps running.
   */
  refresh?(request: VolumeRequest): Promise<void>;
  /**
   * Returns the usage of the volume at a path that `setUp` returned, or undefined to use the file system's statistics.
   * Never throws.
   */
  stats?(path: string): Promise<FileSystemStats | undefined>;
  /**
   * Undoes `setUp` after the pod's containers have exited, and before the pod's directory is removed. The plugin must
   * find everything it needs in that directory, because the API objects may be gone and Wherry may have restarted. This
   * method must be idempotent. If it throws, the directory stays and the call is retried.
   */
  tearDown?(pod: { readonly uid: string; readonly podDirectory: string }): Promise<void>;
}
