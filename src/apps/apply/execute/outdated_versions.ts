import { ignoreNotFound } from "../../../kinds/meta/status_error.ts";
import { lookAtFiles } from "../../check/outside_data/look.ts";
import type { DeployContext } from "../../model/api/context.ts";
import { deleteObject } from "../../model/api/objects.ts";
import type { LiveObject } from "../../model/objects/manifest.ts";
import { containersOf } from "../../model/objects/workloads.ts";
import type { ClusterSnapshot } from "../../plan/facts/plan.ts";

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
