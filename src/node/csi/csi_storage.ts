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
import { podVolumeContext, readSecret } from "./pod_context.ts";
import type { VolumeData, VolumeDataFiles } from "./volume_data.ts";
import { type ExpansionOptions, finishExpansion, pendingExpansionBytes } from "./volume_expansion.ts";

export interface CsiStorageOptions extends ExpansionOptions {
  readonly files: PodFiles;
  readonly kubeletRoot: KubeletRoot;
  readonly drivers: Pick<CsiDrivers, "find">;
  readonly attachments: Pick<Attachments, "waitUntilAttached" | "release">;
  readonly dataFiles: VolumeDataFiles;
}

type DriverSpec = DeepReadonly<CSIDriver["spec"]> | undefined;

/** The inputs for mounting one volume in one pod. */
interface MountContext {
  readonly request: VolumeRequest;
  readonly volume: CsiVolume;
  /** The spec of the CSIDriver object, or undefined if there is none. */
  readonly driverSpec: DriverSpec;
  /** The driver's response to ControllerPublishVolume. */
  readonly publishContext: StringMap;
}

interface PodLocation {
  readonly uid: string;
  readonly podDirectory: string;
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

  setUp(request: VolumeRequest): Promise<string> {
    const volume = csiVolumeOf(request);
    return this.#locks.run(attachedVolumeName(volume.driver, volume.handle), () => this.#setUp(request, volume));
  }

  async tearDown(pod: PodLocation): Promise<void> {
    for (const data of await this.#options.dataFiles.list(pod.podDirectory))
      await this.#locks.run(attachedVolumeName(data.driverName, data.volumeHandle), () => this.#release(pod, data));
  }

  async #setUp(request: VolumeRequest, volume: CsiVolume): Promise<string> {
    const { files, kubeletRoot, nodeName, dataFiles } = this.#options;
    const { podDirectory, pod } = request;
    const target = targetPath(kubeletRoot, volume, { uid: pod.metadata.uid, podDirectory });
    this.#volumes.set(target, volume);
    // After a container restart, the volume is already mounted. Return early, so that restarts work while the driver is
    // down.
    if (await files.isMounted(target)) return target;
    const driverSpec = await this.#driverSpec(volume.driver);
    let data: VolumeData = {
      driverName: volume.driver,
      volumeHandle: volume.handle,
      specVolID: volume.name,
      volumeLifecycleMode: volume.isInline ? "Ephemeral" : "Persistent",
      nodeName,
      ...(volume.isInline ? {} : { attachmentID: attachmentName(volume.driver, volume.handle, nodeName) }),
      isAttachable: isAttachable(volume, driverSpec),
    };
    await dataFiles.write(podDirectory, data);
    const publishContext = await this.#waitForAttachment(request, volume, driverSpec);
    const mountContext = { request, volume, driverSpec, publishContext };

    const driver = this.#driverFor(volume);
    // This is "" if the volume needs no staging.
    const stagingDirectory = await withVolumeError("MountVolume.MountDevice failed", volume, async () => {
      if (volume.isInline || !(await driver.supports("stageUnstageVolume"))) return "";
      const path = stagingPath(kubeletRoot, volume);
      data = { ...data, stagingPath: path };
      await dataFiles.write(podDirectory, data);
      if (!(await files.isMounted(path))) await this.#stage(driver, mountContext, path);
      return path;
    });
    await withVolumeError("MountVolume.SetUp failed", volume, async () => {
      await dataFiles.write(podDirectory, { ...data, targetPath: target });
      await this.#publish(driver, mountContext, stagingDirectory, target);
      await this.#applyFsGroup(driver, mountContext, target);
    });
    await this.#expand(driver, mountContext, stagingDirectory, target);
    return target;
  }

  /**
   * Finishes a pending volume expansion. Also republishes the volume if the driver sets `requiresRepublish`, for
   * example to receive fresh service account tokens.
   */
  refresh(request: VolumeRequest): Promise<void> {
    const volume = csiVolumeOf(request);
    return this.#locks.run(attachedVolumeName(volume.driver, volume.handle), async () => {
      const driverSpec = await this.#driverSpec(volume.driver);
      if (driverSpec?.requiresRepublish !== true && pendingExpansionBytes(request) === undefined) return;
      const { kubeletRoot, files } = this.#options;
      const target = targetPath(kubeletRoot, volume, {
        uid: request.pod.metadata.uid,
        podDirectory: request.podDirectory,
      });
      const driver = this.#driverFor(volume);
      const stagingDirectory =
        !volume.isInline && (await driver.supports("stageUnstageVolume")) ? stagingPath(kubeletRoot, volume) : "";
      const mountContext = {
        request,
        volume,
        driverSpec,
        publishContext: await this.#waitForAttachment(request, volume, driverSpec),
      };
      if (driverSpec?.requiresRepublish && (await files.isMounted(target)))
        await withVolumeError("MountVolume.SetUp failed", volume, () =>
          this.#publish(driver, mountContext, stagingDirectory, target),
        );
      await this.#expand(driver, mountContext, stagingDirectory, target);
    });
  }

  async stats(path: string): Promise<FileSystemStats | undefined> {
    const volume = this.#volumes.get(path);
    const driver = volume && this.#options.drivers.find(volume.driver);
    if (volume === undefined || driver === undefined) return undefined;
    const { kubeletRoot } = this.#options;
    try {
      if (!(await driver.supports("getVolumeStats"))) return undefined;
      const isStaged = !volume.isInline && (await driver.supports("stageUnstageVolume"));
      const stagingDirectory = isStaged ? kubeletRoot.toContainerPath(stagingPath(kubeletRoot, volume)) : "";
      return await driver.stats(volume.handle, kubeletRoot.toContainerPath(path), stagingDirectory);
    } catch {
      return undefined;
    }
  }

  async #expand(
    driver: CsiDriver,
    { request, volume }: MountContext,
    stagingDirectory: string,
    target: string,
  ): Promise<void> {
    const { client, kubeletRoot } = this.#options;
    const requiredBytes = pendingExpansionBytes(request);
    if (requiredBytes === undefined || !(await driver.supports("expandVolume"))) return;
    await finishExpansion(this.#options, request, async () =>
      driver.expand({
        volumeId: volume.handle,
        volumePath: kubeletRoot.toContainerPath(target),
        stagingTargetPath: stagingDirectory === "" ? "" : kubeletRoot.toContainerPath(stagingDirectory),
        capacityRange: { requiredBytes },
        volumeCapability: await volumeCapabilityOf(driver, volume, request.pod),
        secrets: toEntries(await readSecret(client, volume.expandSecret)),
      }),
    );
  }

  /** Waits until the volume is attached, and returns its publish context. */
  async #waitForAttachment(request: VolumeRequest, volume: CsiVolume, driverSpec: DriverSpec): Promise<StringMap> {
    if (!isAttachable(volume, driverSpec)) return {};
    return this.#options.attachments.waitUntilAttached(volume, request.volume.name, request.signal);
  }

  /** Returns the volume's driver. If it is not registered, throws the same error message as the Kubernetes kubelet. */
  #driverFor({ driver, name, isInline }: CsiVolume): CsiDriver {
    const found = this.#options.drivers.find(driver);
    if (found !== undefined) return found;
    const problem = `driver name ${driver} not found in the list of registered CSI drivers`;
    if (isInline)
      throw new VolumeError(name, `kubernetes.io/csi: mounter.SetUpAt failed to get CSI client: ${problem}`);
    const text = `kubernetes.io/csi: attacher.MountDevice failed to create newCsiDriverClient: ${problem}`;
    throw new VolumeError(name, text, undefined, "MountVolume.MountDevice failed");
  }

  async #driverSpec(driver: string): Promise<DriverSpec> {
    try {
      return (await this.#options.client.get(csiDriverKind, { name: driver })).spec;
    } catch (error) {
      if (isNotFound(error)) return undefined;
      throw error;
    }
  }

  async #stage(driver: CsiDriver, { request, volume, publishContext }: MountContext, path: string): Promise<void> {
    const { client, files, kubeletRoot } = this.#options;
    await files.makeDirectory(path, directoryMode);
    await driver.stage({
      volumeId: volume.handle,
      publishContext: toEntries(publishContext),
      stagingTargetPath: kubeletRoot.toContainerPath(path),
      volumeCapability: await volumeCapabilityOf(driver, volume, request.pod),
      secrets: toEntries(await readSecret(client, volume.stageSecret)),
      volumeContext: toEntries(volume.attributes),
    });
  }

  async #publish(
    driver: CsiDriver,
    mountContext: MountContext,
    stagingDirectory: string,
    target: string,
  ): Promise<void> {
    const { client, files, kubeletRoot } = this.#options;
    const { request, volume, driverSpec, publishContext } = mountContext;
    // The driver creates the target itself: a directory, or a file for a block device.
    await files.makeDirectory(target.slice(0, target.lastIndexOf("/")), directoryMode);
    const { context, secrets } = await podVolumeContext(client, request.pod, volume, driverSpec);
    await driver.publish({
      volumeId: volume.handle,
      publishContext: toEntries(publishContext),
      stagingTargetPath: stagingDirectory === "" ? "" : kubeletRoot.toContainerPath(stagingDirectory),
      targetPath: kubeletRoot.toContainerPath(target),
      volumeCapability: await volumeCapabilityOf(driver, volume, request.pod),
      readonly: request.readOnly,
      secrets: toEntries({ ...(await readSecret(client, volume.publishSecret)), ...secrets }),
      volumeContext: toEntries({ ...volume.attributes, ...context }),
    });
  }

  /**
   * Applies the pod's fsGroup to the volume's files. Does nothing if the driver applies the fsGroup itself, or if
   * `fsGroupPolicy` excludes the volume.
   */
  async #applyFsGroup(driver: CsiDriver, { request, volume, driverSpec }: MountContext, target: string): Promise<void> {
    const group = fsGroupOf(request.pod);
    if (
      group === undefined ||
      request.readOnly ||
      volume.isBlock ||
      !kubeletAppliesFsGroup(volume, driverSpec?.fsGroupPolicy)
    )
      return;
    if (await driver.supports("volumeMountGroup")) return;
    const onRootMismatchOnly = request.pod.spec.securityContext?.fsGroupChangePolicy === "OnRootMismatch";
    await this.#options.files.applyFsGroup(target, group, onRootMismatchOnly);
  }

  async #release(pod: PodLocation, data: VolumeData): Promise<void> {
    const { files, kubeletRoot, attachments, dataFiles } = this.#options;
    const { driverName, volumeHandle: handle, stagingPath: stagingDirectory, targetPath: target } = data;
    const otherPodsData = await this.#volumeDataOfOtherPods(pod, data);
    const shouldUnstage =
      stagingDirectory !== undefined && !otherPodsData.some((other) => other.stagingPath === stagingDirectory);
    const mounted = await Promise.all(
      [target, shouldUnstage ? stagingDirectory : undefined].map((path) => path && files.isMounted(path)),
    );
    const driver = this.#options.drivers.find(driverName);
    // If the driver is not registered, fail only if a path is still mounted. If nothing is mounted, as after a reboot,
    // the pod can be deleted without the driver.
    if (driver === undefined && mounted.includes(true))
      throw new Error(
        `UnmountVolume.TearDown failed for volume "${data.specVolID}": driver name ${driverName} not found in the list of registered CSI drivers`,
      );
    if (target !== undefined) {
      this.#volumes.delete(target);
      await ignoreNotFound(driver?.unpublish(handle, kubeletRoot.toContainerPath(target)));
      await files.unmount(target);
      if (target.startsWith(kubeletRoot.pluginsDir)) await this.#removeParentIfEmpty(target);
    }
    if (shouldUnstage) {
      await ignoreNotFound(driver?.unstage(handle, kubeletRoot.toContainerPath(stagingDirectory)));
      await files.unmount(stagingDirectory);
      await this.#removeParentIfEmpty(stagingDirectory);
    }
    if (data.isAttachable && !otherPodsData.some(({ isAttachable }) => isAttachable))
      await attachments.release({ driver: driverName, handle });
    await dataFiles.remove(pod.podDirectory, data);
  }

  /** Removes the parent directory of `path`, unless other pods still have entries in it. */
  async #removeParentIfEmpty(path: string): Promise<void> {
    // `unmount` also removes an empty directory, even if nothing is mounted there.
    await this.#options.files.unmount(path.slice(0, path.lastIndexOf("/"))).catch(() => undefined);
  }

  /** Returns the volume data of the other pods on this node that use the same volume. */
  async #volumeDataOfOtherPods(pod: PodLocation, { driverName, volumeHandle }: VolumeData): Promise<VolumeData[]> {
    const all = await this.#options.dataFiles.listAll(this.#options.kubeletRoot.podsDir);
    return all.flatMap(({ podDirectory, data }) =>
      podDirectory !== pod.podDirectory && data.driverName === driverName && data.volumeHandle === volumeHandle
        ? [data]
        : [],
    );
  }
}

function isAttachable({ isInline }: CsiVolume, driverSpec: DriverSpec): boolean {
  return !isInline && driverSpec?.attachRequired !== false;
}

async function withVolumeError<T>(errorPrefix: string, { name }: CsiVolume, run: () => Promise<T>): Promise<T> {
  try {
    return await run();
  } catch (error) {
    throw new VolumeError(name, error instanceof Error ? error.message : String(error), error, errorPrefix);
  }
}

/** Treats NotFound from the driver as success. The kubelet then unmounts whatever is still mounted. */
async function ignoreNotFound(call: Promise<void> | undefined): Promise<void> {
  try {
    await call;
  } catch (error) {
    if (!(error instanceof DriverError) || error.code !== grpcCodes.notFound) throw error;
  }
}

async function volumeCapabilityOf(driver: CsiDriver, volume: CsiVolume, pod: Observed<Pod>) {
  const mode = driverAccessMode(volume.accessMode, await driver.supports("singleNodeMultiWriter"));
  const accessMode = { mode: csiAccessModes[mode] };
  if (volume.isBlock) return { block: {}, accessMode };
  const group = fsGroupOf(pod);
  const driverAppliesFsGroup = group !== undefined && (await driver.supports("volumeMountGroup"));
  const volumeMountGroup = driverAppliesFsGroup ? String(group) : "";
  return { mount: { fsType: volume.fsType, mountFlags: volume.mountOptions, volumeMountGroup }, accessMode };
}
