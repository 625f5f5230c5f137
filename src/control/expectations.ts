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
  readonly #created = new Map<string, Map<string, AnyObserved>>();
  readonly #deletedUids = new Set<string>();

  constructor(informer: Informer<T>) {
    this.#informer = informer;
    informer.on({
      update: (object) => {
        const { metadata } = asAnyObserved<T>(object);
        if (metadata.deletionTimestamp !== undefined) this.#deletedUids.delete(metadata.uid);
      },
      delete: (object) => this.#deletedUids.delete(asAnyObserved<T>(object).metadata.uid),
    });
  }

  /** Records that the controller has created `object` for an owner. */
  expectCreation(ownerKey: string, object: AnyObserved): void {
    const objects = this.#created.get(ownerKey) ?? new Map<string, AnyObserved>();
    objects.set(object.metadata.uid, object);
    this.#created.set(ownerKey, objects);
  }

  /**
   * Records an expected deletion. Call this before sending the request, because the watch event may arrive before the
   * response.
   */
  expectDeletion(uid: string): void {
    this.#deletedUids.add(uid);
  }

  /** Cancels an expected deletion. Call this if the request failed or got no response. */
  cancelDeletion(uid: string): void {
    this.#deletedUids.delete(uid);
  }

  isBeingDeleted(uid: string): boolean {
    return this.#deletedUids.has(uid);
  }

  /** Whether the cache shows everything that was created for the owner. */
  isSatisfied(ownerKey: string): boolean {
    const objects = this.#created.get(ownerKey);
    if (objects === undefined) return true;
    for (const [uid, object] of objects) if (this.#informer.hasSeen(object)) objects.delete(uid);
    if (objects.size > 0) return false;
    this.#created.delete(ownerKey);
    return true;
  }

  forget(ownerKey: string): void {
    this.#created.delete(ownerKey);
  }
}
