/**
 * The volume plugin for CSI. A volume is attached to the node if necessary, staged once for the node, and published for
 * each pod. Teardown runs in reverse order. Operations on one volume are serialised. Error messages match the
 * Kubernetes kubelet's.
 */

import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { isNotFound } from "../../kinds/meta/status_error.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import { type CSIDriver, csiDriverKind } from "../../kinds/storage/csi_driver.ts";
import { attachedVolumeName, attachmentName } from "../../kinds/storage/csi_names.ts";
import { grpcCodes } from "../../protocols/grpc/grpc.ts";
import type { PodFiles } from "../host.ts";
import type { KubeletRoot } from "../kubelet_root.ts";
import type { FileSystemStats } from "../metrics/disk_stats.ts";
import { fsGroupOf } from "../volumes/pod_volumes.ts";
import type { StoragePlugin, VolumeRequest } from "../volumes/storage_plugin.ts";
import { VolumeError } from "../volumes/volume_error.ts";
import type { Attachments } from "./attachments.ts";
import type { CsiDriver } from "./csi_driver.ts";
import type { CsiDrivers } from "./csi_drivers.ts";
import { csiAccessModes, type StringMap, toEntries } from "./csi_messages.ts";
import {
  type CsiVolume,
  csiVolumeOf,
  driverAccessMode,
  kubeletAppliesFsGroup,
  stagingPath,
  targetPath,
} from "./csi_volume.ts";
import { KeyedMutex } from "./keyed_mutex.ts";
import { DriverError } from "./plugin_call.ts";
import { podContext, readSecret } from "./pod_context.ts";
import type { VolumeData, VolumeDataFiles } from "./volume_data.ts";
import { dueExpansion, type ExpansionOptions, finishExpansion } from "./volume_expansion.ts";

export interface CsiStorageOptions extends ExpansionOptions {
  readonly files: PodFiles;
  readonly directory: KubeletRoot;
  readonly drivers: Pick<CsiDrivers, "find">;
  readonly attachments: Pick<Attachments, "wait" | "release">;
  readonly notes: VolumeDataFiles;
}

type DriverSpec = DeepReadonly<CSIDriver["spec"]> | undefined;

/** The inputs for mounting one volume in one pod. */
interface Work {
  readonly wanted: VolumeRequest;
  readonly volume: CsiVolume;
  /** The spec of the CSIDriver object, or undefined if there is none. */
  readonly about: DriverSpec;
  /** The driver's response to ControllerPublishVolume. */
  readonly publishContext: StringMap;
}

interface PodLocation {
  readonly uid: string;
  readonly root: string;
}

const directoryMode = 0o750;

export class CsiStorage implements StoragePlugin {
  readonly source = "csi";
  readonly #options: CsiStorageOptions;
  readonly #locks = new KeyedMutex();
  /** The volumes that were set up since the kubelet started, by target path. */
  readonly #volumes = new Map<string, CsiVolume>();

  constructor(options: CsiStorageOptions) {
    this.#options = options;
  }

  setUp(wanted: VolumeRequest): Promise<string> {
    const volume = csiVolumeOf(wanted);
    return this.#locks.take(attachedVolumeName(volume.driver, volume.handle), () => this.#setUp(wanted, volume));
  }

  async tearDown(pod: PodLocation): Promise<void> {
    for (const note of await this.#options.notes.list(pod.root))
      await this.#locks.take(attachedVolumeName(note.driverName, note.volumeHandle), () => this.#release(pod, note));
  }

  async #setUp(wanted: VolumeRequest, volume: CsiVolume): Promise<string> {
    const { files, directory, nodeName, notes } = this.#options;
    const { root, pod } = wanted;
    const target = targetPath(directory, volume, { uid: pod.metadata.uid, root });
    this.#volumes.set(target, volume);
    // The volume is already mounted if a container restarts. That must work while the driver is down.
    if (await files.isMounted(target)) return target;
    const about = await this.#about(volume.driver);
    let note: VolumeData = {
      driverName: volume.driver,
      volumeHandle: volume.handle,
      specVolID: volume.name,
      volumeLifecycleMode: volume.isInline ? "Ephemeral" : "Persistent",
      nodeName,
      ...(volume.isInline ? {} : { attachmentID: attachmentName(volume.driver, volume.handle, nodeName) }),
      isAttachable: isAttachable(volume, about),
    };
    await notes.write(root, note);
    const publishContext = await this.#attached(wanted, volume, about);
    const work = { wanted, volume, about, publishContext };

    const driver = this.#driverFor(volume);
    const staging = await as("MountVolume.MountDevice failed", volume, async () => {
      if (volume.isInline || !(await driver.can("stageUnstageVolume"))) return "";
      const path = stagingPath(directory, volume);
      note = { ...note, stagingPath: path };
      await notes.write(root, note);
      if (!(await files.isMounted(path))) await this.#stage(driver, work, path);
      return path;
    });
    await as("MountVolume.SetUp failed", volume, async () => {
      await notes.write(root, { ...note, targetPath: target });
      await this.#publish(driver, work, staging, target);
      await this.#own(driver, work, target);
    });
    await this.#grow(driver, work, staging, target);
    return target;
  }

  /**
   * Finishes a pending expansion, and republishes the volume if the driver requires it, for example to get new tokens.
   */
  refresh(wanted: VolumeRequest): Promise<void> {
    const volume = csiVolumeOf(wanted);
    return this.#locks.take(attachedVolumeName(volume.driver, volume.handle), async () => {
      const about = await this.#about(volume.driver);
      if (about?.requiresRepublish !== true && dueExpansion(wanted) === undefined) return;
      const { directory, files } = this.#options;
      const target = targetPath(directory, volume, { uid: wanted.pod.metadata.uid, root: wanted.root });
      const driver = this.#driverFor(volume);
      const staging =
        !volume.isInline && (await driver.can("stageUnstageVolume")) ? stagingPath(directory, volume) : "";
      const work = { wanted, volume, about, publishContext: await this.#attached(wanted, volume, about) };
      if (about?.requiresRepublish && (await files.isMounted(target)))
        await as("MountVolume.SetUp failed", volume, () => this.#publish(driver, work, staging, target));
      await this.#grow(driver, work, staging, target);
    });
  }

  async stats(path: string): Promise<FileSystemStats | undefined> {
    const volume = this.#volumes.get(path);
    const driver = volume && this.#options.drivers.find(volume.driver);
    if (volume === undefined || driver === undefined) return undefined;
    const { directory } = this.#options;
    try {
      if (!(await driver.can("getVolumeStats"))) return undefined;
      const isStaged = !volume.isInline && (await driver.can("stageUnstageVolume"));
      const staging = isStaged ? directory.inContainers(stagingPath(directory, volume)) : "";
      return await driver.stats(volume.handle, directory.inContainers(path), staging);
    } catch {
      return undefined;
    }
  }

  async #grow(driver: CsiDriver, { wanted, volume }: Work, staging: string, target: string): Promise<void> {
    const { client, directory } = this.#options;
    const requiredBytes = dueExpansion(wanted);
    if (requiredBytes === undefined || !(await driver.can("expandVolume"))) return;
    await finishExpansion(this.#options, wanted, async () =>
      driver.expand({
        volumeId: volume.handle,
        volumePath: directory.inContainers(target),
        stagingTargetPath: staging === "" ? "" : directory.inContainers(staging),
        capacityRange: { requiredBytes },
        volumeCapability: await capability(driver, volume, wanted.pod),
        secrets: toEntries(await readSecret(client, volume.expandSecret)),
      }),
    );
  }

  /** Waits until the volume is attached, and resolves to its publish context. */
  async #attached(wanted: VolumeRequest, volume: CsiVolume, about: DriverSpec): Promise<StringMap> {
    if (!isAttachable(volume, about)) return {};
    return this.#options.attachments.wait(volume, wanted.volume.name, wanted.signal);
  }

  /** Throws the Kubernetes kubelet's error message if the driver is not registered. */
  #driverFor({ driver, name, isInline }: CsiVolume): CsiDriver {
    const found = this.#options.drivers.find(driver);
    if (found !== undefined) return found;
    const problem = `driver name ${driver} not found in the list of registered CSI drivers`;
    if (isInline)
      throw new VolumeError(name, `kubernetes.io/csi: mounter.SetUpAt failed to get CSI client: ${problem}`);
    const text = `kubernetes.io/csi: attacher.MountDevice failed to create newCsiDriverClient: ${problem}`;
    throw new VolumeError(name, text, undefined, "MountVolume.MountDevice failed");
  }

  async #about(driver: string): Promise<DriverSpec> {
    try {
      return (await this.#options.client.get(csiDriverKind, { name: driver })).spec;
    } catch (error) {
      if (isNotFound(error)) return undefined;
      throw error;
    }
  }

  async #stage(driver: CsiDriver, { wanted, volume, publishContext }: Work, path: string): Promise<void> {
    const { client, files, directory } = this.#options;
    await files.makeDirectory(path, directoryMode);
    await driver.stage({
      volumeId: volume.handle,
      publishContext: toEntries(publishContext),
      stagingTargetPath: directory.inContainers(path),
      volumeCapability: await capability(driver, volume, wanted.pod),
      secrets: toEntries(await readSecret(client, volume.stageSecret)),
      volumeContext: toEntries(volume.attributes),
    });
  }

  async #publish(driver: CsiDriver, work: Work, staging: string, target: string): Promise<void> {
    const { client, files, directory } = this.#options;
    const { wanted, volume, about, publishContext } = work;
    // The driver creates the target itself: a directory, or a file for a block device.
    await files.makeDirectory(target.slice(0, target.lastIndexOf("/")), directoryMode);
    const { context, secrets } = await podContext(client, wanted.pod, volume, about);
    await driver.publish({
      volumeId: volume.handle,
      publishContext: toEntries(publishContext),
      stagingTargetPath: staging === "" ? "" : directory.inContainers(staging),
      targetPath: directory.inContainers(target),
      volumeCapability: await capability(driver, volume, wanted.pod),
      readonly: wanted.readOnly,
      secrets: toEntries({ ...(await readSecret(client, volume.publishSecret)), ...secrets }),
      volumeContext: toEntries({ ...volume.attributes, ...context }),
    });
  }

  /** Applies the pod's fsGroup to the volume's files, unless the driver does so or its policy forbids it. */
  async #own(driver: CsiDriver, { wanted, volume, about }: Work, target: string): Promise<void> {
    const group = fsGroupOf(wanted.pod);
    if (
      group === undefined ||
      wanted.readOnly ||
      volume.isBlock ||
      !kubeletAppliesFsGroup(volume, about?.fsGroupPolicy)
    )
      return;
    if (await driver.can("volumeMountGroup")) return;
    const isLazy = wanted.pod.spec.securityContext?.fsGroupChangePolicy === "OnRootMismatch";
    await this.#options.files.applyFsGroup(target, group, isLazy);
  }

  async #release(pod: PodLocation, note: VolumeData): Promise<void> {
    const { files, directory, attachments, notes } = this.#options;
    const { driverName, volumeHandle: handle, stagingPath: staging, targetPath: target } = note;
    const others = await this.#others(pod, note);
    const isLast = staging !== undefined && !others.some((other) => other.stagingPath === staging);
    const mounted = await Promise.all(
      [target, isLast ? staging : undefined].map((path) => path && files.isMounted(path)),
    );
    const driver = this.#options.drivers.find(driverName);
    // A missing driver blocks the pod only while something is mounted. After a reboot, nothing is.
    if (driver === undefined && mounted.includes(true))
      throw new Error(
        `UnmountVolume.TearDown failed for volume "${note.specVolID}": driver name ${driverName} not found in the list of registered CSI drivers`,
      );
    if (target !== undefined) {
      this.#volumes.delete(target);
      await unlessGone(driver?.unpublish(handle, directory.inContainers(target)));
      await files.unmount(target);
      if (target.startsWith(directory.plugins)) await this.#removeEmpty(target);
    }
    if (isLast) {
      await unlessGone(driver?.unstage(handle, directory.inContainers(staging)));
      await files.unmount(staging);
      await this.#removeEmpty(staging);
    }
    if (note.isAttachable && !others.some(({ isAttachable }) => isAttachable))
      await attachments.release({ driver: driverName, handle });
    await notes.remove(pod.root, note);
  }

  /** Removes the parent directory of `path`, unless other pods still have entries in it. */
  async #removeEmpty(path: string): Promise<void> {
    await this.#options.files.unmount(path.slice(0, path.lastIndexOf("/"))).catch(() => undefined);
  }

  /** The data files of other pods on this node that use the same volume. */
  async #others(pod: PodLocation, { driverName, volumeHandle }: VolumeData): Promise<VolumeData[]> {
    const all = await this.#options.notes.listAll(this.#options.directory.pods);
    return all.flatMap(({ root, note }) =>
      root !== pod.root && note.driverName === driverName && note.volumeHandle === volumeHandle ? [note] : [],
    );
  }
}

function isAttachable({ isInline }: CsiVolume, about: DriverSpec): boolean {
  return !isInline && about?.attachRequired !== false;
}

async function as<T>(step: string, { name }: CsiVolume, work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (error) {
    throw new VolumeError(name, error instanceof Error ? error.message : String(error), error, step);
  }
}

/** Treats NotFound from the driver as success. The kubelet then unmounts whatever is still mounted. */
async function unlessGone(call: Promise<void> | undefined): Promise<void> {
  try {
    await call;
  } catch (error) {
    if (!(error instanceof DriverError) || error.code !== grpcCodes.notFound) throw error;
  }
}

async function capability(driver: CsiDriver, volume: CsiVolume, pod: Observed<Pod>) {
  const mode = driverAccessMode(volume.accessMode, await driver.can("singleNodeMultiWriter"));
  const accessMode = { mode: csiAccessModes[mode] };
  if (volume.isBlock) return { block: {}, accessMode };
  const group = fsGroupOf(pod);
  const isTheirs = group !== undefined && (await driver.can("volumeMountGroup"));
  const volumeMountGroup = isTheirs ? String(group) : "";
  return { mount: { fsType: volume.fsType, mountFlags: volume.mountOptions, volumeMountGroup }, accessMode };
}
