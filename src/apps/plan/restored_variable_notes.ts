/** Names the variables that a rollback changes. */

import { type Note, noteOf } from "../../wherry_api/deploy/note.ts";
import { isRuntimeVariable } from "../compose/source_code/runtime_limits.ts";
import type { LiveObject } from "../model/objects/manifest.ts";
import { containersOf } from "../model/objects/workloads.ts";
import { variablesOf } from "../model/record/variables.ts";
import { parseSettingsSecret, settingsLabel } from "../model/settings/saved.ts";
import type { Comparison } from "./facts/comparison.ts";

export function restoredVariableNotes({ observed, bundle, manifestsToApply, liveOf }: Comparison): Note[] {
  if (bundle.copyOf !== "release") return [];
  const objectsAfter = [...manifestsToApply, ...observed.objects];
  const changed = manifestsToApply.flatMap((manifest) => {
    const live = liveOf(manifest);
    if (live === undefined) return [];
    const names = changedNames(variablesIn(live, observed.objects), variablesIn(manifest, objectsAfter));
    // These follow a generated app's limits. If the owner has set one, the saved settings name it.
    const isGenerated = observed.record?.services.some((one) => one.workload === live.name && one.description?.recipe);
    return names.filter((name) => !(isGenerated && isRuntimeVariable(name)));
  });
  const names = [...new Set(changed)].sort().join(", ");
  return names === "" ? [] : [noteOf`VariablesRestored: this rollback changes the variables ${names}`];
}

export type Variables = ReadonlyMap<string, string | undefined>;

/** Returns the variables of each of a workload's containers, or those that the app's settings have saved. */
export function variablesIn({ object, namespace }: LiveObject, objects: readonly LiveObject[]): Map<string, Variables> {
  if (object.metadata?.labels?.[settingsLabel] !== undefined)
    return new Map([["", new Map(Object.entries(parseSettingsSecret(object)?.variables ?? {}))]]);
  return new Map(containersOf(object).map((one) => [one.name, variablesOf(one, namespace, objects)]));
}

export function changedNames(before: Map<string, Variables>, after: Map<string, Variables>): string[] {
  return [...after].flatMap(([container, next]) => {
    const previous = before.get(container) ?? next;
    return [...previous.keys(), ...next.keys()].filter((name) => previous.get(name) !== next.get(name));
  });
}
