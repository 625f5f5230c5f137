/** Keeps a deploy from bringing back an earlier version's files. See "Putting back" in data/files/DESIGN.md. */
import type { AnyObject } from "../../../client/rest/object.ts";
import { ignoreNotFound } from "../../../kinds/meta/status_error.ts";
import { equalJson } from "../../../lib/json/fields.ts";
import { fieldOf } from "../../../lib/record.ts";
import type { DeployContext } from "../context.ts";
import { deleteObject } from "../objects.ts";
import { lookAtFiles } from "../outside_data/look.ts";
import type { ClusterSnapshot, LiveObject } from "../plan/plan.ts";
import { isOwnedBy } from "../plan/usage.ts";
import { containersOf, isKind, replicasOf } from "../record/workloads.ts";

function templateOf(workload: AnyObject) {
  const field = (...path: string[]) => fieldOf(workload, "spec", "template", ...path);
  const labels = Object.entries(field("metadata", "labels") ?? {}).filter(([key]) => key !== "pod-template-hash");
  return [Object.fromEntries(labels), field("metadata", "annotations") ?? {}, field("spec")];
}

/** Returns the ReplicaSet of an earlier version that the Deployment would use again after the change. */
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

/** Deletes each repeated ReplicaSet whose service has newer files, so that no container continues its containers. */
export async function deleteOutdatedVersions(
  context: DeployContext,
  observed: ClusterSnapshot,
  repeated: readonly LiveObject[],
): Promise<void> {
  const id = observed.record?.id;
  if (repeated.length === 0 || id?.type !== "compose") return;
  const { changed = [], data = [] } = (await lookAtFiles(context, id, observed))?.app ?? {};
  // A version in between has left a second saved copy.
  const withNewerFiles = [...changed, ...data.filter(({ containers }) => containers > 1)];
  for (const version of repeated)
    if (containersOf(version.object).some(({ name }) => withNewerFiles.some(({ service }) => service === name)))
      await deleteObject(context.api, version, { uid: version.object.metadata?.uid }).catch(ignoreNotFound);
}
