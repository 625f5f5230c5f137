/**
 * Adopts the objects that a Git source applied under an older Wherry release. Those releases did not store a deployment
 * record (the list of a deployment's objects).
 */
import type { Bundle } from "../deploy/bundle.ts";
import { keyOf } from "../deploy/manifest.ts";
import { commonProjectName, writeRecordFromLiveObjects } from "../deploy/record/adopt.ts";
import { isCreatedBy } from "../deploy/record/managers.ts";
import { observeObjects } from "../deploy/record/observe.ts";
import type { DeploymentId, RecordedObject } from "../deploy/record/record.ts";
import { targetKey } from "../deploy/record/workloads.ts";
import type { Inventory } from "./inventory.ts";
import type { AttemptContext } from "./load_commit.ts";
import type { SourceObject } from "./source.ts";
import type { StoredSource } from "./stored_source.ts";

/**
 * Fills in missing UIDs from the live objects, but only for objects that no other field manager has written. UIDs can
 * be missing after an interrupted apply, or after the source was removed and added again, which older releases required
 * for changing its URL.
 */
export async function withCreatedUids({ api, manager }: AttemptContext, objects: Inventory): Promise<Inventory> {
  const found = await observeObjects(
    api,
    objects.filter(({ uid }) => uid === undefined),
  );
  const created = found.filter(({ object }) => isCreatedBy(object, manager));
  const uids = new Map(created.map((one) => [targetKey(one), one.object.metadata?.uid]));
  return objects.map((one) => ({ ...one, uid: one.uid ?? uids.get(keyOf(one)) }));
}

/**
 * Writes the deployment record from the live objects, without reading the repository. This is needed if the source is
 * paused or its newest commit is not applied. Returns the name of the running Compose project, if any.
 */
export async function adoptLegacyProject(
  attempt: AttemptContext,
  { name, definition: { namespace, project } }: StoredSource,
  applied: readonly SourceObject[],
  previous: readonly RecordedObject[],
): Promise<string | undefined> {
  // Older releases chose between Compose and manifests for each commit, so only the live objects show which type is
  // deployed.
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
 * Returns the ID of the Compose project `project`, which an older release deployed, if `bundle` would replace it under
 * a different name. `project` may be the project's original name or the normalized name from its label.
 */
export function replacedLegacyProject(project: string | undefined, bundle: Bundle): DeploymentId | undefined {
  if (project === undefined || [bundle.project, bundle.projectName].includes(project)) return undefined;
  return { type: "compose", name: project, namespace: bundle.namespace };
}
