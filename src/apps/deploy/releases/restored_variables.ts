/** Names the variables that a rollback changes, because it also brings back a secret that was replaced since. */

import type { RestClient } from "../../../client/rest/api_connection.ts";
import { type Note, noteOf } from "../../../wherry_api/deploy/note.ts";
import { resolveBundle } from "../bundle.ts";
import { ownUserNames } from "../current_user.ts";
import type { Comparison } from "../plan/comparison.ts";
import type { LiveObject } from "../plan/plan.ts";
import type { DeploymentId } from "../record/record.ts";
import { variablesOf } from "../record/variables.ts";
import { containersOf } from "../record/workloads.ts";
import { parseSettingsSecret, settingsLabel } from "../settings/saved.ts";
import { type ReleaseContent, readContent } from "./content.ts";
import { readReleases } from "./ledger.ts";
import { appliedReleases, type Release } from "./release.ts";

type Variables = ReadonlyMap<string, string | undefined>;

/** Returns the variables of each of a workload's containers, or those that the app's settings have saved. */
function variablesIn({ object, namespace }: LiveObject, objects: readonly LiveObject[]): Map<string, Variables> {
  if (object.metadata?.labels?.[settingsLabel] !== undefined)
    return new Map([["", new Map(Object.entries(parseSettingsSecret(object)?.variables ?? {}))]]);
  return new Map(containersOf(object).map((one) => [one.name, variablesOf(one, namespace, objects)]));
}

/** Maps OBJECT/CONTAINER to the variables that a release gave it. */
async function variablesOfRelease(
  api: RestClient,
  content: ReleaseContent,
  namespace: string,
): Promise<Map<string, Variables>> {
  const stored = content.objects.map((object) => ({ source: "a release", object }));
  const read = { objects: stored, project: undefined, services: [], notes: [], variables: [], missingFiles: [] };
  const { manifests: objects } = await resolveBundle(api, read, namespace);
  return new Map(
    objects.flatMap((one) =>
      [...variablesIn(one, objects)].map(([container, variables]) => [`${one.name}/${container}`, variables] as const),
    ),
  );
}

function changedNames(before: Map<string, Variables>, after: Map<string, Variables>): string[] {
  return [...after].flatMap(([container, next]) => {
    const previous = before.get(container) ?? next;
    return [...previous.keys(), ...next.keys()].filter((name) => previous.get(name) !== next.get(name));
  });
}

/** Finds the variables that a rollback to `target` would change, and that another user was the last to change. */
export async function variablesChangedByOthers(api: RestClient, id: DeploymentId, target: number): Promise<string[]> {
  const ownNames = await ownUserNames(api);
  const releases = appliedReleases(await readReleases(api, id)).filter(({ number }) => number >= target);
  const history: { readonly release: Release; readonly variables: Map<string, Variables> }[] = [];
  for (const release of releases.toReversed()) {
    const content = await readContent(api, id, release.number);
    if (content !== undefined)
      history.push({ release, variables: await variablesOfRelease(api, content, id.namespace) });
  }
  const [first, ...later] = history;
  if (first === undefined) return [];
  const authors = new Map<string, string>();
  let present = first.variables;
  for (const { release, variables } of later) {
    for (const name of changedNames(present, variables)) authors.set(name, release.user);
    present = variables;
  }
  return [...new Set(changedNames(present, first.variables))]
    .filter((name) => !ownNames.includes(authors.get(name) ?? ""))
    .sort();
}

export function restoredVariableNotes({ observed, bundle, manifestsToApply, liveOf }: Comparison): Note[] {
  if (bundle.copyOf !== "release") return [];
  const objectsAfter = [...manifestsToApply, ...observed.objects];
  const changed = manifestsToApply.flatMap((manifest) => {
    const live = liveOf(manifest);
    if (live === undefined) return [];
    return changedNames(variablesIn(live, observed.objects), variablesIn(manifest, objectsAfter));
  });
  const names = [...new Set(changed)].sort().join(", ");
  return names === "" ? [] : [noteOf`VariablesRestored: this rollback changes the variables ${names}`];
}
