/**
 * Checks whether a live object is marked (by a label or an annotation) as belonging to a deployment. Each deployment
 * also has a record, a ConfigMap that lists its objects. That list alone cannot be trusted, because anyone who can edit
 * the ConfigMap could add any object to it.
 */
import type { AnyObject } from "../../../client/rest/object.ts";
import { objectName } from "../../compose/project/names.ts";
import type { LiveObject } from "../objects/manifest.ts";
import { keyOf, type Target } from "../objects/manifest.ts";
import { projectOf, targetKey } from "../objects/workloads.ts";
import type { DeploymentId, DeploymentRecord } from "./record.ts";

/**
 * The annotation that lists the deployments that applied the object, separated by commas. Only deployments of plain
 * manifests set it. Compose projects use their project label instead.
 */
export const appliedByAnnotation = "wherry.io/applied-by";

/**
 * Returns the deployment's entry in the annotation: NAME if the object is in the deployment's namespace, and otherwise
 * NAMESPACE/NAME. The short form stays valid if the namespace is restored under another name.
 */
const appliedByEntryFor = (id: DeploymentId, { namespace }: Target) =>
  namespace === id.namespace ? id.name : `${id.namespace}/${id.name}`;

const appliedByEntriesOf = (object: AnyObject | undefined) =>
  (object?.metadata?.annotations?.[appliedByAnnotation] ?? "").split(",").filter(Boolean);

export function isMemberOf(id: DeploymentId, live: LiveObject): boolean {
  if (id.type === "compose") return live.namespace === id.namespace && projectOf(live) === objectName(id.name);
  return appliedByEntriesOf(live.object).includes(appliedByEntryFor(id, live));
}

/**
 * Returns the annotation to add so that the target is marked as part of the deployment, or undefined if none is needed.
 * `live` is undefined for a new object.
 */
export function appliedByAnnotationToAdd(
  id: DeploymentId | undefined,
  target: Target,
  live: AnyObject | undefined,
): Record<string, string> | undefined {
  if (id?.type !== "manifests" || appliedByEntriesOf(live).includes(appliedByEntryFor(id, target))) return undefined;
  return { [appliedByAnnotation]: [...appliedByEntriesOf(live), appliedByEntryFor(id, target)].join(",") };
}

/**
 * Removes the applied-by annotation from a manifest. Files exported from a cluster contain it, but only a deploy may
 * set it.
 */
export function withoutAppliedByAnnotation(object: AnyObject): AnyObject {
  if (object.metadata?.annotations?.[appliedByAnnotation] === undefined) return object;
  const { [appliedByAnnotation]: _, ...annotations } = object.metadata.annotations;
  return { ...object, metadata: { ...object.metadata, annotations } };
}

/** Removes from each record the objects that exist but are not marked as belonging to that deployment. */
export function withoutForeignObjects(records: readonly DeploymentRecord[], objects: readonly LiveObject[]) {
  const live = new Map(objects.map((one) => [targetKey(one), one]));
  return records.map((record): DeploymentRecord => {
    const existsWithoutMark = (one: LiveObject | undefined) => one !== undefined && !isMemberOf(record.id, one);
    return { ...record, objects: record.objects.filter((entry) => !existsWithoutMark(live.get(keyOf(entry)))) };
  });
}
