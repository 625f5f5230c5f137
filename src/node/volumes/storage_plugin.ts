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

/** One volume that one pod wants. */
export interface VolumeRequest {
  readonly pod: Observed<Pod>;
  /** The pod's folder on this node: "/var/lib/wherry/kubelet/pods/UID". What is mounted for it lies below `volumes/kubernetes.io~SOURCE/`. */
  readonly root: string;
  /** As people know it from events: the PersistentVolume's name, or the volume's name in a pod that names the storage itself. */
  readonly name: string;
  /** The volume in the pod's spec. */
  readonly volume: DeepReadonly<Volume>;
  /** Absent where the pod names the storage itself. */
  readonly persistent?: {
    readonly volume: Observed<PersistentVolume>;
    readonly claim: Observed<PersistentVolumeClaim>;
  };
  /** The pod or the volume wants no writing. Containers mount it so in any case; a plugin may do more. */
  readonly readOnly: boolean;
  /** Aborted when the pod is to end: then nothing is worth waiting for. */
  readonly signal: AbortSignal;
}

export interface StoragePlugin {
  /** The field that names the storage: "nfs". */
  readonly source: string;
  /** For the source "csi": the only driver that this plugin serves. */
  readonly driver?: string;
  /**
   * Makes the storage ready for the pod and resolves to its path on this node: a folder, or a device for a volume of mode Block. Called before
   * containers are made, and again after a restart of Wherry or of the pod's sandbox: what is there already is no error.
   * Rejects with VolumeError, whose text reaches the pod's events; then it is called again after a pause.
   */
  setUp(wanted: VolumeRequest): Promise<string>;
  /**
   * For a pod that runs: called about once a minute, to do what has become due (a volume that has grown). Rejects with VolumeError, whose text reaches the
   * pod's events; nothing is taken from the pod then.
   */
  refresh?(wanted: VolumeRequest): Promise<void>;
  /** What the storage says of the room in it, by a path that `setUp` gave; undefined: the file system there knows as much. Never rejects. */
  stats?(path: string): Promise<FileSystemStats | undefined>;
  /**
   * Takes back what `setUp` did for the pod, once all of its containers have ended and before its folder is removed. Neither pod nor volume need be in
   * the API by then, and Wherry may have been restarted: all that is needed lies in the pod's folder. No error when nothing is there.
   * Rejects while something cannot be taken back; then it is called again after a pause, and nothing is removed.
   */
  tearDown?(pod: { readonly uid: string; readonly root: string }): Promise<void>;
}
