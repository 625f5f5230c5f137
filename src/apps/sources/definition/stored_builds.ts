/** What a Git source stores about its builds. The images are in the cluster's list (builds/cluster/image_list.ts). */
import { z } from "zod";
import { BuiltImage } from "../../builds/protocol.ts";
import { BuildLog } from "./build_log.ts";

/** Built images, by the name of their Compose service. */
export type Images = Readonly<Record<string, BuiltImage>>;

export const StoredBuilds = z.object({
  /** The images that an earlier release has built (../builds/legacy_images.ts). */
  images: z.array(z.object({ signature: z.string(), built: BuiltImage, isApplied: z.boolean() })),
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

/** Records that the log is attached to a release, and forgets the legacy images that are no longer applied. */
export function markImagesApplied(stored: StoredBuilds, applied: Images): StoredBuilds {
  const names = Object.values(applied).map(({ image }) => image);
  if (names.length === 0) return stored;
  const images = stored.images.filter(({ built }) => names.includes(built.image));
  return { ...stored, images, releasedBuild: stored.log?.build };
}
