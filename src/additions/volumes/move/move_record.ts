/** The state of a move, which is stored in the volume's hold. */
import { z } from "zod";
import type { PersistentVolume } from "../../../kinds/core/persistent_volume.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { holdOf } from "../../../kinds/storage/volume_hold.ts";
import { imageVolumeOf } from "../../wherry_api/storage/image_volumes.ts";
import { localPathLocation } from "../../wherry_api/storage/local_path.ts";

const MoveRecord = z.object({
  from: z.string(),
  fromPath: z.string(),
  to: z.string(),
  toPath: z.string(),
  /** The names of all volumes that move together, separated by commas. Absent if an earlier release began the move. */
  volumes: z.string().optional(),
  /** The move's ID, which is the same for all volumes that move together. */
  id: z.string().optional(),
  /** Set before the target's copy is discarded, so that a concurrent command can no longer switch to it. */
  cancelled: z.literal("true").optional(),
});
export type MoveRecord = z.infer<typeof MoveRecord>;

/** Where the data of a local-path volume or an image volume is. Undefined for a volume that a move cannot copy. */
export function locationOf(
  volume: Observed<PersistentVolume>,
): { readonly nodeName: string; readonly path: string } | undefined {
  const [image, path] = [imageVolumeOf(volume), volume.spec.local?.path];
  if (image === undefined) return localPathLocation(volume);
  return path?.endsWith(`/${image.dockerVolume}/_data`) ? { nodeName: image.node, path } : undefined;
}

export function moveRecordOf(volume: Observed<PersistentVolume>): MoveRecord | undefined {
  const hold = holdOf(volume);
  return hold?.operation === "move" ? MoveRecord.safeParse(hold.data).data : undefined;
}
