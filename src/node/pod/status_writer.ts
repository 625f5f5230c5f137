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

const firstPauseMs = 250;
const longestPauseMs = 10_000;

/** How one pod's worker tells of it, and what it is told. */
export interface PodStatusReporter {
  /** The newest state of the pod that is known. */
  readonly pod: Observed<Pod>;
  observe(pod: Observed<Pod>): void;
  /** `status` is asked when it is written: it must say what holds then. */
  write(status: () => PodStatus, signal: AbortSignal): void;
  /** Resolves when everything that was asked for is written, or was given up. */
  flushed(): Promise<void>;
  /** Nothing of the pod is left here. */
  deletePod(): Promise<void>;
}

export class PodStatusWriter implements PodStatusReporter {
  readonly #client: Client;
  readonly #clock: Clock;
  readonly #log: Log;
  #known: Observed<Pod>;
  #wanted: (() => PodStatus) | undefined;
  #writing: Promise<void> | undefined;

  constructor(client: Client, clock: Clock, log: Log, pod: Observed<Pod>) {
    this.#client = client;
    this.#clock = clock;
    this.#log = log;
    this.#known = pod;
  }

  /** The newest state of the object that is known, from the API or from our own writes. */
  get pod(): Observed<Pod> {
    return this.#known;
  }

  /** The informer's news; what is older than our own last write is ignored. */
  observe(pod: Observed<Pod>): void {
    if (Number(pod.metadata.resourceVersion) >= Number(this.#known.metadata.resourceVersion)) this.#known = pod;
  }

  /** `status` is asked when it is written: it must say what holds then. */
  write(status: () => PodStatus, signal: AbortSignal): void {
    this.#wanted = status;
    this.#writing ??= this.#run(signal).finally(() => {
      this.#writing = undefined;
      // Asked for between the end of the run and now.
      if (this.#wanted && !signal.aborted) this.write(this.#wanted, signal);
    });
  }

  /** Resolves when everything that was asked for is written, or was given up. */
  async flushed(): Promise<void> {
    while (this.#writing) await this.#writing;
  }

  /** Tells the API that nothing of the pod is left here. */
  async deletePod(): Promise<void> {
    const { namespace, name, uid } = this.#known.metadata;
    try {
      await this.#client.delete(podKind, { namespace, name }, { gracePeriodSeconds: 0, preconditions: { uid } });
    } catch (error) {
      if (!isNotFound(error) && !isConflict(error)) throw error;
    }
  }

  async #run(signal: AbortSignal): Promise<void> {
    let pauseMs = firstPauseMs;
    while (this.#wanted && !signal.aborted) {
      const wanted = this.#wanted;
      this.#wanted = undefined;
      const { metadata, status } = this.#known;
      const patch = statusPatch(status, wanted());
      if (patch === undefined) continue;
      const name = { namespace: metadata.namespace, name: metadata.name };
      try {
        const body = { metadata: { uid: metadata.uid }, status: patch };
        const written = await this.#client.patch(podKind, name, "application/merge-patch+json", body, {
          subresource: "status",
        });
        this.observe(written);
        pauseMs = firstPauseMs;
      } catch (error) {
        // Gone, or another pod of the same name: the informer says so too.
        if (isNotFound(error) || isConflict(error)) {
          this.#wanted = undefined;
          return;
        }
        this.#log.warn("cannot update a pod's status; retrying", {
          pod: metadata.name,
          namespace: metadata.namespace,
          error: describeError(error),
        });
        this.#wanted ??= wanted;
        await sleep(this.#clock, pauseMs, signal);
        pauseMs = nextBackoffMs(pauseMs, longestPauseMs);
      }
    }
  }
}
