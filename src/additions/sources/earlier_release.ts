/** Adopts the objects that a source applied under an earlier release, which kept no records. */
import type { Bundle } from "../deploy/bundle.ts";
import { keyOf } from "../deploy/manifest.ts";
import { recordRunning, runningProject } from "../deploy/record/adopt.ts";
import { isCreatedBy } from "../deploy/record/managers.ts";
import { observeObjects } from "../deploy/record/observe.ts";
import type { DeploymentId, RecordedObject } from "../deploy/record/record.ts";
import { targetKey } from "../deploy/record/workloads.ts";
import type { Inventory } from "./inventory.ts";
import type { Attempt } from "./load_commit.ts";
import type { SourceObject } from "./source.ts";
import type { StoredSource } from "./stored_source.ts";

/**
 * Adds the UIDs of the listed objects that only this source has written. They are missing after an interrupted apply,
 * and if the source was removed and added again, which was the only way to change its URL.
 */
export async function withCreatedUids({ api, manager }: Attempt, objects: Inventory): Promise<Inventory> {
  const found = await observeObjects(
    api,
    objects.filter(({ uid }) => uid === undefined),
  );
  const created = found.filter(({ object }) => isCreatedBy(object, manager));
  const uids = new Map(created.map((one) => [targetKey(one), one.object.metadata?.uid]));
  return objects.map((one) => ({ ...one, uid: one.uid ?? uids.get(keyOf(one)) }));
}

/**
 * Writes a record without the repository, for a source that is paused or whose newest commit is not applied. Resolves
 * to the name of the Compose project that runs, if there is one.
 */
export async function recordWithoutCommit(
  attempt: Attempt,
  { name, definition: { namespace, project } }: StoredSource,
  applied: readonly SourceObject[],
  previous: readonly RecordedObject[],
): Promise<string | undefined> {
  // An earlier release chose Compose or manifests at each commit, so only the objects show which one runs.
  const exactName = runningProject(await observeObjects(attempt.api, applied), project);
  const id = { type: exactName === undefined ? "manifests" : "compose", name: exactName ?? name, namespace } as const;
  await recordRunning(attempt, id, { type: "source", name }, previous);
  return exactName;
}

/**
 * The deployment that `bundle` would replace. `project` may be the exact name or the label, which has no underscores.
 */
export function earlierDeployment(project: string | undefined, bundle: Bundle): DeploymentId | undefined {
  if (project === undefined || [bundle.project, bundle.projectName].includes(project)) return undefined;
  return { type: "compose", name: project, namespace: bundle.namespace };
}
