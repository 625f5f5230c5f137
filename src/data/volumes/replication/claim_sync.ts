/** Copies an app's settings to its volumes, and what a deploy needs of a record to the claim. */

import type { Client } from "../../../client/client.ts";
import { markFormatInUse } from "../../../client/stored_formats.ts";
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { type PersistentVolumeClaim, persistentVolumeClaimKind } from "../../../kinds/core/persistent_volume_claim.ts";
import type { Observed } from "../../../kinds/kind.ts";
import {
  failoverAfterAnnotation,
  hasSyncWritesMark,
  holderAnnotation,
  replicaRecordPatch,
  standbyObstacleAnnotation,
  syncWritesAnnotation,
} from "../../../kinds/storage/replicated.ts";
import { armedAnnotation } from "../../../wherry_api/deploy/failover.ts";
import type { GroupMember } from "./groups.ts";

const mergePatch = "application/merge-patch+json";

/** Drops `inSync` in the same write, because the holder does not keep it true while the volume has no mark. */
export async function setSyncWritesMark(
  client: Client,
  { volume, record }: GroupMember,
  isMarked: boolean,
  nowMs: number,
): Promise<void> {
  if (isMarked) await markFormatInUse(client, "sync-writes");
  const { metadata } = replicaRecordPatch(volume, { ...record, inSync: undefined }, nowMs);
  const annotations = { ...metadata.annotations, [syncWritesAnnotation]: isMarked ? "true" : null };
  await client.patch(persistentVolumeKind, volume.metadata, mergePatch, { metadata: { ...metadata, annotations } });
}

function armedValueOf({ volume, record }: GroupMember, group: readonly GroupMember[]): "true" | "sync" | null {
  if (!record.armed || record.state !== "Protected" || record.failoverBlocked) return null;
  if (!group.some((member) => hasSyncWritesMark(member.volume))) return "true";
  if (!group.every((member) => member.record.inSync)) return null;
  return hasSyncWritesMark(volume) ? "sync" : "true";
}

export async function syncClaim(
  client: Client,
  member: GroupMember,
  group: readonly GroupMember[],
  claim: Observed<PersistentVolumeClaim>,
): Promise<void> {
  const { volume, record } = member;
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
    [armedAnnotation]: armedValueOf(member, group),
  };
  if (Object.entries(annotations).every(([key, value]) => (onClaim[key] ?? null) === value)) return;
  const metadata = { uid: claim.metadata.uid, annotations };
  await client.patch(persistentVolumeClaimKind, claim.metadata, mergePatch, { metadata });
}
