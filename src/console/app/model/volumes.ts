/**
 * Rates a volume's backup and replication status, and finds the apps that use the volume. The functions here are pure.
 */
import type { PersistentVolumeClaim } from "../../../kinds/core/persistent_volume_claim.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { ageOf, humanDuration } from "../../../lib/duration.ts";
import { isImageVolumeOf } from "../../../wherry_api/deploy/compose_label.ts";
import type { BackupListing } from "../../../wherry_api/storage/backup_listing.ts";
import type { VolumeSummary } from "../../../wherry_api/storage/data_api.ts";
import type { App } from "./apps.ts";

export interface Rating {
  readonly tone: "good" | "warning" | "bad" | "neutral";
  readonly text: string;
}

/** The age at which a backup counts as stale: one week plus a day of slack. */
const staleBackupAgeMs = 8 * 86_400_000;

export const lacksBackup = ({ lastGoodBackup, lastBackupResult }: VolumeSummary): boolean =>
  !lastGoodBackup && lastBackupResult !== "excluded";

/** `listing`, which only an administrator gets, can show a loss before the server has marked the volume. */
export function backupRating(
  { lastGoodBackup, lastBackupResult, isBackupMissing }: VolumeSummary,
  nowMs: number,
  listing?: BackupListing,
): Rating {
  if (lastBackupResult === "excluded") return { tone: "neutral", text: "Excluded" };
  const age = lastGoodBackup === undefined ? "Never" : `${ageOf(lastGoodBackup, nowMs)} ago`;
  const isGone = isBackupMissing || listing?.destinationProblem !== undefined;
  if (lastGoodBackup !== undefined && isGone) return { tone: "bad", text: `${age}, but not found` };
  if (lastBackupResult !== undefined && lastBackupResult !== "good")
    return { tone: "bad", text: `${age}, latest ${lastBackupResult}` };
  const isRecent = lastGoodBackup !== undefined && nowMs - Date.parse(lastGoodBackup) < staleBackupAgeMs;
  return { tone: isRecent ? "good" : "warning", text: age };
}

/**
 * Rates the volume's replica, which is a copy on a standby node. The state "Fencing" means that a failover is waiting
 * for the old node to stop writing.
 */
export function replicaRating({ replication }: VolumeSummary): Rating {
  if (replication === undefined) return { tone: "neutral", text: "Not replicated" };
  const { state, standby, copyAgeSeconds } = replication;
  if (state === "Conflict" || state === "Fencing") return { tone: "bad", text: state };
  if (standby === undefined) return { tone: "warning", text: "No standby" };
  if (copyAgeSeconds === undefined) return { tone: "warning", text: `${standby}: no copy yet` };
  const age = `${humanDuration(copyAgeSeconds * 1000)} old`;
  return { tone: state === "Behind" || replication.standbyObstacle ? "warning" : "good", text: `${standby}: ${age}` };
}

export function usesVolume(
  app: Pick<App, "namespace" | "metadata" | "template" | "pods">,
  { namespace, claim: name }: VolumeSummary,
  claims: readonly Observed<PersistentVolumeClaim>[],
): boolean {
  if (app.namespace !== namespace || name === undefined) return false;
  const podVolumes = [app.template, ...app.pods.map(({ spec }) => spec)].flatMap(({ volumes = [] }) => volumes);
  if (podVolumes.some(({ persistentVolumeClaim }) => persistentVolumeClaim?.claimName === name)) return true;
  // A PVC that was created for an image's VOLUME instruction does not appear in the pod spec.
  const claim = claims.find(({ metadata }) => metadata.namespace === namespace && metadata.name === name);
  return claim !== undefined && isImageVolumeOf(claim.metadata, app.metadata);
}
