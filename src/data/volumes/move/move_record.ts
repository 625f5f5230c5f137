/**
 * The state of a volume's move to another node. It is stored in the volume's hold, the annotation that keeps pods from
 * using the volume during the move.
 */
import { z } from "zod";
import type { PersistentVolume } from "../../../kinds/core/persistent_volume.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { holdOf } from "../../../kinds/storage/volume_hold.ts";
import { imageVolumeOf } from "../../../wherry_api/storage/image_volumes.ts";
import { localPathLocation } from "../../../wherry_api/storage/local_path.ts";

const MoveRecord = z.object({
  from: z.string(),
  fromPath: z.string(),
  to: z.string(),
  toPath: z.string(),
  /** The comma-separated names of all volumes that move together. Absent if a version before 0.2.1 started the move. */
  volumes: z.string().optional(),
  /** The move's ID, which is the same for all volumes that move together. */
  id: z.string().optional(),
  /**
   * Set when the move is cancelled, before the copy on the target node is discarded. This order stops a concurrent
   * command from completing the move with a copy that no longer exists.
   */
  cancelled: z.literal("true").optional(),
});
export type MoveRecord = z.infer<typeof MoveRecord>;

/**
 * Returns the volume's node and directory. Only local-path volumes and Docker volumes (created for an image's VOLUME
 * instruction) have such a location. Returns undefined for other volumes, which a move cannot copy.
 */
export function locationOf(
  volume: Observed<PersistentVolume>,
): { readonly nodeName: string; readonly path: string } | undefined {
  const imageVolume = imageVolumeOf(volume);
  const path = volume.spec.local?.path;
  if (imageVolume === undefined) return localPathLocation(volume);
  return path?.endsWith(`/${imageVolume.dockerVolume}/_data`) ? { nodeName: imageVolume.node, path } : undefined;
}

export function moveRecordOf(volume: Observed<PersistentVolume>): MoveRecord | undefined {
  const hold = holdOf(volume);
  return hold?.operation === "move" ? MoveRecord.safeParse(hold.data).data : undefined;
}
