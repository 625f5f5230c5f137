/**
 * The kubelet's half of the attach/detach protocol for CSI volumes. The protocol ensures that a volume is never
 * detached while it is being set up for a pod:
 * - The kubelet adds a volume to the Node's `status.volumesInUse` before it touches the volume.
 * - The attach/detach controller removes a volume from `status.volumesAttached` before it detaches the volume.
 *
 * Both fields are in the same Node object. If the two writes race and the kubelet's comes first, the controller's write
 * fails with a conflict. The controller then retries, and sees that the volume is in use.
 */
import type { Client } from "../../client/client.ts";
import { type Clock, sleep } from "../../env/clock.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { sameValue } from "../../kinds/machinery/equality.ts";
import { isNotFound } from "../../kinds/meta/status_error.ts";
import { attachedVolumeName, attachmentName } from "../../kinds/storage/csi_names.ts";
import { volumeAttachmentKind } from "../../kinds/storage/volume_attachment.ts";
import { nextBackoffMs } from "../../lib/backoff.ts";
import { VolumeError } from "../volumes/volume_error.ts";
import type { StringMap } from "./csi_messages.ts";

export interface AttachmentsOptions {
  readonly client: Client;
  readonly clock: Clock;
  readonly nodeName: string;
  /** Lists the volumes that pods were using when the kubelet started, named as in `status.volumesInUse`. */
  listInitialVolumesInUse(): Promise<readonly string[]>;
}

export interface AttachableVolume {
  readonly driver: string;
  readonly handle: string;
}

/** How long to wait for a volume to be attached before reporting a pod event. Matches the Kubernetes kubelet. */
const attachTimeoutMs = 123_000;
const firstDelayMs = 50;
const maxDelayMs = 1000;

export class Attachments {
  readonly #options: AttachmentsOptions;
  #loadedNamesInUse: Promise<Set<string>> | undefined;
  #lastStatusWrite: Promise<void> = Promise.resolve();

  constructor(options: AttachmentsOptions) {
    this.#options = options;
  }

  /**
   * Marks the volume as in use, waits until it is attached, and returns the driver's publish context. The volume stays
   * attached until `release` is called. Throws VolumeError after two minutes, or if `signal` is aborted.
   * `podVolumeName` is the volume's name in the pod.
   */
  async waitUntilAttached(
    { driver, handle }: AttachableVolume,
    podVolumeName: string,
    signal: AbortSignal,
  ): Promise<StringMap> {
    const { client, clock, nodeName } = this.#options;
    const attachedName = attachedVolumeName(driver, handle);
    (await this.#namesInUse()).add(attachedName);
    await this.reportVolumesInUse();
    const deadlineMs = clock.monotonicMs() + attachTimeoutMs;
    for (let delayMs = firstDelayMs; ; delayMs = nextBackoffMs(delayMs, maxDelayMs)) {
      const { status } = await client.get(nodeKind, { name: nodeName });
      if (status.volumesAttached?.some((volume) => volume.name === attachedName)) {
        const attachment = await this.#attachment(attachmentName(driver, handle, nodeName));
        if (attachment?.status.attached && attachment.metadata.deletionTimestamp === undefined)
          return attachment.status.attachmentMetadata ?? {};
      }
      if (signal.aborted || clock.monotonicMs() > deadlineMs) throw new UnattachedError(podVolumeName);
      await sleep(clock, delayMs, signal);
    }
  }

  /** Removes the volume from `status.volumesInUse`. Throws if the Node cannot be updated. */
  async release({ driver, handle }: AttachableVolume): Promise<void> {
    (await this.#namesInUse()).delete(attachedVolumeName(driver, handle));
    await this.reportVolumesInUse();
  }

  /** Writes the volumes in use to the Node's status, unless it is already up to date. */
  reportVolumesInUse(): Promise<void> {
    const { client, nodeName } = this.#options;
    const statusWrite = this.#lastStatusWrite.then(async () => {
      const volumesInUse = [...(await this.#namesInUse())].sort();
      const { status } = await client.get(nodeKind, { name: nodeName });
      if (sameValue(status.volumesInUse ?? [], volumesInUse)) return;
      const patch = { status: { volumesInUse } };
      await client.patch(nodeKind, { name: nodeName }, "application/merge-patch+json", patch, {
        subresource: "status",
      });
    });
    this.#lastStatusWrite = statusWrite.catch(() => undefined);
    return statusWrite;
  }

  #namesInUse(): Promise<Set<string>> {
    const loading = this.#loadedNamesInUse ?? this.#options.listInitialVolumesInUse().then((names) => new Set(names));
    this.#loadedNamesInUse = loading;
    loading.catch(() => {
      this.#loadedNamesInUse = undefined;
    });
    return loading;
  }

  async #attachment(name: string) {
    try {
      return await this.#options.client.get(volumeAttachmentKind, { name });
    } catch (error) {
      if (isNotFound(error)) return undefined;
      throw error;
    }
  }
}

class UnattachedError extends VolumeError {
  constructor(volume: string) {
    super(volume, "it is not attached");
    this.message = `Unable to attach or mount volumes: unmounted volumes=[${volume}], unattached volumes=[${volume}], failed to process volumes=[]: context deadline exceeded`;
  }
}
