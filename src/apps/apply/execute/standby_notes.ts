/** Repeats the leader's verdict if a deploy has left a replicated volume's standby unable to run its workloads. */

import { resourcePath } from "../../../client/rest/api_connection.ts";
import { findObject } from "../../../client/rest/object.ts";
import { persistentVolumeClaimKind } from "../../../kinds/core/persistent_volume_claim.ts";
import { replicatedDriver, standbyObstacleAnnotation } from "../../../kinds/storage/replicated.ts";
import { volumeAnnotations } from "../../../kinds/storage/volume_annotations.ts";
import { fieldOf } from "../../../lib/record.ts";
import { noteOf } from "../../../wherry_api/deploy/note.ts";
import { liveObject } from "../../check/dry_run.ts";
import type { DeployContext } from "../../model/api/context.ts";
import type { Manifest } from "../../model/objects/manifest.ts";
import { referencesObject } from "../../model/objects/usage.ts";
import { isKind } from "../../model/objects/workloads.ts";
import type { ClusterSnapshot } from "../../plan/facts/plan.ts";

/** Call it after the pods have started, because only then are the standby and the images' volumes known. */
export async function reportStandbyObstacles(
  { api, report }: DeployContext,
  observed: ClusterSnapshot,
  applied: readonly Manifest[],
): Promise<void> {
  const newClaims = applied.filter(
    (one) => fieldOf(one.object, "spec", "storageClassName") !== undefined && liveObject(observed, one) === undefined,
  );
  const replicatedClaims = observed.objects.filter(
    ({ object }) => object.metadata?.annotations?.[volumeAnnotations.provisioner] === replicatedDriver,
  );
  const shown = new Set<string>();
  for (const claim of [...newClaims, ...replicatedClaims].filter((one) => isKind(one, "PersistentVolumeClaim"))) {
    if (!applied.some((one) => one.namespace === claim.namespace && referencesObject(one.object, claim.object)))
      continue;
    // The deploy has succeeded, and `status` reports the obstacle too.
    const path = resourcePath(persistentVolumeClaimKind, claim.namespace, claim.name);
    const current = await findObject(api, path).catch(() => undefined);
    const [before, obstacle] = [claim.object, current].map(
      (one) => one?.metadata?.annotations?.[standbyObstacleAnnotation],
    );
    if (obstacle === undefined || obstacle === before || shown.has(obstacle)) continue;
    shown.add(obstacle);
    await report(
      noteOf`StandbyObstacle: the volume ${claim.name} is copied to a standby, but its service would not start there: ${obstacle}`,
    );
  }
}
