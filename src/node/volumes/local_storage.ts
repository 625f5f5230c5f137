/** The storage plugin for `local` PersistentVolumes, including those of the local-path provisioner. */

import { describeError } from "../../env/log.ts";
import { localPathLocation } from "../../wherry_api/storage/local_path.ts";
import { KeyedMutex } from "../csi/keyed_mutex.ts";
import type { PodFiles } from "../host.ts";
import { fsGroupOf } from "./pod_volumes.ts";
import type { StoragePlugin, VolumeRequest } from "./storage_plugin.ts";
import { ClaimError, VolumeError } from "./volume_error.ts";

/**
 * The directory of in-use markers. A marker is an empty subdirectory, named after a volume that the pod's containers
 * may be using.
 */
export const markersDir = (podDirectory: string) => `${podDirectory}/local-volumes`;
/**
 * The directory in which local volumes are bind-mounted. Backup agents look for the volumes here. Versions before 0.2.0
 * also used this directory for the in-use markers.
 */
const mountsDir = (podDirectory: string) => `${podDirectory}/volumes/kubernetes.io~local-volume`;
/** The directory of symlinks to block devices. */
const devicesDir = (podDirectory: string) => `${podDirectory}/volumeDevices/kubernetes.io~local-volume`;

const pathOf = ({ persistent }: VolumeRequest) => persistent?.volume.spec.local?.path ?? "";
const mountOptionsOf = ({ persistent }: VolumeRequest) => persistent?.volume.spec.mountOptions ?? [];
const isRawBlock = ({ persistent }: VolumeRequest) => persistent?.volume.spec.volumeMode === "Block";

/**
 * Creates the plugin for `local` volumes. A missing path is never created, because it may belong to a disk that is not
 * mounted yet.
 */
export function localStorage(files: PodFiles): StoragePlugin {
  /** Serialises operations per pod directory, so that a pending mount finishes before the directory is cleaned up. */
  const podLocks = new KeyedMutex();
  /** Keeps two pods from formatting the same device. */
  const deviceLocks = new KeyedMutex();

  async function fileKindOrThrow(request: VolumeRequest) {
    const kind = await files.kindOf(pathOf(request));
    if (kind !== undefined) return kind;
    const step = "MountVolume.NewMounter initialization failed";
    throw new VolumeError(request.name, `path "${pathOf(request)}" does not exist`, undefined, step);
  }

  async function applyFsGroup(request: VolumeRequest, path: string, ignoredPodUid?: string): Promise<void> {
    const { pod, name, persistent, podDirectory, readOnly } = request;
    const group = fsGroupOf(pod);
    if (group === undefined || readOnly) return;
    // Do not change the group of a volume that another pod is using.
    const podsDir = podDirectory.slice(0, podDirectory.lastIndexOf("/"));
    if (await isLocalVolumeInUse(files, podsDir, name, ignoredPodUid)) return;
    // Default to OnRootMismatch for local-path volumes, so that their permissions are changed only once. Some databases
    // fail to start if their files are made group-writable again.
    const isLocalPathVolume = persistent !== undefined && localPathLocation(persistent.volume) !== undefined;
    const { fsGroupChangePolicy = isLocalPathVolume ? "OnRootMismatch" : "Always" } = pod.spec.securityContext ?? {};
    await files.applyFsGroup(path, group, fsGroupChangePolicy === "OnRootMismatch");
  }

  /**
   * Marks the volume as in use and bind-mounts it in the pod's directory. If the mount fails, returns the error instead
   * of throwing it.
   */
  function markAndMount(request: VolumeRequest, kind: string): Promise<VolumeError | undefined> {
    const { name, podDirectory, signal } = request;
    return podLocks.run(podDirectory, async () => {
      signal.throwIfAborted();
      await files.makeDirectory(`${markersDir(podDirectory)}/${name}`, 0o700);
      if (kind === "blockDevice") await files.link(`${devicesDir(podDirectory)}/${name}`, pathOf(request));
      if (kind !== "directory") return undefined;
      try {
        await files.bindMount(pathOf(request), `${mountsDir(podDirectory)}/${name}`, mountOptionsOf(request));
        return undefined;
      } catch (error) {
        const problem = `cannot mount it in the pod's directory, where backup agents read it: ${describeError(error)}`;
        return new VolumeError(name, problem, error);
      }
    });
  }

  /** Mounts the file system of a device in the pod's directory, and returns the mount point. */
  async function mountDevice(request: VolumeRequest): Promise<string> {
    const { pod, name, podDirectory, persistent, readOnly, signal } = request;
    const target = `${mountsDir(podDirectory)}/${name}`;
    const fsType = persistent?.volume.spec.local?.fsType;
    const mount = async () => {
      signal.throwIfAborted();
      await files.mountDevice(pathOf(request), target, {
        fsType,
        options: mountOptionsOf(request),
        mayFormat: !readOnly,
      });
      await applyFsGroup(request, target, pod.metadata.uid);
      await files.makeDirectory(`${markersDir(podDirectory)}/${name}`, 0o700);
    };
    await podLocks.run(podDirectory, async () => {
      const isSetUp = (await files.list(markersDir(podDirectory))).includes(name) && (await files.isMounted(target));
      if (!isSetUp) await deviceLocks.run(pathOf(request), mount);
    });
    return target;
  }

  return {
    source: "local",
    async setUp(request) {
      const kind = await fileKindOrThrow(request);
      if (kind === "blockDevice" && !isRawBlock(request)) return mountDevice(request);
      if (kind !== "blockDevice" && isRawBlock(request)) {
        const problem = `PV ${request.name} has volumeMode Block, but "${pathOf(request)}" is not a block device`;
        throw new ClaimError(request.volume.name, problem);
      }
      if (kind === "directory") await applyFsGroup(request, pathOf(request));
      const failure = await markAndMount(request, kind);
      // Without mountOptions, containers mount the volume's path directly. The pod can therefore start even if the bind
      // mount failed, and `refresh` reports the failure later.
      if (kind !== "directory" || mountOptionsOf(request).length === 0) return pathOf(request);
      // With mountOptions, containers must use the bind mount, because the options apply only to that mount.
      if (failure !== undefined) throw failure;
      return `${mountsDir(request.podDirectory)}/${request.name}`;
    },
    /**
     * Creates the bind mount if it is missing. That happens if an earlier attempt failed, or if a version before 0.2.0
     * started the pod.
     */
    async refresh(request) {
      const { name, podDirectory } = request;
      if (await files.isMounted(`${mountsDir(podDirectory)}/${name}`)) return;
      if ((await files.list(devicesDir(podDirectory))).includes(name)) return;
      const failure = await markAndMount(request, await fileKindOrThrow(request));
      if (failure !== undefined) throw failure;
    },
    tearDown({ podDirectory }) {
      return podLocks.run(podDirectory, async () => {
        for (const name of await files.list(devicesDir(podDirectory)))
          await files.removeTree(`${devicesDir(podDirectory)}/${name}`);
        // Remove the markers last, because the provisioner may delete a volume as soon as its marker is gone.
        for (const directory of [mountsDir(podDirectory), markersDir(podDirectory)])
          for (const name of await files.list(directory)) await files.unmount(`${directory}/${name}`);
      });
    },
  };
}

/** Whether containers on this node may still be using the volume, even if their pod is gone from the API. */
export async function isLocalVolumeInUse(
  files: PodFiles,
  podsDir: string,
  volumeName: string,
  ignoredPodUid?: string,
): Promise<boolean> {
  for (const uid of (await files.list(podsDir)).filter((each) => each !== ignoredPodUid))
    for (const directoryOf of [markersDir, mountsDir])
      if ((await files.list(directoryOf(`${podsDir}/${uid}`))).includes(volumeName)) return true;
  return false;
}
