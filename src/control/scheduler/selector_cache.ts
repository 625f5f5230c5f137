import { type LabelRequirements, matchesLabels, requirementsOf } from "../../kinds/meta/label_selector.ts";
import type { LabelSelector } from "../../kinds/meta/meta.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";

type Labels = Readonly<Record<string, string>> | undefined;

/** Caches parsed selectors, because scheduling one pod matches the same selectors against all existing pods. */
const requirementsCache = new WeakMap<DeepReadonly<LabelSelector>, LabelRequirements>();

/** Like `matchesSelector`, but cached. The selector must be immutable, as in an informer's objects. */
export function matchesSelectorCached(selector: DeepReadonly<LabelSelector> | undefined, labels: Labels): boolean {
  if (selector === undefined) return false;
  let requirements = requirementsCache.get(selector);
  if (requirements === undefined) {
    requirements = requirementsOf(selector) ?? [];
    requirementsCache.set(selector, requirements);
  }
  return matchesLabels(requirements, labels);
}
