/**
 * Adopts the objects that a Git source applied under a version before 0.2.1. Those releases did not store a deployment
 * record (the list of a deployment's objects).
 */

import { commonProjectName, writeRecordFromLiveObjects } from "../../check/adopt.ts";
import { observeObjects } from "../../check/observe/observe.ts";
import type { Bundle } from "../../model/bundle.ts";
import { keyOf } from "../../model/objects/manifest.ts";
import { targetKey } from "../../model/objects/workloads.ts";
import { isCreatedBy } from "../../model/record/managers.ts";
import type { DeploymentId, RecordedObject } from "../../model/record/record.ts";
import type { Inventory } from "../definition/inventory.ts";
import type { SourceObject } from "../definition/source.ts";
import type { StoredSource } from "../definition/stored_source.ts";
import type { AttemptContext } from "./load_commit.ts";

/**
 * Fills in missing UIDs from the live objects. An object is skipped unless its managedFields suggest that this source
 * created it.
 *
 * UIDs can be missing after an interrupted apply, or after the source was removed and added again. Before 0.2.1, that
 * was the only way to change a source's URL.
 */
export async function withMissingUidsFilledIn(
  { api, manager }: AttemptContext,
  objects: Inventory,
): Promise<Inventory> {
  const found = await observeObjects(
    api,
    objects.filter(({ uid }) => uid === undefined),
  );
  const created = found.filter(({ object }) => isCreatedBy(object, manager));
  const uids = new Map(created.map((one) => [targetKey(one), one.object.metadata?.uid]));
  return objects.map((one) => ({ ...one, uid: one.uid ?? uids.get(keyOf(one)) }));
}

/**
 * Writes the deployment record from the live objects, without reading the repository. A source therefore gets its
 * record even if it is paused or its newest commit is not applied. Returns the name of the running Compose project, if
 * any.
 */
export async function adoptLegacyProject(
  attempt: AttemptContext,
  { name, definition: { namespace, project } }: StoredSource,
  applied: readonly SourceObject[],
  previous: readonly RecordedObject[],
): Promise<string | undefined> {
  // Use the live objects to tell whether the source deployed a Compose project or plain manifests. The source's
  // settings do not tell, because versions before 0.2.1 detected the type separately for each commit.
  const projectName = commonProjectName(await observeObjects(attempt.api, applied), project);
  const id = {
    type: projectName === undefined ? "manifests" : "compose",
    name: projectName ?? name,
    namespace,
  } as const;
  await writeRecordFromLiveObjects(attempt, id, { type: "source", name }, previous);
  return projectName;
}

/**
 * Detects whether `bundle` replaces a Compose project that a version before 0.2.1 deployed under a different name. If
 * so, returns the old project's ID. `project` is the old project's name, either as originally written or as normalized
 * for its label.
 */
export function replacedLegacyProject(project: string | undefined, bundle: Bundle): DeploymentId | undefined {
  if (project === undefined || [bundle.project, bundle.projectName].includes(project)) return undefined;
  return { type: "compose", name: project, namespace: bundle.namespace };
}
