/** Resolves a pod's volume to its storage, through its claim and PersistentVolume or from its inline source. */
import type { Client } from "../../client/client.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { type PersistentVolume, persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { matchesNodeTerm } from "../../kinds/core/pod/node_fit.ts";
import type { Volume } from "../../kinds/core/pod/volume.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { isNotFound, StatusError } from "../../kinds/meta/status_error.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import { describeHold, holdOf } from "../../kinds/storage/volume_hold.ts";
import type { FileSystemStats } from "../metrics/disk_stats.ts";
import type { StoragePlugin, VolumeRequest } from "./storage_plugin.ts";
import { ClaimError, VolumeError } from "./volume_error.ts";

export interface MountedStorage {
  readonly path: string;
  readonly readOnly: boolean;
}

export class PodStorage {
  readonly #client: Client;
  readonly #nodeName: string;
  readonly #plugins: readonly StoragePlugin[];

  constructor(client: Client, nodeName: string, plugins: readonly StoragePlugin[]) {
    this.#client = client;
    this.#nodeName = nodeName;
    this.#plugins = plugins;
  }

  /** Whether a storage plugin sets up the volume. */
  handles(volume: DeepReadonly<Volume>): boolean {
    if (claimNameOf(volume, "") !== undefined) return true;
    // An inline hostPath is handled in pod_volumes.ts.
    return volume.hostPath === undefined && this.#pluginFor(volume) !== undefined;
  }

  /** Sets up the volume through its storage plugin. Throws VolumeError on failure. */
  async setUp(
    pod: Observed<Pod>,
    volume: DeepReadonly<Volume>,
    podDirectory: string,
    signal: AbortSignal,
  ): Promise<MountedStorage> {
    const request = { ...(await this.#resolve(pod, volume, podDirectory)), signal };
    const source = request.persistent?.volume.spec ?? volume;
    throwIfOnHold(request);
    checkVolumeMode(request);
    if (request.persistent !== undefined) await this.#checkNodeAffinity(request.persistent.volume);
    const plugin = this.#pluginFor(source);
    if (plugin === undefined) throw new VolumeError(request.name, "no volume plugin matched");
    try {
      return { path: await plugin.setUp(request), readOnly: request.readOnly };
    } catch (error) {
      if (error instanceof VolumeError) throw error;
      throw new VolumeError(request.name, error instanceof Error ? error.message : String(error), error);
    }
  }

  /**
   * Throws VolumeError if the volume is "on hold", which means that pods must not use it (for example, during a
   * restore). Errors from looking up the volume are ignored, because they must not prevent a container restart.
   */
  async checkHold(pod: Observed<Pod>, volume: DeepReadonly<Volume>, podDirectory: string): Promise<void> {
    const request = await this.#resolve(pod, volume, podDirectory).catch(() => undefined);
    if (request !== undefined) throwIfOnHold(request);
  }

  /** Refreshes a running pod's volume. Throws VolumeError on failure. */
  async refresh(
    pod: Observed<Pod>,
    volume: DeepReadonly<Volume>,
    podDirectory: string,
    signal: AbortSignal,
  ): Promise<void> {
    const request = { ...(await this.#resolve(pod, volume, podDirectory)), signal };
    await this.#pluginFor(request.persistent?.volume.spec ?? volume)?.refresh?.(request);
  }

  /** The usage of a volume according to its plugin, or undefined if no plugin reports it. */
  async stats(path: string): Promise<FileSystemStats | undefined> {
    for (const plugin of this.#plugins) {
      const stats = await plugin.stats?.(path);
      if (stats !== undefined) return stats;
    }
    return undefined;
  }

  /** Releases the pod's volumes. Call it after all of the pod's containers have exited. */
  async tearDown(pod: { readonly uid: string; readonly podDirectory: string }): Promise<void> {
    for (const plugin of this.#plugins) await plugin.tearDown?.(pod);
  }

  /** Checks the volume's node affinity, because a pod may have bypassed the scheduler. */
  async #checkNodeAffinity({ metadata, spec }: Observed<PersistentVolume>): Promise<void> {
    const terms = spec.nodeAffinity?.required?.nodeSelectorTerms;
    if (terms === undefined) return;
    const node = await this.#client.get(nodeKind, { name: this.#nodeName });
    if (terms.some((term) => matchesNodeTerm(term, node))) return;
    const step = "MountVolume.NodeAffinity check failed";
    throw new VolumeError(metadata.name, "no matching NodeSelectorTerms", undefined, step);
  }

  #pluginFor(source: DeepReadonly<Volume> | Observed<PersistentVolume>["spec"]): StoragePlugin | undefined {
    const presentFields = new Set(
      Object.entries(source).flatMap(([field, value]) => (value === undefined ? [] : [field])),
    );
    return this.#plugins.find(
      ({ source: field, driver }) =>
        presentFields.has(field) && (driver === undefined || driver === source.csi?.driver),
    );
  }

  async #resolve(
    pod: Observed<Pod>,
    volume: DeepReadonly<Volume>,
    podDirectory: string,
  ): Promise<Omit<VolumeRequest, "signal">> {
    const { namespace = "", name: podName, uid } = pod.metadata;
    const claimName = claimNameOf(volume, podName);
    if (claimName === undefined) {
      const readOnly = (volume.nfs?.readOnly ?? volume.csi?.readOnly) === true;
      return { pod, podDirectory, volume, name: volume.name, readOnly };
    }
    const claimError = (reason: string) =>
      new ClaimError(volume.name, `error processing PVC ${namespace}/${claimName}: ${reason}`);
    const claim = await this.#client.get(persistentVolumeClaimKind, { namespace, name: claimName }).catch((error) => {
      if (isNotFound(error)) throw claimError(`failed to fetch PVC from API server: ${error.message}`);
      throw error;
    });
    if (volume.ephemeral !== undefined && !claim.metadata.ownerReferences?.some((owner) => owner.uid === uid))
      throw claimError(
        `PVC ${namespace}/${claimName} was not created for pod ${namespace}/${podName} (pod is not owner)`,
      );
    // A claim that is being deleted stays usable for a pod that already uses it, so that its containers can restart.
    const isInUse = pod.status.containerStatuses?.some(({ containerID }) => containerID);
    if (claim.metadata.deletionTimestamp !== undefined && !isInUse) throw claimError("PVC is being deleted");
    const { volumeName } = claim.spec;
    if (claim.status.phase !== "Bound" || !volumeName) throw claimError("PVC is not bound");
    const persistentVolume = await this.#client.get(persistentVolumeKind, { name: volumeName }).catch((error) => {
      // A 403 can be temporary: the Node authorizer denies access to a volume until the authorizer has observed the
      // binding.
      if (error instanceof StatusError && (isNotFound(error) || error.code === 403))
        throw claimError(`failed to fetch PV ${volumeName} from API server: ${error.message}`);
      throw error;
    });
    if (persistentVolume.spec.claimRef?.uid !== claim.metadata.uid)
      throw claimError(`PV ${volumeName} is bound to another PVC`);
    const readOnly = volume.persistentVolumeClaim?.readOnly === true;
    return { pod, podDirectory, volume, name: volumeName, persistent: { volume: persistentVolume, claim }, readOnly };
  }
}

/** Throws if a container uses a Block volume as a directory, or a Filesystem volume as a device. */
function checkVolumeMode({ pod, volume: { name }, persistent }: VolumeRequest): void {
  if (persistent === undefined) return;
  const { volumeMode = "Filesystem" } = persistent.volume.spec;
  const wrongField = volumeMode === "Block" ? "volumeMounts" : "volumeDevices";
  const containers = [...pod.spec.containers, ...(pod.spec.initContainers ?? [])];
  if (containers.some((container) => container[wrongField]?.some((use) => use.name === name)))
    throw new ClaimError(name, `volume ${name} has volumeMode ${volumeMode}, but is specified in ${wrongField}`);
}

function throwIfOnHold({ name, persistent }: Pick<VolumeRequest, "name" | "persistent">): void {
  const hold = persistent && holdOf(persistent.volume);
  if (hold !== undefined) throw new VolumeError(name, describeHold(hold));
}

/**
 * Returns the name of the volume's claim, if it has one. The claim of a generic ephemeral volume is named POD-VOLUME.
 */
export function claimNameOf(
  { name, persistentVolumeClaim, ephemeral }: DeepReadonly<Volume>,
  podName: string,
): string | undefined {
  return persistentVolumeClaim?.claimName ?? (ephemeral === undefined ? undefined : `${podName}-${name}`);
}
