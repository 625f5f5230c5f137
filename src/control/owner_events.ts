import type { Informer } from "../client/informer.ts";
import { asAnyObserved, keyOf } from "../client/object.ts";
import type { WorkQueue } from "../client/workqueue.ts";
import type { Kind, KubeObject, Observed } from "../kinds/kind.ts";
import { controllerOf } from "./ownership.ts";

export interface EnqueueOwnersOptions<Owner extends KubeObject, Owned extends KubeObject> {
  readonly queue: WorkQueue;
  readonly kind: Kind<Owner>;
  readonly owners: Informer<Owner>;
  readonly owned: Informer<Owned>;
  /** Whether the owner would adopt an object that has no controller. */
  mayAdopt(owner: Observed<Owner>, object: Observed<Owned>): boolean;
  /** The delay used to batch changes of owned objects. If absent, the owner is enqueued immediately. */
  readonly batchMs?: number;
}

/**
 * Registers event handlers that enqueue an owner whenever one of these objects changes:
 * - the owner itself
 * - an object that the owner controls, or controlled until this change
 * - an orphan that the owner may adopt
 * Returns a function that enqueues the owners of a given object.
 */
export function enqueueOwnersOnChange<Owner extends KubeObject, Owned extends KubeObject>(
  options: EnqueueOwnersOptions<Owner, Owned>,
): (object: Observed<Owned>) => void {
  const { queue, kind, owners, owned, mayAdopt, batchMs } = options;
  const enqueue = (owner: Observed<Owner>) => queue.add(keyOf(asAnyObserved<Owner>(owner)));
  owners.on({ add: enqueue, update: enqueue, delete: enqueue });
  const ownerOf = (object: Observed<Owned>) => controllerOf(asAnyObserved<Owned>(object));
  const enqueueOwner = (object: Observed<Owned>) => {
    const { namespace } = asAnyObserved<Owned>(object).metadata;
    const owner = ownerOf(object);
    if (owner === undefined) {
      for (const each of owners.list(namespace)) if (mayAdopt(each, object)) enqueue(each);
    } else if (owner.kind === kind.kind) {
      const key = keyOf({ metadata: { namespace, name: owner.name } });
      if (batchMs === undefined) queue.add(key);
      else queue.addAfter(key, batchMs);
    }
  };
  owned.on({
    add: enqueueOwner,
    update: (object, old) => {
      if (ownerOf(old)?.uid !== ownerOf(object)?.uid) enqueueOwner(old);
      enqueueOwner(object);
    },
    delete: enqueueOwner,
  });
  return enqueueOwner;
}
