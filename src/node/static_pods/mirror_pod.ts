/**
 * Maintains a static pod's mirror pod: an API object with the same name that only reflects the static pod's status. If
 * the API is unreachable, the static pod keeps running, and the mirror pod is updated later.
 */
import type { Client } from "../../client/client.ts";
import { type Clock, sleep } from "../../env/clock.ts";
import { describeError, type Log } from "../../env/log.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import type { PodStatus } from "../../kinds/core/pod/status.ts";
import { type Pod, podKind } from "../../kinds/core/pod.ts";
import { mutableCopy, type Observed } from "../../kinds/kind.ts";
import { isNotFound } from "../../kinds/meta/status_error.ts";
import { nextBackoffMs } from "../../lib/backoff.ts";
import { statusPatch } from "../pod/status.ts";
import type { PodStatusReporter } from "../pod/status_writer.ts";

/** A mirror pod's annotation that holds the UID of its static pod. */
const mirrorAnnotation = "kubernetes.io/config.mirror";

const firstDelayMs = 250;
const maxDelayMs = 10_000;

export function staticPodUidOf({ metadata }: Observed<Pod>): string | undefined {
  return metadata.annotations?.[mirrorAnnotation];
}

/** Deletes a mirror pod without a grace period, because it has no containers of its own. */
export async function deleteMirror(client: Client, { metadata }: Observed<Pod>): Promise<void> {
  const { namespace, name, uid } = metadata;
  await client
    .delete(podKind, { namespace, name }, { gracePeriodSeconds: 0, preconditions: { uid } })
    .catch((error) => {
      if (!isNotFound(error)) throw error;
    });
}

export interface MirrorOptions {
  readonly client: Client;
  readonly clock: Clock;
  readonly log: Log;
  readonly nodeName: string;
}

export class MirrorPod implements PodStatusReporter {
  readonly #options: MirrorOptions;
  #pod: Observed<Pod>;
  /**
   * The last known mirror pod, or undefined if there is none. A GET is not used to check whether the pod exists,
   * because a node that requests a missing pod gets Forbidden instead of NotFound.
   */
  #mirror: Observed<Pod> | undefined;
  #needsSync = false;
  #isDeleted = false;
  #syncLoop: Promise<void> | undefined;
  #signal: AbortSignal | undefined;

  /** `pod` is the static pod. `mirror` is the pod with the same name in the API, if there is one. */
  constructor(options: MirrorOptions, pod: Observed<Pod>, mirror: Observed<Pod> | undefined) {
    this.#options = options;
    this.#pod = pod;
    this.#mirror = mirror;
  }

  get pod(): Observed<Pod> {
    return this.#pod;
  }

  /**
   * Updates the static pod's metadata and spec, but keeps its status. The caller uses this to set deletionTimestamp.
   */
  observe(pod: Observed<Pod>): void {
    this.#pod = { ...pod, status: this.#pod.status };
  }

  write(status: () => PodStatus, signal: AbortSignal): void {
    this.#pod = { ...this.#pod, status: status() };
    this.#signal = signal;
    this.#scheduleSync();
  }

  /** Records an informer update of the mirror pod. */
  mirrorUpdated(mirror: Observed<Pod>): void {
    const cachedMetadata = this.#mirror?.metadata;
    if (cachedMetadata && Number(cachedMetadata.resourceVersion) > Number(mirror.metadata.resourceVersion)) return;
    this.#mirror = mirror;
    if (staticPodUidOf(mirror) !== this.#pod.metadata.uid || mirror.metadata.deletionTimestamp) this.#scheduleSync();
  }

  mirrorDeleted({ metadata }: Observed<Pod>): void {
    if (this.#mirror?.metadata.uid !== metadata.uid) return;
    this.#mirror = undefined;
    this.#scheduleSync();
  }

  #scheduleSync(): void {
    const signal = this.#signal;
    if (signal === undefined || this.#isDeleted) return;
    this.#needsSync = true;
    this.#syncLoop ??= this.#run(signal).finally(() => {
      this.#syncLoop = undefined;
      // A sync may have been requested after the loop ended.
      if (this.#needsSync && !signal.aborted) this.#scheduleSync();
    });
  }

  /** Resolves immediately, because a static pod never waits for the API. */
  async flushed(): Promise<void> {}

  /** Deletes the mirror pod. If the request fails, static_pods.ts deletes the leftover mirror pod later. */
  async deletePod(): Promise<void> {
    this.#isDeleted = true;
    await this.#syncLoop;
    try {
      const mirror = this.#mirror;
      if (mirror !== undefined && staticPodUidOf(mirror) === this.#pod.metadata.uid)
        await deleteMirror(this.#options.client, mirror);
    } catch (error) {
      this.#options.log.debug("cannot delete a mirror pod yet", { error: describeError(error) });
    }
  }

  async #run(signal: AbortSignal): Promise<void> {
    let delayMs = firstDelayMs;
    let isFailing = false;
    while (this.#needsSync && !signal.aborted && !this.#isDeleted) {
      this.#needsSync = false;
      try {
        const mirror = await this.#ensureMirror();
        const status = statusPatch(mirror.status, this.#pod.status);
        if (status !== undefined) {
          const { namespace, name, uid } = mirror.metadata;
          const body = { metadata: { uid }, status };
          this.#mirror = await this.#options.client.patch(
            podKind,
            { namespace, name },
            "application/merge-patch+json",
            body,
            {
              subresource: "status",
            },
          );
        }
        delayMs = firstDelayMs;
        isFailing = false;
      } catch (error) {
        const { clock, log } = this.#options;
        if (isNotFound(error)) this.#mirror = undefined;
        // Warn only once, because the API may be unavailable for hours.
        const level = isFailing ? "debug" : "warn";
        log[level]("cannot sync a static pod's mirror pod; retrying", { error: describeError(error) });
        isFailing = true;
        this.#needsSync = true;
        await sleep(clock, delayMs, signal);
        delayMs = nextBackoffMs(delayMs, maxDelayMs);
      }
    }
  }

  /** Returns the mirror pod. It is re-created if it is missing, is being deleted, or belongs to another static pod. */
  async #ensureMirror(): Promise<Observed<Pod>> {
    const { client, nodeName } = this.#options;
    const { name, namespace, labels, annotations, uid } = this.#pod.metadata;
    const found = this.#mirror;
    if (found !== undefined) {
      if (staticPodUidOf(found) === uid && found.metadata.deletionTimestamp === undefined) return found;
      await deleteMirror(client, found);
    }
    const node = await client.get(nodeKind, { name: nodeName });
    const owner = { apiVersion: "v1", kind: "Node", name: nodeName, uid: node.metadata.uid, controller: true };
    const metadata = {
      name,
      namespace,
      ...(labels ? { labels: { ...labels } } : {}),
      annotations: { ...annotations, [mirrorAnnotation]: uid },
      ownerReferences: [owner],
    };
    const created = await client.create(podKind, { metadata, spec: mutableCopy(this.#pod).spec });
    this.#mirror = created;
    return created;
  }
}
