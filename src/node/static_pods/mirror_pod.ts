/**
 * Represents a static pod in the API by a mirror pod with the same name, which shows its status and controls nothing.
 * While the API is unreachable the pod keeps running, and the mirror pod is updated afterwards.
 */
import type { Client } from "../../client/client.ts";
import { type Clock, sleep } from "../../env/clock.ts";
import { describeError, type Log } from "../../env/log.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import type { PodStatus } from "../../kinds/core/pod/status.ts";
import { type Pod, podKind } from "../../kinds/core/pod.ts";
import { editable, type Observed } from "../../kinds/kind.ts";
import { isNotFound } from "../../kinds/meta/status_error.ts";
import { nextBackoffMs } from "../../lib/backoff.ts";
import { statusPatch } from "../pod/status.ts";
import type { PodStatusReporter } from "../pod/status_writer.ts";

/** On a mirror pod: the uid of the pod that it shows. */
export const mirrorAnnotation = "kubernetes.io/config.mirror";

const firstPauseMs = 250;
const longestPauseMs = 10_000;

export function mirroredUid({ metadata }: Observed<Pod>): string | undefined {
  return metadata.annotations?.[mirrorAnnotation];
}

/** The API is told that a mirror pod is gone, whatever grace it had: it never ran. */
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
  /** As the API has it, as far as is known: a node may not ask for a pod that is not there. */
  #mirror: Observed<Pod> | undefined;
  #isWanted = false;
  #isOver = false;
  #writing: Promise<void> | undefined;
  #signal: AbortSignal | undefined;

  /** `mirror`: what the API has under the pod's name. */
  constructor(options: MirrorOptions, pod: Observed<Pod>, mirror: Observed<Pod> | undefined) {
    this.#options = options;
    this.#pod = pod;
    this.#mirror = mirror;
  }

  get pod(): Observed<Pod> {
    return this.#pod;
  }

  /** The pod is another one in its metadata: it is to end. Its status is what we know ourselves. */
  observe(pod: Observed<Pod>): void {
    this.#pod = { ...pod, status: this.#pod.status };
  }

  write(status: () => PodStatus, signal: AbortSignal): void {
    this.#pod = { ...this.#pod, status: status() };
    this.#signal = signal;
    this.#look();
  }

  /** The API's news of the mirror pod. */
  seen(mirror: Observed<Pod>): void {
    const known = this.#mirror?.metadata;
    if (known && Number(known.resourceVersion) > Number(mirror.metadata.resourceVersion)) return;
    this.#mirror = mirror;
    if (mirroredUid(mirror) !== this.#pod.metadata.uid || mirror.metadata.deletionTimestamp) this.#look();
  }

  gone({ metadata }: Observed<Pod>): void {
    if (this.#mirror?.metadata.uid !== metadata.uid) return;
    this.#mirror = undefined;
    this.#look();
  }

  #look(): void {
    const signal = this.#signal;
    if (signal === undefined || this.#isOver) return;
    this.#isWanted = true;
    this.#writing ??= this.#run(signal).finally(() => {
      this.#writing = undefined;
      // Asked for between the end of the run and now.
      if (this.#isWanted && !signal.aborted) this.#look();
    });
  }

  /** At once: a static pod's life waits for no API. */
  async flushed(): Promise<void> {}

  /** What cannot be deleted now is when the API is back, as a mirror of nothing. */
  async deletePod(): Promise<void> {
    this.#isOver = true;
    await this.#writing;
    try {
      const mirror = this.#mirror;
      if (mirror !== undefined && mirroredUid(mirror) === this.#pod.metadata.uid)
        await deleteMirror(this.#options.client, mirror);
    } catch (error) {
      this.#options.log.debug("cannot delete a mirror pod yet", { error: describeError(error) });
    }
  }

  async #run(signal: AbortSignal): Promise<void> {
    let pauseMs = firstPauseMs;
    let isFailing = false;
    while (this.#isWanted && !signal.aborted && !this.#isOver) {
      this.#isWanted = false;
      try {
        const mirror = await this.#made();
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
        pauseMs = firstPauseMs;
        isFailing = false;
      } catch (error) {
        const { clock, log } = this.#options;
        if (isNotFound(error)) this.#mirror = undefined;
        // The API may be away for hours: once is enough.
        const level = isFailing ? "debug" : "warn";
        log[level]("cannot sync a static pod's mirror pod; retrying", { error: describeError(error) });
        isFailing = true;
        this.#isWanted = true;
        await sleep(clock, pauseMs, signal);
        pauseMs = nextBackoffMs(pauseMs, longestPauseMs);
      }
    }
  }

  /** The mirror pod, made anew where it shows another pod, or somebody deletes it. */
  async #made(): Promise<Observed<Pod>> {
    const { client, nodeName } = this.#options;
    const { name, namespace, labels, annotations, uid } = this.#pod.metadata;
    const found = this.#mirror;
    if (found !== undefined) {
      if (mirroredUid(found) === uid && found.metadata.deletionTimestamp === undefined) return found;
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
    const made = await client.create(podKind, { metadata, spec: editable(this.#pod).spec });
    this.#mirror = made;
    return made;
  }
}
