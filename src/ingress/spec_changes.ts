import type { Informer } from "../client/informer.ts";
import { anyObserved } from "../client/object.ts";
import type { KubeObject } from "../kinds/kind.ts";

/**
 * Calls `changed` when an object's desired state changes. Status updates are ignored, because they only reflect what is
 * served.
 */
export function onSpecChange<T extends KubeObject>(informer: Informer<T>, changed: () => void): void {
  informer.on({
    add: changed,
    update(object, old) {
      const [{ metadata: a }, { metadata: b }] = [anyObserved<T>(object), anyObserved<T>(old)];
      if (a.generation !== b.generation || JSON.stringify(a.annotations) !== JSON.stringify(b.annotations)) changed();
    },
    delete: changed,
  });
}
