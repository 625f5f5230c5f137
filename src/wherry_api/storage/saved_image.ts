/** What a backup records about an image. The values are strings, because they become restic tags. */
import { z } from "zod";

export const ImageDetails = z.object({
  content: z.string(),
  /** The exact name, if an app needs the image under it. */
  exact: z.string().optional(),
  /** REPOSITORY@DIGEST, if the image came from a registry. */
  digest: z.string().optional(),
  /** Set if it was pulled without credentials. */
  origin: z.literal("public").optional(),
  /** Set if a restore must not give the image its tag: that has moved, or would show a private image to any pod. */
  tag: z.literal("none").optional(),
});
export type ImageDetails = z.infer<typeof ImageDetails>;
