/** Accumulates a pod's volumes and a container's mounts while a Compose service is converted. */

import type { VolumeSpec } from "../project/service_spec.ts";
import { slowDigest } from "../service/environment.ts";
import type { FileVolume } from "../service/files_as_objects.ts";
import type { Backing, DataIdentity, Mount } from "../service/mounts.ts";
import { cleanPath } from "./identity.ts";

export type Fields = Readonly<Record<string, unknown>>;

/** The volumes of one pod, which all of its containers add to. */
export class PodVolumes {
  readonly volumes: Fields[] = [];
  /** Digests of the mounted files. They go into a pod annotation, so that a changed file restarts the pod. */
  readonly digests: string[] = [];
  /** The node whose files the pod mounts. The pod must run there. */
  node: string | undefined;
  /** True if only one pod at a time may use the volumes. */
  needsExclusiveAccess = false;
}

/** The mounts of one container. */
export class MountCollector {
  readonly pod: PodVolumes;
  readonly mounts: Fields[] = [];
  /** One record per mount, which says what data is mounted and how the cluster stores it. */
  readonly mountRecords: Mount[] = [];
  /**
   * The mount paths of the volumes that start with the image's content. As in Docker, the node copies the files that
   * the image has at the mount path into the volume.
   */
  readonly pathsToFillFromImage: string[] = [];
  /** The tmpfs options, by mount path. */
  readonly tmpfs: Record<string, string[]> = {};
  /** The device permissions, such as "rwm", by path in the container. */
  readonly devices: Record<string, string> = {};
  /**
   * True if the service may run on a node other than the one on which the user ran the deploy. In that case, a bind
   * mount of a single file must not pin the pod to the user's node.
   */
  mayRunOnOtherNodes = false;
  /** True if the Compose file sets the placement, with `deploy.placement` or global mode. */
  hasPlacement = false;

  constructor(pod: PodVolumes) {
    this.pod = pod;
  }

  /** Returns the name for the pod's next volume. */
  nextVolumeName = () => `v${this.pod.volumes.length}`;

  add(source: Fields, mountFields: Fields): void {
    const existingVolume = this.pod.volumes.find(
      (one) => !source.emptyDir && JSON.stringify({ ...one, name: "" }) === JSON.stringify({ name: "", ...source }),
    );
    const name = existingVolume === undefined ? this.nextVolumeName() : String(existingVolume.name);
    if (existingVolume === undefined) this.pod.volumes.push({ name, ...source });
    this.mounts.push({ name, ...mountFields });
  }

  /**
   * Adds an entry to `mountRecords`. `identity` says which data is mounted, and `backing` says how the cluster stores
   * it. Set `omitsFiles` if the local files were too large to copy.
   */
  recordMount(
    { target, read_only: readOnly, volume }: VolumeSpec,
    identity: DataIdentity,
    backing: Backing,
    { omitsFiles = false, digest }: Pick<Mount, "omitsFiles" | "digest"> = {},
  ): void {
    this.mountRecords.push({
      path: cleanPath(target),
      ...(volume?.subpath === undefined || identity.type !== "volume" ? {} : { subPath: volume.subpath }),
      isWritable: readOnly !== true && backing.type !== "copy" && backing.type !== "none",
      identity,
      backing,
      ...(omitsFiles ? { omitsFiles } : {}),
      ...(digest === undefined ? {} : { digest }),
    });
  }

  /** Mounts files that were copied into a Secret. */
  async mountCopiedFiles({ volume, subPath, digest }: FileVolume, mountPath: string): Promise<void> {
    this.pod.volumes.push(volume);
    this.mounts.push({ name: volume.name, mountPath, ...(subPath === undefined ? {} : { subPath }), readOnly: true });
    // Use a slow hash, so that the contents cannot be guessed from the pod annotation.
    this.pod.digests.push(await slowDigest(digest, mountPath));
  }
}
