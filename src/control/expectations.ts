import type { Informer } from "../client/informer.ts";
import { type AnyObserved, asAnyObserved } from "../client/object.ts";
import type { KubeObject } from "../kinds/kind.ts";

/**
 * Tracks the writes that a controller has sent but that its cache does not show yet, so that the controller does not
 * repeat them. Kubernetes calls these expectations. Unlike Kubernetes, this class tracks each object instead of a
 * count, so it needs no timeout.
 *
 * A create is observed when the cache holds the object or has reached a later resourceVersion. A delete is observed
 * when the cache shows the object as terminating or gone.
 */
export class Expectations<T extends KubeObject> {
  readonly #informer: Informer<T>;
  /** The created objects, by owner key and then by UID. */
  readonly #pendingCreations = new Map<string, Map<string, AnyObserved>>();
  readonly #pendingDeletionUids = new Set<string>();

  constructor(informer: Informer<T>) {
    this.#informer = informer;
    informer.on({
      update: (object) => {
        const { metadata } = asAnyObserved<T>(object);
        if (metadata.deletionTimestamp !== undefined) this.#pendingDeletionUids.delete(metadata.uid);
      },
      delete: (object) => this.#pendingDeletionUids.delete(asAnyObserved<T>(object).metadata.uid),
    });
  }

  /** Records that the controller has created `object` for an owner. */
  expectCreation(ownerKey: string, object: AnyObserved): void {
    const objects = this.#pendingCreations.get(ownerKey) ?? new Map<string, AnyObserved>();
    objects.set(object.metadata.uid, object);
    this.#pendingCreations.set(ownerKey, objects);
  }

  /**
   * Records an expected deletion. Call this before sending the request, because the watch event may arrive before the
   * response.
   */
  expectDeletion(uid: string): void {
    this.#pendingDeletionUids.add(uid);
  }

  /** Cancels an expected deletion. Call this if the request failed or got no response. */
  cancelDeletion(uid: string): void {
    this.#pendingDeletionUids.delete(uid);
  }

  isBeingDeleted(uid: string): boolean {
    return this.#pendingDeletionUids.has(uid);
  }

  /** Whether the cache shows everything that was created for the owner. */
  isSatisfied(ownerKey: string): boolean {
    const objects = this.#pendingCreations.get(ownerKey);
    if (objects === undefined) return true;
    for (const [uid, object] of objects) if (this.#informer.hasSeen(object)) objects.delete(uid);
    if (objects.size > 0) return false;
    this.#pendingCreations.delete(ownerKey);
    return true;
  }

  forget(ownerKey: string): void {
    this.#pendingCreations.delete(ownerKey);
  }
}
