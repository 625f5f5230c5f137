/**
 * Creates the missing deployment record (the stored list of a deployment's objects) for a Git source that was deployed
 * by a version before 0.2.1. No pod is restarted.
 */
import { query, resourcePath } from "../../client/rest/api_connection.ts";
import { objectName } from "../compose/project/names.ts";
import type { DeployContext } from "../model/api/context.ts";
import type { Bundle } from "../model/bundle.ts";
import type { LiveObject } from "../model/objects/manifest.ts";
import { keyOf } from "../model/objects/manifest.ts";
import { isTopLevelWorkload, projectOf, targetKey } from "../model/objects/workloads.ts";
import { appliedByAnnotationToAdd } from "../model/record/membership.ts";
import type { DeploymentId, DeploymentRecord, Owner } from "../model/record/record.ts";
import { ignoreForbiddenOrNotFound, readRecord, writeRecord } from "../model/record/store.ts";
import { planDeploy } from "../plan/deploy.ts";
import type { ClusterSnapshot, PlanOptions } from "../plan/facts/plan.ts";
import { observe } from "./observe/observe.ts";

type Writer = Pick<DeployContext, "api" | "manager">;

/**
 * Writes the record for objects that are already applied. The only other change is the annotation that marks each
 * object as part of the deployment.
 */
export async function writeRecordFromBundle(writer: Writer, bundle: Bundle, options: PlanOptions): Promise<void> {
  const observed = await observe(writer.api, bundle, options);
  const plan = planDeploy(observed, bundle, options);
  // Store the planned record only if the cluster already matches the plan. Otherwise store the record that was derived
  // from the live objects. For example, versions before 0.2.1 left generated variables empty. The planned record would
  // claim that these variables are set, so no later deploy would generate their values.
  const planMatchesCluster = plan.hazards.length === 0 && Object.keys(bundle.generated ?? {}).length === 0;
  await annotateAndWriteRecord(writer, observed, planMatchesCluster ? plan.record : observed.record);
}

/**
 * Returns the name of the Compose project that all of the workloads belong to, or undefined if there is no such
 * project. The workloads' label holds only the normalized name, such as "my-app". If `expectedName` is another spelling
 * of that name, such as "my_app", that spelling is returned.
 */
export function commonProjectName(
  objects: readonly LiveObject[],
  expectedName: string | undefined,
): string | undefined {
  const [label, ...others] = objects.filter(isTopLevelWorkload).map(projectOf);
  if (others.some((one) => one !== label)) return undefined;
  return expectedName !== undefined && objectName(expectedName) === label ? expectedName : label;
}

/**
 * Writes a record that is derived from the live state of the `previouslyApplied` objects, without reading the source's
 * files. An existing record is not changed.
 */
export async function writeRecordFromLiveObjects(
  writer: Writer,
  id: DeploymentId,
  owner: Owner,
  previouslyApplied: PlanOptions["previous"],
): Promise<void> {
  if ((await readRecord(writer.api, id)) !== undefined) return;
  const { type, name, namespace } = id;
  const names = type === "compose" ? { project: objectName(name), projectName: name } : { name };
  const bundle = { ...names, namespace, owner, manifests: [], services: [], declared: [], notes: [] };
  const observed = await observe(writer.api, bundle, { previous: previouslyApplied });
  await annotateAndWriteRecord(writer, observed, observed.record);
}

async function annotateAndWriteRecord(
  { api, manager }: Writer,
  { objects }: ClusterSnapshot,
  record: DeploymentRecord | undefined,
) {
  if (record === undefined) return;
  const keys = new Set(record.objects.map(keyOf));
  for (const live of objects.filter((one) => keys.has(targetKey(one)))) {
    const annotations = appliedByAnnotationToAdd(record.id, live, live.object);
    if (annotations === undefined) continue;
    await api
      .json({
        method: "PATCH",
        path: resourcePath(live.kind, live.namespace, live.name),
        query: query({ fieldManager: manager }),
        contentType: "application/merge-patch+json",
        body: { metadata: { uid: live.object.metadata?.uid, annotations } },
      })
      .catch(ignoreForbiddenOrNotFound);
  }
  await writeRecord(api, record);
}
