/** Names the variables that a rollback changes, because it also brings back a secret that was replaced since. */

import type { RestClient } from "../../../client/rest/api_connection.ts";
import { resolveBundle } from "../../load/resolve_bundle.ts";
import { ownUserNames } from "../../model/record/current_user.ts";
import type { DeploymentId } from "../../model/record/record.ts";
import { type ReleaseContent, readContent } from "../../model/releases/content.ts";
import { readReleases } from "../../model/releases/ledger.ts";
import { appliedReleases, type Release } from "../../model/releases/release.ts";
import type { Variables } from "../../plan/restored_variable_notes.ts";
import { changedNames, variablesIn } from "../../plan/restored_variable_notes.ts";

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
