import { type ControllerOptions, runController } from "../../client/controller.ts";
import { keyOf } from "../../client/object.ts";
import { WorkQueue } from "../../client/workqueue.ts";
import { rfc3339 } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import { type Namespace, type NamespaceCondition, namespaceKind } from "../../kinds/core/namespace.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { type AnyKind, isPrimaryVersion, mutableCopy, type Observed } from "../../kinds/kind.ts";
import { isConflict, StatusError } from "../../kinds/meta/status_error.ts";
import type { KindRegistry } from "../../kinds/registry.ts";
import type { ControlContext } from "../context.ts";
import { jsonEqual } from "../json_equal.ts";

const finalizer = "kubernetes";

/** The objects of one kind that still exist in a terminating namespace after their deletion was requested. */
export interface RemainingObjects {
  /** The plural and the group, such as "pods." or "deployments.apps". */
  readonly resource: string;
  readonly count: number;
  /** The number of objects that have each finalizer. */
  readonly finalizers: ReadonlyMap<string, number>;
  readonly error?: string;
}

/** The conditions of a terminating namespace, with Kubernetes' reasons and messages. */
export function namespaceConditions(
  oldConditions: Observed<Namespace>["status"]["conditions"],
  remainingByKind: readonly RemainingObjects[],
  nowMs: number,
): NamespaceCondition[] {
  const errors = remainingByKind.flatMap(({ error }) => error ?? []);
  const remaining = remainingByKind.filter(({ count }) => count > 0);
  const finalizers = new Map<string, number>();
  for (const each of remaining)
    for (const [name, count] of each.finalizers) finalizers.set(name, (finalizers.get(name) ?? 0) + count);
  const resourceMessages = remaining.map(({ resource, count }) => `${resource} has ${count} resource instances`).sort();
  const finalizerMessages = [...finalizers].map(([name, count]) => `${name} in ${count} resource instances`).sort();
  const desired: readonly [type: string, bad: boolean, reason: string, message: string][] = [
    ["NamespaceDeletionDiscoveryFailure", false, "ResourcesDiscovered", "All resources successfully discovered"],
    [
      "NamespaceDeletionGroupVersionParsingFailure",
      false,
      "ParsedGroupVersions",
      "All legacy kube types successfully parsed",
    ],
    errors.length > 0
      ? [
          "NamespaceDeletionContentFailure",
          true,
          "ContentDeletionFailed",
          `Failed to delete all resource types, ${errors.length} remaining: ${errors.join(", ")}`,
        ]
      : [
          "NamespaceDeletionContentFailure",
          false,
          "ContentDeleted",
          "All content successfully deleted, may be waiting on finalization",
        ],
    resourceMessages.length > 0
      ? [
          "NamespaceContentRemaining",
          true,
          "SomeResourcesRemain",
          `Some resources are remaining: ${resourceMessages.join(", ")}`,
        ]
      : ["NamespaceContentRemaining", false, "ContentRemoved", "All content successfully removed"],
    finalizerMessages.length > 0
      ? [
          "NamespaceFinalizersRemaining",
          true,
          "SomeFinalizersRemain",
          `Some content in the namespace has finalizers remaining: ${finalizerMessages.join(", ")}`,
        ]
      : ["NamespaceFinalizersRemaining", false, "ContentHasNoFinalizers", "All content-preserving finalizers finished"],
  ];
  return desired.map(([type, isFailing, reason, message]) => {
    const status = isFailing ? "True" : "False";
    const old = oldConditions?.find((condition) => condition.type === type);
    const since = old?.status === status ? old.lastTransitionTime : undefined;
    return { type, status, reason, message, lastTransitionTime: since ?? rfc3339(nowMs) };
  });
}

/**
 * Deletes the contents of terminating namespaces, starting with the pods, and then removes the namespace's finalizer.
 */
export function runNamespaceController(
  context: ControlContext & { readonly kinds: KindRegistry },
  signal: AbortSignal,
): Promise<void> {
  const { client, informers, clock } = context;
  const namespaces = informers.of(namespaceKind);
  const queue = new WorkQueue(clock);
  const enqueue = (namespace: Observed<Namespace>) => {
    if (namespace.metadata.deletionTimestamp !== undefined) queue.add(keyOf(namespace));
  };
  /** The UIDs of the terminating namespaces whose objects have been saved for `wherry undelete`. */
  const uidsSavedForUndelete = new Set<string>();
  namespaces.on({
    add: enqueue,
    update: enqueue,
    delete: ({ metadata }) => void uidsSavedForUndelete.delete(metadata.uid),
  });

  const deleteAllOf = async (kind: AnyKind, namespace: string): Promise<RemainingObjects> => {
    const resource = `${kind.plural}.${kind.group}`;
    const noFinalizers = new Map<string, number>();
    try {
      await client.deleteCollection(kind, { namespace }, { propagationPolicy: "Background" });
      const { items } = await client.listAll(kind, { namespace });
      const finalizers = new Map<string, number>();
      for (const { metadata } of items)
        for (const name of metadata.finalizers ?? []) finalizers.set(name, (finalizers.get(name) ?? 0) + 1);
      return { resource, count: items.length, finalizers };
    } catch (error) {
      // A kind that is no longer served, or cannot be listed or deleted, does not block the deletion.
      if (error instanceof StatusError && (error.code === 404 || error.code === 405))
        return { resource, count: 0, finalizers: noFinalizers };
      return { resource, count: 0, finalizers: noFinalizers, error: describeError(error) };
    }
  };

  const reconcile: ControllerOptions["reconcile"] = async (name) => {
    const namespace = namespaces.get(undefined, name);
    if (namespace?.metadata.deletionTimestamp === undefined) return;
    if (!namespace.spec.finalizers?.includes(finalizer)) return;
    const kinds = context.kinds.kinds.filter(
      (kind) => kind.namespaced && isPrimaryVersion(kind) && supportsListAndDelete(kind),
    );
    // Save the objects for `wherry undelete` before deleting any. Skip this if the namespace has status conditions,
    // because they show that an earlier reconcile has already started deleting.
    if (!uidsSavedForUndelete.has(namespace.metadata.uid) && !namespace.status.conditions?.length) {
      await context.deletionHooks?.saveNamespace(namespace, kinds);
      uidsSavedForUndelete.add(namespace.metadata.uid);
    }
    // Delete pods first, because a terminating pod still needs its ServiceAccount, policies and claims.
    let remainingByKind = [await deleteAllOf(podKind, name)];
    if (!hasRemainingContent(remainingByKind))
      remainingByKind = await Promise.all(kinds.map((kind) => deleteAllOf(kind, name)));
    const hasContent = hasRemainingContent(remainingByKind);
    const conditions = namespaceConditions(namespace.status.conditions, remainingByKind, clock.now());
    let latest = namespace;
    if (hasContent && !jsonEqual(conditions, namespace.status.conditions ?? [])) {
      const copy = mutableCopy(namespace);
      copy.status.conditions = conditions;
      try {
        latest = await client.updateStatus(namespaceKind, copy);
      } catch (error) {
        if (!isConflict(error)) throw error;
      }
    }
    if (hasContent) return { requeueAfterMs: 1000 };
    const copy = mutableCopy(latest);
    copy.spec.finalizers = copy.spec.finalizers?.filter((each) => each !== finalizer);
    await client.updateSubresource(namespaceKind, "finalize", copy);
    return undefined;
  };

  return runController(
    { ...context, name: "namespace-controller", queue, synced: [namespaces.synced], workers: 3, reconcile },
    signal,
  );
}

function hasRemainingContent(remainingByKind: readonly RemainingObjects[]): boolean {
  return remainingByKind.some(({ count, error }) => count > 0 || error !== undefined);
}

function supportsListAndDelete({ verbs }: AnyKind): boolean {
  return (
    verbs === undefined || (verbs.includes("list") && (verbs.includes("deletecollection") || verbs.includes("delete")))
  );
}
