/** Decides which volumes a backup saves, and on which node. */

import { nodeOfVolume } from "../../inventory/volume_items.ts";
import type { PersistentVolume } from "../../kinds/core/persistent_volume.ts";
import type { PersistentVolumeClaim } from "../../kinds/core/persistent_volume_claim.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { imageVolumeOf } from "../../kinds/storage/image_volumes.ts";
import { isReplicated } from "../../kinds/storage/replicated.ts";
import { volumeAnnotations } from "../../kinds/storage/volume_annotations.ts";
import { backupAnnotation, backupStatusOf } from "../../kinds/storage/volume_backup.ts";
import type { VolumeJob } from "./operations.ts";
import { usesVolume } from "./volume_groups.ts";

/** On a claim or a PersistentVolume: patterns of files to leave out, separated by commas or lines. */
export const excludeAnnotation = "wherry.io/backup-exclude";

export type VolumePlan = { readonly volume: Observed<PersistentVolume>; readonly job: VolumeJob } & (
  | { readonly action: "save"; readonly node: string }
  | { readonly action: "fail"; readonly problem: string }
  /** "unsupported": its data is not in a directory that Wherry manages, as with NFS, CSI, hostPath and block volumes. */
  | { readonly action: "exclude" | "unsupported" }
);

export function planVolumes(
  volumes: readonly Observed<PersistentVolume>[],
  claims: readonly Observed<PersistentVolumeClaim>[],
  pods: readonly Observed<Pod>[],
): VolumePlan[] {
  const claimOf = new Map(claims.map((claim) => [claim.spec.volumeName, claim]));
  return volumes.flatMap((volume): VolumePlan[] => {
    const { metadata, spec, status } = volume;
    const isBound = status.phase === "Bound";
    const isReclaimed = status.phase === "Released" && spec.persistentVolumeReclaimPolicy === "Delete";
    if (isReclaimed || (metadata.deletionTimestamp !== undefined && !isBound)) return [];
    const annotations = { ...metadata.annotations, ...claimOf.get(metadata.name)?.metadata.annotations };
    const isStatic = metadata.annotations?.[volumeAnnotations.provisionedBy] === undefined;
    const compose = imageVolumeOf(volume);
    const job: VolumeJob = {
      volume: metadata.name,
      claim: spec.claimRef?.name ? `${spec.claimRef.namespace}/${spec.claimRef.name}` : undefined,
      path: spec.local?.path,
      excludes: (annotations[excludeAnnotation] ?? "")
        .split(/[,\n]/)
        .map((pattern) => pattern.trim())
        .filter((pattern) => pattern !== ""),
      service: compose && { namespace: compose.namespace, project: compose.project, service: compose.service },
      mustHaveFiles: isStatic && (backupStatusOf(volume)?.lastGood?.bytes ?? 0) > 0,
    };
    const fail = (problem: string): VolumePlan[] => [{ volume, job, action: "fail", problem }];
    const wanted = annotations[backupAnnotation] ?? "true";
    if (wanted === "false") return [{ volume, job, action: "exclude" }];
    if ((spec.local === undefined && !isReplicated(volume)) || spec.volumeMode === "Block")
      return [{ volume, job, action: "unsupported" }];
    if (wanted !== "true") return fail(`its annotation ${backupAnnotation} is "${wanted}": use "true" or "false"`);
    if (job.excludes.some((pattern) => /^!|^[/*]+$|(^|\/)\.\.?(\/|$)/.test(pattern)))
      return fail(
        `its annotation ${excludeAnnotation} has a pattern that matches everything, or contains "!", "." or ".."`,
      );
    const node = nodeOfVolume(volume) ?? pods.find((pod) => pod.spec.nodeName && usesVolume(pod, job))?.spec.nodeName;
    if (node) return [{ volume, job, action: "save", node }];
    if (job.claim === undefined) return [];
    return fail("its node is unknown, because its node affinity does not name one node and no pod uses it");
  });
}
