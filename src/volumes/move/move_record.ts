/** The state of a move, which is stored in the volume's hold. */
import { z } from "zod";
import type { PersistentVolume } from "../../kinds/core/persistent_volume.ts";
import type { Observed } from "../../kinds/kind.ts";
import { holdOf } from "../../kinds/storage/volume_hold.ts";

const MoveRecord = z.object({
  from: z.string(),
  fromPath: z.string(),
  to: z.string(),
  toPath: z.string(),
  /** Set before the target's copy is discarded, so that a concurrent command can no longer switch to it. */
  cancelled: z.literal("true").optional(),
});
export type MoveRecord = z.infer<typeof MoveRecord>;

export function moveRecordOf(volume: Observed<PersistentVolume>): MoveRecord | undefined {
  const hold = holdOf(volume);
  return hold?.operation === "move" ? MoveRecord.safeParse(hold.data).data : undefined;
}
