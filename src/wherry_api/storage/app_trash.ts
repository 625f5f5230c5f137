/** The route that keeps an app's objects in the trash before its removal. See "Apps" in the trash's DESIGN.md. */
import { z } from "zod";

export const trashAppPath = "/wherry/v1/trash-app";

export const TrashAppRequest = z.object({
  namespace: z.string().min(1),
  name: z.string().min(1).max(253),
  /** The objects that the removal deletes. The server reads them itself, because an administrator re-creates them. */
  objects: z.array(z.object({ kind: z.string(), name: z.string().min(1) })).max(2000),
  /** The names of the ConfigMaps with the app's record. Their releases and Git source are kept too. */
  records: z.array(z.string().min(1)).max(500),
});
export type TrashAppRequest = z.infer<typeof TrashAppRequest>;

export interface TrashAppResult {
  /** False if the trash is turned off, or keeps nothing of this namespace. */
  readonly isKept: boolean;
}
