/**
 * Writes one pod's latest status to the API, one write at a time, and skips writes that would change nothing. It also
 * deletes the pod object after termination.
 */
import type { Client } from "../../client/client.ts";
import { type Clock, sleep } from "../../env/clock.ts";
import { describeError, type Log } from "../../env/log.ts";
import type { PodStatus } from "../../kinds/core/pod/status.ts";
import { type Pod, podKind } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { isConflict, isNotFound } from "../../kinds/meta/status_error.ts";
import { nextBackoffMs } from "../../lib/backoff.ts";
import { statusPatch } from "./status.ts";

const firstDelayMs = 250;
const maxDelayMs = 10_000;

/** Publishes one pod's status on behalf of the pod worker, and tracks the pod's latest state. */
export interface PodStatusReporter {
  /** The latest known state of the pod. */
  readonly pod: Observed<Pod>;
  observe(pod: Observed<Pod>): void;
  /** Schedules a write. `getStatus` is called at the time of the write, and must return the current status. */
  write(getStatus: () => PodStatus, signal: AbortSignal): void;
  /** Resolves when all scheduled writes have completed or were abandoned. */
  flushed(): Promise<void>;
  /** Deletes the pod object. Call it after the pod has terminated. */
  deletePod(): Promise<void>;
}

export class PodStatusWriter implements PodStatusReporter {
  readonly #client: Client;
  readonly #clock: Clock;
  readonly #log: Log;
  #latestPod: Observed<Pod>;
  #pendingStatus: (() => PodStatus) | undefined;
  #writing: Promise<void> | undefined;

  constructor(client: Client, clock: Clock, log: Log, pod: Observed<Pod>) {
    this.#client = client;
    this.#clock = clock;
    this.#log = log;
    this.#latestPod = pod;
  }

  /** The latest known state of the pod, from the informer or from this writer's own writes. */
  get pod(): Observed<Pod> {
    return this.#latestPod;
  }

  /** Records an informer update, unless it is older than this writer's last write. */
  observe(pod: Observed<Pod>): void {
    if (Number(pod.metadata.resourceVersion) >= Number(this.#latestPod.metadata.resourceVersion)) this.#latestPod = pod;
  }

  write(getStatus: () => PodStatus, signal: AbortSignal): void {
    this.#pendingStatus = getStatus;
    this.#writing ??= this.#run(signal).finally(() => {
      this.#writing = undefined;
      // A write may have been scheduled after the loop ended.
      if (this.#pendingStatus && !signal.aborted) this.write(this.#pendingStatus, signal);
    });
  }

  async flushed(): Promise<void> {
    while (this.#writing) await this.#writing;
  }

  async deletePod(): Promise<void> {
    const { namespace, name, uid } = this.#latestPod.metadata;
    try {
      await this.#client.delete(podKind, { namespace, name }, { gracePeriodSeconds: 0, preconditions: { uid } });
    } catch (error) {
      if (!isNotFound(error) && !isConflict(error)) throw error;
    }
  }

  async #run(signal: AbortSignal): Promise<void> {
    let delayMs = firstDelayMs;
    while (this.#pendingStatus && !signal.aborted) {
      const getStatus = this.#pendingStatus;
      this.#pendingStatus = undefined;
      const { metadata, status } = this.#latestPod;
      const patch = statusPatch(status, getStatus());
      if (patch === undefined) continue;
      const name = { namespace: metadata.namespace, name: metadata.name };
      try {
        const body = { metadata: { uid: metadata.uid }, status: patch };
        const written = await this.#client.patch(podKind, name, "application/merge-patch+json", body, {
          subresource: "status",
        });
        this.observe(written);
        delayMs = firstDelayMs;
      } catch (error) {
        // The pod was deleted or replaced, so drop the status. The pod worker learns of that change from the informer.
        if (isNotFound(error) || isConflict(error)) {
          this.#pendingStatus = undefined;
          return;
        }
        this.#log.warn("cannot update a pod's status; retrying", {
          pod: metadata.name,
          namespace: metadata.namespace,
          error: describeError(error),
        });
        this.#pendingStatus ??= getStatus;
        await sleep(this.#clock, delayMs, signal);
        delayMs = nextBackoffMs(delayMs, maxDelayMs);
      }
    }
  }
}
