/** Names the variables that a rollback changes, because it also brings back a secret that was replaced since. */
import { type Note, noteOf } from "../../../wherry_api/deploy/note.ts";
import type { Comparison } from "../plan/comparison.ts";
import type { LiveObject } from "../plan/plan.ts";
import { variablesOf } from "../record/variables.ts";
import { containersOf } from "../record/workloads.ts";
import { parseSettingsSecret, settingsLabel } from "../settings/saved.ts";

type Variables = ReadonlyMap<string, string | undefined>;

/** Returns the variables of each of a workload's containers, or those that the app's settings have saved. */
function variablesIn({ object, namespace }: LiveObject, objects: readonly LiveObject[]): Map<string, Variables> {
  if (object.metadata?.labels?.[settingsLabel] !== undefined)
    return new Map([["", new Map(Object.entries(parseSettingsSecret(object)?.variables ?? {}))]]);
  return new Map(containersOf(object).map((one) => [one.name, variablesOf(one, namespace, objects)]));
}

export function restoredVariableNotes({ observed, bundle, manifestsToApply, liveOf }: Comparison): Note[] {
  if (bundle.copyOf !== "release") return [];
  const objectsAfter = [...manifestsToApply, ...observed.objects];
  const changed = manifestsToApply.flatMap((manifest) => {
    const live = liveOf(manifest);
    if (live === undefined) return [];
    const present = variablesIn(live, observed.objects);
    return [...variablesIn(manifest, objectsAfter)].flatMap(([container, after]) => {
      const before = present.get(container) ?? after;
      return [...before.keys(), ...after.keys()].filter((name) => before.get(name) !== after.get(name));
    });
  });
  const names = [...new Set(changed)].sort().join(", ");
  return names === "" ? [] : [noteOf`VariablesRestored: this rollback changes the variables ${names}`];
}
