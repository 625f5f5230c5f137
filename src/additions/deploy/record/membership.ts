/**
 * Checks whether a live object is marked as belonging to a deployment. The editors of a record's namespace can list any
 * object in it, so an entry counts only if the object has the mark.
 */
import type { AnyObject } from "../../../client/rest/object.ts";
import { objectName } from "../../compose/names.ts";
import { keyOf, type Target } from "../manifest.ts";
import type { LiveObject } from "../plan/plan.ts";
import type { DeploymentId, DeploymentRecord } from "./record.ts";
import { projectOf, targetKey } from "./workloads.ts";

/** The sets of manifests that have applied the object, separated by commas. A project has its label instead. */
export const appliedByAnnotation = "wherry.io/applied-by";

/**
 * The deployment's mark on an object: NAME in the deployment's own namespace, and NAMESPACE/NAME elsewhere. The short
 * form survives a restore of the namespace under another name.
 */
const markOf = (id: DeploymentId, { namespace }: Target) =>
  namespace === id.namespace ? id.name : `${id.namespace}/${id.name}`;

const marksOn = (object: AnyObject | undefined) =>
  (object?.metadata?.annotations?.[appliedByAnnotation] ?? "").split(",").filter(Boolean);

export function isMemberOf(id: DeploymentId, live: LiveObject): boolean {
  if (id.type === "compose") return live.namespace === id.namespace && projectOf(live) === objectName(id.name);
  return marksOn(live.object).includes(markOf(id, live));
}

/** The annotations that the target lacks to be a member, if any. `live` is undefined for an object that is created. */
export function missingMembership(
  id: DeploymentId | undefined,
  target: Target,
  live: AnyObject | undefined,
): Record<string, string> | undefined {
  if (id?.type !== "manifests" || marksOn(live).includes(markOf(id, target))) return undefined;
  return { [appliedByAnnotation]: [...marksOn(live), markOf(id, target)].join(",") };
}

/** Files that were exported from a cluster have the annotation, but only a deploy may set it. */
export function withoutMembership(object: AnyObject): AnyObject {
  if (object.metadata?.annotations?.[appliedByAnnotation] === undefined) return object;
  const { [appliedByAnnotation]: _, ...annotations } = object.metadata.annotations;
  return { ...object, metadata: { ...object.metadata, annotations } };
}

/** Removes the entries that one of the live objects contradicts. */
export function withMembersOnly(records: readonly DeploymentRecord[], objects: readonly LiveObject[]) {
  const live = new Map(objects.map((one) => [targetKey(one), one]));
  return records.map((record): DeploymentRecord => {
    const isContradicted = (one: LiveObject | undefined) => one !== undefined && !isMemberOf(record.id, one);
    return { ...record, objects: record.objects.filter((entry) => !isContradicted(live.get(keyOf(entry)))) };
  });
}
