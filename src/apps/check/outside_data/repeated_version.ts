/** Finds a previous version of a service that a deploy would make current again. */

import type { AnyObject } from "../../../client/rest/object.ts";
import { equalJson } from "../../../lib/json/fields.ts";
import { fieldOf } from "../../../lib/record.ts";
import type { LiveObject } from "../../model/objects/manifest.ts";
import { isOwnedBy } from "../../model/objects/usage.ts";
import { isKind, replicasOf } from "../../model/objects/workloads.ts";
import type { ClusterSnapshot } from "../../plan/facts/plan.ts";

function templateOf(workload: AnyObject) {
  const field = (...path: string[]) => fieldOf(workload, "spec", "template", ...path);
  const labels = Object.entries(field("metadata", "labels") ?? {}).filter(([key]) => key !== "pod-template-hash");
  return [Object.fromEntries(labels), field("metadata", "annotations") ?? {}, field("spec")];
}

/** Returns the ReplicaSet of a previous version that the Deployment would use again after the change. */
export function repeatedVersionOf(
  { objects }: ClusterSnapshot,
  before: AnyObject,
  after: AnyObject,
): LiveObject | undefined {
  // The current ReplicaSet of a stopped service has no replicas either.
  if (after.kind !== "Deployment" || equalJson(templateOf(before), templateOf(after))) return undefined;
  const idle = objects.filter((one) => isKind(one, "ReplicaSet") && replicasOf(one.object) === 0);
  return idle.find(({ object }) => isOwnedBy(object, after) && equalJson(templateOf(object), templateOf(after)));
}
