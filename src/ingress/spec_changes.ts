import type { Informer } from "../client/informer.ts";
import { asAnyObserved } from "../client/object.ts";
import type { KubeObject, Observed } from "../kinds/kind.ts";

/**
 * Calls `onChange` when an object is added or deleted, or its spec or annotations change. Status updates are ignored,
 * because they do not affect routing.
 */
export function onSpecChange<T extends KubeObject>(
  informer: Informer<T>,
  onChange: () => void,
  onAdd: (object: Observed<T>) => void = () => onChange(),
): void {
  informer.on({
    add: onAdd,
    update(object, old) {
      const { metadata: a } = asAnyObserved<T>(object);
      const { metadata: b } = asAnyObserved<T>(old);
      if (a.generation !== b.generation || JSON.stringify(a.annotations) !== JSON.stringify(b.annotations)) onChange();
    },
    delete: () => onChange(),
  });
}
