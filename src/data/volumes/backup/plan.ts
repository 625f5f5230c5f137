/**
 * Turns the items to back up (volumes, host paths, dumps and images) into jobs for each node, and determines in advance
 * which items are left out.
 */

import { backupStatusOfItem, type ItemStatuses } from "../../../cluster/inventory/backup_status.ts";
import type { Item } from "../../../cluster/inventory/item.ts";
import { volumeAnnotations } from "../../../kinds/storage/volume_annotations.ts";
import { imageVolumeOf } from "../../../wherry_api/storage/image_volumes.ts";
import type { Jobs, StorageJob } from "./operations.ts";
import type { UnsavedReason } from "./outcome.ts";

/** The administrator's options, from `backup now` or from the schedule. */
export interface BackupSettings {
  /**
   * Whether to back up bind mounts. Undefined for a schedule that a version before 0.2.1 created. Such a schedule does
   * not back up bind mounts.
   */
  readonly bindMounts?: boolean | undefined;
  /** False leaves out the images that were pulled without credentials. */
  readonly publicImages?: boolean | undefined;
  readonly commandLimitMs?: number | undefined;
  readonly dumpLimitBytes?: number | undefined;
  /** The longest freeze of a group whose last backup was not inconsistent. */
  readonly maxFreezeMs?: number | undefined;
}

/** Returns why the backup will not contain the item, or undefined if a node should save it. */
export function reasonToLeaveOut(
  { kind, image, coverage }: Item,
  { bindMounts, publicImages }: BackupSettings,
): UnsavedReason | undefined {
  if (image?.details?.origin === "public" && publicImages === false)
    return { cause: "excluded", reason: "--no-public-images is set" };
  // `coverage.action` says how backups treat the item. "invalid" means that the item should be saved, but a problem
  // such as a bad annotation prevents that.
  if (coverage.action !== "save" && coverage.action !== "invalid")
    return { cause: coverage.action, reason: coverage.reason };
  if (kind === "bind-mount" && bindMounts === false) return { cause: "excluded", reason: "--no-bind-mounts is set" };
  if (kind === "bind-mount" && bindMounts === undefined)
    return {
      // "on-request" means that the item is saved only after the user opts in.
      cause: "on-request",
      reason: 'the schedule is from an earlier release: run "wherry backup schedule --bind-mounts"',
    };
  return coverage.action === "invalid" ? { cause: "failed", reason: coverage.reason } : undefined;
}

/**
 * Builds the jobs for `items`, which must all be on one node. Volumes and paths that are used by the same pods form a
 * group, and are saved together.
 */
export function jobsOf(items: readonly Item[], statuses: ItemStatuses, maxFreezeMs?: number): Jobs {
  const wasInconsistent = (item: Item) => backupStatusOfItem(item, statuses)?.lastAttempt.result === "inconsistent";
  const storageItems = items.filter(({ kind }) => kind !== "dump" && kind !== "image");
  return {
    groups: [...Map.groupBy(storageItems, ({ group }) => group)].map(([id, members]) => ({
      id,
      namespace: members[0]?.namespace ?? "",
      members: members.map((item) => storageJob(item, statuses)),
      ...(maxFreezeMs !== undefined && (maxFreezeMs === 0 || !members.some(wasInconsistent)) && { maxFreezeMs }),
    })),
    dumps: items.flatMap(({ kind, id, title, namespace = "", workloads: [workload] }) =>
      kind === "dump" && workload?.pod !== undefined
        ? [{ item: id, title, namespace, workload: workload.name, pod: `${namespace}/${workload.pod.metadata.name}` }]
        : [],
    ),
    images: items.flatMap(({ id, title, image }) =>
      image === undefined
        ? []
        : [
            {
              item: id,
              title,
              image: image.name,
              imageId: image.id,
              details: image.details,
              lastBytes: statuses[id]?.lastGood?.bytes,
            },
          ],
    ),
  };
}

function storageJob(item: Item, statuses: ItemStatuses): StorageJob {
  const { id, title, volume, path, isReadOnly, namespace = "" } = item;
  const status = backupStatusOfItem(item, statuses);
  const { bytes, mountPoint } = status?.lastGood ?? {};
  const savedBytes = status?.lastAttempt.result === "good" ? bytes : undefined;
  const common = { item: id, title, excludes: [...item.excludes], mountPoint, savedBytes };
  const hadData = (bytes ?? 0) > 0;
  if (volume === undefined)
    return { ...common, kind: "path", namespace, path: path ?? "", mustHaveFiles: hadData, isReadOnly };
  const { metadata, spec } = volume;
  // Set if the volume was created for a VOLUME instruction in the image of a Compose service.
  const imageVolume = imageVolumeOf(volume);
  return {
    ...common,
    kind: "volume",
    volume: metadata.name,
    claim: spec.claimRef?.name ? `${spec.claimRef.namespace}/${spec.claimRef.name}` : undefined,
    path,
    service: imageVolume && {
      namespace: imageVolume.namespace,
      project: imageVolume.project,
      service: imageVolume.service,
    },
    // If a directory had data and is now empty, its disk may not be mounted, so its backup should fail. Directories
    // that Wherry provisioned are exempt, because they are not mount points.
    mustHaveFiles: hadData && metadata.annotations?.[volumeAnnotations.provisionedBy] === undefined,
  };
}
