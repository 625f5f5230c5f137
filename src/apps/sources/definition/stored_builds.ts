/** What a Git source stores about its builds. The images are in the cluster's list (builds/cluster/image_list.ts). */
import { z } from "zod";
import type { BuiltImage } from "../../builds/protocol.ts";
import { BuildLog } from "./build_log.ts";

/** Built images, by the name of their Compose service. */
export type Images = Readonly<Record<string, BuiltImage>>;

export const StoredBuilds = z.object({
  /** 0.6.0 requires the field. 0.2.1 listed its images here, and the list is dropped on reading. */
  images: z.array(z.unknown()).transform((): never[] => []),
  /** The ID of the last `sync --rebuild` that has built every service. */
  rebuiltId: z.string().optional(),
  /** The log of the last finished build. */
  log: BuildLog.optional(),
  /**
   * The ID of the last build whose log was attached to a release (an entry in the deploy history). Later releases check
   * this ID, so that they do not attach the same log again.
   */
  releasedBuild: z.string().optional(),
});
export type StoredBuilds = z.infer<typeof StoredBuilds>;

/** Records that the log is attached to a release. */
export function markImagesApplied(stored: StoredBuilds, applied: Images): StoredBuilds {
  return Object.keys(applied).length === 0 ? stored : { ...stored, releasedBuild: stored.log?.build };
}
