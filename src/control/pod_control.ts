import type { Client, ObjectName } from "../client/client.ts";
import type { EventRecorder } from "../client/events.ts";
import { type AnyObserved, keyOf } from "../client/object.ts";
import { describeError } from "../env/log.ts";
import { nameSuffix, type Random } from "../env/random.ts";
import type { PodTemplateSpec } from "../kinds/core/pod/spec.ts";
import { type Pod, podKind } from "../kinds/core/pod.ts";
import { mutableCopy } from "../kinds/kind.ts";
import { isNotFound, StatusError } from "../kinds/meta/status_error.ts";
import type { DeepReadonly } from "../kinds/schema.ts";
import { annotatedImages, exactImagesAnnotation, exactImagesOf } from "../wherry_api/deploy/exact_images.ts";
import type { ControlContext } from "./context.ts";
import type { Expectations } from "./expectations.ts";
import { controllerReference } from "./ownership.ts";
import type { ObservedPod } from "./pod_state.ts";

/** The API server truncates generated names to this length. */
const maxNameLength = 63;

/**
 * Creates and deletes the pods of a workload. Each write is tracked in `expectations` until the cache shows it, and is
 * reported as an event with Kubernetes' message. Pod names are generated here rather than by the API server, so that a
 * pod can be looked up if its create request gets no response. This avoids creating it twice.
 */
export class PodControl {
  readonly #client: Client;
  readonly #random: Random;
  readonly #events: EventRecorder;
  readonly #expectations: Expectations<Pod>;
  /** Pods whose create request has an unknown outcome, by owner key. */
  readonly #unconfirmedCreates = new Map<string, Map<string, ObjectName>>();

  constructor(
    { client, random }: Pick<ControlContext, "client" | "random">,
    events: EventRecorder,
    expectations: Expectations<Pod>,
  ) {
    this.#client = client;
    this.#random = random;
    this.#events = events;
    this.#expectations = expectations;
  }

  /** Whether the cache shows everything that was created for the owner. Call this before reading the cache. */
  async areExpectationsSatisfied(ownerKey: string): Promise<boolean> {
    const unconfirmed = this.#unconfirmedCreates.get(ownerKey);
    for (const [key, name] of unconfirmed ?? []) {
      try {
        this.#expectations.expectCreation(ownerKey, await this.#client.get(podKind, name));
      } catch (error) {
        if (!isNotFound(error)) throw error;
      }
      unconfirmed?.delete(key);
    }
    this.#unconfirmedCreates.delete(ownerKey);
    return this.#expectations.isSatisfied(ownerKey);
  }

  forget(ownerKey: string): void {
    this.#unconfirmedCreates.delete(ownerKey);
    this.#expectations.forget(ownerKey);
  }

  /**
   * Creates the pods in batches of 1, 2, 4 ... (slow start), so that an invalid pod is not tried 500 times. Stops at
   * the first batch with an error. Never throws: returns the number of pods created, and the error if there was one.
   */
  async create(
    owner: AnyObserved,
    pods: readonly Pod[],
  ): Promise<{ readonly created: number; readonly error?: unknown }> {
    let created = 0;
    for (let batchSize = 1, next = 0; next < pods.length; next += batchSize, batchSize *= 2) {
      const results = await Promise.allSettled(
        pods.slice(next, next + batchSize).map((pod) => this.#createOne(owner, pod)),
      );
      created += results.filter(({ status }) => status === "fulfilled").length;
      const failed = results.find((result) => result.status === "rejected");
      if (failed !== undefined) return { created, error: failed.reason };
    }
    return { created };
  }

  async #createOne(owner: AnyObserved, pod: Pod): Promise<void> {
    const prefix = pod.metadata?.generateName?.slice(0, maxNameLength - 5) ?? "";
    const name = pod.metadata?.name ?? `${prefix}${nameSuffix(this.#random)}`;
    try {
      const created = await this.#client.create(podKind, { ...pod, metadata: { ...pod.metadata, name } });
      this.#expectations.expectCreation(keyOf(owner), created);
      this.#events.report(owner, "Normal", "SuccessfulCreate", `Created pod: ${name}`);
    } catch (error) {
      if (!(error instanceof StatusError && error.code < 500)) {
        const unconfirmed = this.#unconfirmedCreates.get(keyOf(owner)) ?? new Map<string, ObjectName>();
        this.#unconfirmedCreates.set(keyOf(owner), unconfirmed.set(name, { namespace: pod.metadata?.namespace, name }));
      }
      this.#events.report(owner, "Warning", "FailedCreate", `Error creating: ${describeError(error)}`);
      throw error;
    }
  }

  /** Resolves when the server has accepted the deletion, or when the pod is gone already. */
  async delete(owner: AnyObserved, { metadata }: ObservedPod): Promise<void> {
    this.#expectations.expectDeletion(metadata.uid);
    try {
      await this.#client.delete(podKind, metadata, { preconditions: { uid: metadata.uid } });
    } catch (error) {
      this.#expectations.cancelDeletion(metadata.uid);
      if (isNotFound(error)) return;
      this.#events.report(owner, "Warning", "FailedDelete", `Error deleting: ${describeError(error)}`);
      throw error;
    }
    this.#events.report(owner, "Normal", "SuccessfulDelete", `Deleted pod: ${metadata.name}`);
  }

  /** Deletes the pods concurrently. Waits for all requests, then throws the first error, if any. */
  async deleteAll(owner: AnyObserved, pods: readonly ObservedPod[]): Promise<void> {
    const results = await Promise.allSettled(pods.map((pod) => this.delete(owner, pod)));
    const failed = results.find((result) => result.status === "rejected");
    if (failed !== undefined) throw failed.reason;
  }
}

/** Builds a pod from the owner's template. The pod's name starts with the owner's name. */
export function podFromTemplate(owner: AnyObserved, template: DeepReadonly<PodTemplateSpec> | undefined): Pod {
  const { metadata, spec } = mutableCopy(template ?? {});
  if (metadata !== undefined && annotatedImages(owner).length > 0)
    metadata.annotations = { ...metadata.annotations, [exactImagesAnnotation]: JSON.stringify(exactImagesOf(owner)) };
  return {
    metadata: {
      generateName: `${owner.metadata.name}-`,
      ...(owner.metadata.namespace === undefined ? {} : { namespace: owner.metadata.namespace }),
      ...(metadata?.labels === undefined ? {} : { labels: metadata.labels }),
      ...(metadata?.annotations === undefined ? {} : { annotations: metadata.annotations }),
      ...(metadata?.finalizers === undefined ? {} : { finalizers: metadata.finalizers }),
      ownerReferences: [controllerReference(owner)],
    },
    ...(spec === undefined ? {} : { spec }),
  };
}
