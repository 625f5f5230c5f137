import { type ControllerOptions, runController } from "../../client/controller.ts";
import type { Informer } from "../../client/informer.ts";
import { type AnyObserved, keyOf } from "../../client/object.ts";
import { WorkQueue } from "../../client/workqueue.ts";
import { type AnyKind, isPrimaryVersion, type KubeObject } from "../../kinds/kind.ts";
import { isConflict, isNotFound } from "../../kinds/meta/status_error.ts";
import type { KindRegistry } from "../../kinds/registry.ts";
import type { ControlContext } from "../context.ts";
import { setOwners } from "../ownership.ts";

const foregroundFinalizer = "foregroundDeletion";
const orphanFinalizer = "orphan";
const byOwnerUid = "ownerUid";

/** The state of one of an object's owners, named as in Kubernetes' garbage collector. */
export type OwnerState =
  /** The owner exists and is not waiting for its dependents. */
  | "solid"
  /** The owner does not exist. */
  | "absent"
  /** The owner is in foreground deletion, waiting for its dependents. */
  | "waiting";

export type CollectionPlan =
  | { readonly action: "keep" }
  /** Some owners are gone but others remain, so only the dangling references are removed. */
  | { readonly action: "release"; readonly ownerUids: readonly string[] }
  | { readonly action: "delete"; readonly policy: "Background" | "Foreground" | "Orphan" };

/** Decides what to do with an object, given the states of its owners. */
export function planGarbageCollection(
  object: AnyObserved,
  states: ReadonlyMap<string, OwnerState>,
  hasDependents: boolean,
): CollectionPlan {
  const nonSolidOwners = [...states].filter(([, state]) => state !== "solid").map(([uid]) => uid);
  if (states.size === 0 || nonSolidOwners.length === 0) return { action: "keep" };
  if (nonSolidOwners.length < states.size) return { action: "release", ownerUids: nonSolidOwners };
  const hasWaitingOwner = [...states.values()].includes("waiting");
  if (hasWaitingOwner && hasDependents) return { action: "delete", policy: "Foreground" };
  const { finalizers = [] } = object.metadata;
  if (finalizers.includes(orphanFinalizer)) return { action: "delete", policy: "Orphan" };
  return { action: "delete", policy: finalizers.includes(foregroundFinalizer) ? "Foreground" : "Background" };
}

interface ObjectLocation {
  readonly kind: AnyKind;
  readonly informer: Informer<KubeObject>;
  readonly key: string;
}

/**
 * Deletes objects whose owners are gone, and implements foreground and orphan deletion. If an owner is missing from the
 * cache, it counts as gone only after the API server confirms that.
 */
export function runGarbageCollector(
  context: ControlContext & { readonly kinds: KindRegistry },
  signal: AbortSignal,
): Promise<void> {
  const { client, informers, clock } = context;
  const queue = new WorkQueue(clock);
  const locations = new Map<string, ObjectLocation>();
  /** The watched kinds, keyed by apiVersion and plural. */
  const watched = new Map<string, { readonly kind: AnyKind; readonly informer: Informer<KubeObject> }>();

  const watchKind = (kind: AnyKind) => {
    const informer = informers.of(kind);
    watched.set(kindKey(kind), { kind, informer });
    informer.addIndex(byOwnerUid, ({ metadata }) => (metadata.ownerReferences ?? []).map(({ uid }) => uid));
    const track = (object: AnyObserved) => {
      const { uid, ownerReferences = [], deletionTimestamp } = object.metadata;
      locations.set(uid, { kind, informer, key: keyOf(object) });
      if (ownerReferences.length > 0 || deletionTimestamp !== undefined) queue.add(uid);
    };
    const enqueueOwnersOf = ({ metadata }: AnyObserved) => {
      for (const { uid } of metadata.ownerReferences ?? []) if (locations.has(uid)) queue.add(uid);
    };
    informer.on({
      add: track,
      update: (object, old) => {
        const { ownerReferences, deletionTimestamp, finalizers } = object.metadata;
        const before = old.metadata;
        const ownersChanged = JSON.stringify(ownerReferences) !== JSON.stringify(before.ownerReferences);
        if (ownersChanged) enqueueOwnersOf(old);
        const deletionChanged = deletionTimestamp !== before.deletionTimestamp;
        const finalizersChanged = JSON.stringify(finalizers) !== JSON.stringify(before.finalizers);
        if (ownersChanged || deletionChanged || finalizersChanged) track(object);
      },
      delete: (object) => {
        const { uid } = object.metadata;
        locations.delete(uid);
        enqueueOwnersOf(object);
        for (const dependent of dependentsOf(uid)) queue.add(dependent.metadata.uid);
      },
    });
  };

  const dependentsOf = (uid: string): AnyObserved[] =>
    [...watched.values()].flatMap(({ informer }) => informer.byIndex(byOwnerUid, uid));

  /** Starts and stops informers as CRDs are added and removed. */
  const syncKinds = () => {
    const served = new Map(
      context.kinds.kinds
        .filter((kind) => isCollectableKind(kind) && isPrimaryVersion(kind))
        .map((kind) => [kindKey(kind), kind]),
    );
    for (const [name, { kind }] of watched) {
      if (served.has(name)) continue;
      watched.delete(name);
      informers.drop(kind);
    }
    for (const [name, kind] of served) if (!watched.has(name)) watchKind(kind);
  };
  syncKinds();
  signal.addEventListener("abort", context.kinds.onChange(syncKinds), { once: true });

  const reconcile: ControllerOptions["reconcile"] = async (uid) => {
    const location = locations.get(uid);
    const object = location?.informer.byKey(location.key);
    if (location === undefined || object?.metadata.uid !== uid) return;
    const { deletionTimestamp, finalizers = [] } = object.metadata;
    if (deletionTimestamp !== undefined) {
      if (finalizers.includes(orphanFinalizer)) await orphanDependents(location.kind, object);
      else if (finalizers.includes(foregroundFinalizer)) await finishForegroundDeletion(location.kind, object);
      return;
    }
    if ((object.metadata.ownerReferences ?? []).length > 0) await collect(location.kind, object);
  };

  const collect = async (kind: AnyKind, cached: AnyObserved) => {
    const states = await ownerStates(cached);
    if ([...states.values()].every((state) => state === "solid")) return;
    const latest: AnyObserved = await client.get(kind, cached.metadata);
    if (latest.metadata.uid !== cached.metadata.uid || latest.metadata.deletionTimestamp !== undefined) return;
    const owners = latest.metadata.ownerReferences ?? [];
    if (owners.some(({ uid }) => !states.has(uid)) || owners.length !== states.size) {
      queue.addRateLimited(cached.metadata.uid);
      return;
    }
    const plan = planGarbageCollection(latest, states, dependentsOf(latest.metadata.uid).length > 0);
    if (plan.action === "release") {
      const remaining = owners.filter(({ uid }) => !plan.ownerUids.includes(uid));
      await setOwners(client, kind, latest, remaining);
    } else if (plan.action === "delete") {
      const { uid, resourceVersion } = latest.metadata;
      // The resourceVersion precondition prevents the deletion if an owner was added in the meantime.
      await client.delete(kind, latest.metadata, {
        preconditions: { uid, resourceVersion },
        propagationPolicy: plan.policy,
      });
    }
  };

  const ownerStates = async (object: AnyObserved): Promise<Map<string, OwnerState>> => {
    const states = new Map<string, OwnerState>();
    for (const { uid, apiVersion, kind: kindName, name } of object.metadata.ownerReferences ?? []) {
      const location = locations.get(uid);
      const kind = location?.kind ?? context.kinds.byKind(apiVersion, kindName);
      // Keep the object if its owner cannot be looked up. This happens in two cases:
      // - The owner's kind is not served at the moment.
      // - A cluster-scoped object refers to a namespaced owner.
      if (kind === undefined || (kind.namespaced && object.metadata.namespace === undefined)) {
        states.set(uid, "solid");
        continue;
      }
      const owner =
        location?.informer.byKey(location.key) ?? (await getIfExists(kind, object.metadata.namespace, name));
      const isInScope = !kind.namespaced || owner?.metadata.namespace === object.metadata.namespace;
      if (owner?.metadata.uid !== uid || !isInScope) states.set(uid, "absent");
      else states.set(uid, isDeletingDependents(owner) ? "waiting" : "solid");
    }
    return states;
  };

  const getIfExists = async (
    kind: AnyKind,
    namespace: string | undefined,
    name: string,
  ): Promise<AnyObserved | undefined> => {
    try {
      return await client.get(kind, { namespace, name });
    } catch (error) {
      if (isNotFound(error)) return undefined;
      throw error;
    }
  };

  const blockingDependentsOf = (uid: string): AnyObserved[] =>
    dependentsOf(uid).filter(({ metadata }) =>
      metadata.ownerReferences?.some((reference) => reference.uid === uid && reference.blockOwnerDeletion === true),
    );

  /** Whether `object` is in foreground deletion and waits, directly or transitively, for the object with this UID. */
  const waitsFor = (object: AnyObserved, uid: string): boolean => {
    const waiting = new Set([object]);
    for (const each of waiting) {
      if (!isDeletingDependents(each)) continue;
      if (each.metadata.uid === uid) return true;
      for (const blocker of blockingDependentsOf(each.metadata.uid)) waiting.add(blocker);
    }
    return false;
  };

  const finishForegroundDeletion = async (kind: AnyKind, owner: AnyObserved) => {
    const { uid } = owner.metadata;
    // An ownership cycle would deadlock, so do not wait for a dependent that is itself waiting for this owner.
    const blocking = blockingDependentsOf(uid).filter((dependent) => !waitsFor(dependent, uid));
    if (blocking.length === 0) await removeFinalizer(kind, owner, foregroundFinalizer);
    for (const { metadata } of blocking) if (metadata.deletionTimestamp === undefined) queue.add(metadata.uid);
  };

  /**
   * Removes this owner from the ownerReferences of its dependents. The dependents are listed from the API, because a
   * stale cache could miss one. That dependent would then be garbage-collected instead of orphaned.
   */
  const orphanDependents = async (kind: AnyKind, owner: AnyObserved) => {
    const { uid, namespace } = owner.metadata;
    for (const { kind: dependentKind } of watched.values()) {
      if (kind.namespaced && !dependentKind.namespaced) continue;
      const { items } = await client.listAll(dependentKind, kind.namespaced ? { namespace } : {});
      for (const item of items) {
        const owners = item.metadata.ownerReferences ?? [];
        const remaining = owners.filter((reference) => reference.uid !== uid);
        if (remaining.length === owners.length) continue;
        try {
          await setOwners(client, dependentKind, item, remaining);
        } catch (error) {
          if (!isNotFound(error)) throw error;
        }
      }
    }
    await removeFinalizer(kind, owner, orphanFinalizer);
  };

  const removeFinalizer = async (kind: AnyKind, object: AnyObserved, finalizer: string) => {
    const { uid, resourceVersion, finalizers = [] } = object.metadata;
    const remaining = finalizers.filter((each) => each !== finalizer);
    try {
      await client.patch(kind, object.metadata, "application/merge-patch+json", {
        metadata: { uid, resourceVersion, finalizers: remaining.length > 0 ? remaining : null },
      });
    } catch (error) {
      // A conflict means that the cache is stale, so try again later.
      if (!isConflict(error)) throw error;
      queue.addRateLimited(uid);
    }
  };

  const synced = [...watched.values()].map(({ informer }) => informer.synced);
  return runController({ ...context, name: "garbage-collector", queue, synced, workers: 5, reconcile }, signal);
}

function kindKey({ apiVersion, plural }: AnyKind): string {
  return `${apiVersion}/${plural}`;
}

function isDeletingDependents({ metadata }: AnyObserved): boolean {
  return metadata.deletionTimestamp !== undefined && metadata.finalizers?.includes(foregroundFinalizer) === true;
}

/**
 * Whether the garbage collector watches a kind. The kind must support list and watch. Events are skipped because they
 * are numerous and have no owners or dependents.
 */
function isCollectableKind({ kind, verbs }: AnyKind): boolean {
  return kind !== "Event" && (verbs === undefined || (verbs.includes("list") && verbs.includes("watch")));
}
