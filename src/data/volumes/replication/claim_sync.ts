/** Copies the failover setting from a claim to its volume, and what a deploy needs of the record back. */

import type { Client } from "../../../client/client.ts";
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { type PersistentVolumeClaim, persistentVolumeClaimKind } from "../../../kinds/core/persistent_volume_claim.ts";
import type { Observed } from "../../../kinds/kind.ts";
import {
  failoverAfterAnnotation,
  holderAnnotation,
  standbyObstacleAnnotation,
} from "../../../kinds/storage/replicated.ts";
import { armedAnnotation } from "../../../wherry_api/deploy/failover.ts";
import type { GroupMember } from "./groups.ts";

const mergePatch = "application/merge-patch+json";

export async function syncClaim(
  client: Client,
  { volume, record }: GroupMember,
  claim: Observed<PersistentVolumeClaim>,
): Promise<void> {
  const onClaim = claim.metadata.annotations ?? {};
  const onVolume = volume.metadata.annotations?.[failoverAfterAnnotation];
  // The annotation stays on the volume, where it tells the holder that pods may have started without fencing.
  const wanted =
    onClaim[failoverAfterAnnotation] ?? (onVolume && (volume.spec.csi?.volumeAttributes?.failoverAfter ?? "never"));
  if (wanted !== onVolume) {
    const metadata = { uid: volume.metadata.uid, annotations: { [failoverAfterAnnotation]: wanted } };
    await client.patch(persistentVolumeKind, volume.metadata, mergePatch, { metadata });
  }
  const annotations = {
    [holderAnnotation]: record.holder,
    [standbyObstacleAnnotation]: record.standbyObstacle ?? null,
    [armedAnnotation]: record.armed && record.state === "Protected" && !record.failoverBlocked ? "true" : null,
  };
  if (Object.entries(annotations).every(([key, value]) => (onClaim[key] ?? null) === value)) return;
  const metadata = { uid: claim.metadata.uid, annotations };
  await client.patch(persistentVolumeClaimKind, claim.metadata, mergePatch, { metadata });
}
