/** The images that a Git source has built, so that it does not build the same inputs twice. This module does no I/O. */
import { createHmac } from "node:crypto";
import { z } from "zod";
import { canonicalJson } from "../../../lib/json/fields.ts";
import { BuiltImage } from "../../builds/protocol.ts";
import type { SourceStatus } from "../source.ts";
import { BuildLog } from "./build_log.ts";

/** Built images, by the name of their Compose service. */
export type Images = Readonly<Record<string, BuiltImage>>;

export const StoredBuilds = z.object({
  /**
   * The cached images, newest first. `signature` is an HMAC of the image and its build inputs. A lookup recomputes the
   * HMAC and compares it, so an entry that was tampered with never matches. `isApplied` marks the images of the applied
   * commit.
   */
  images: z.array(z.object({ signature: z.string(), built: BuiltImage, isApplied: z.boolean() })),
  /** The log of the last finished build. */
  log: BuildLog.optional(),
  /**
   * The ID of the last build whose log was attached to a release (an entry in the deploy history). Later releases check
   * this ID, so that they do not attach the same log again.
   */
  releasedBuild: z.string().optional(),
});
export type StoredBuilds = z.infer<typeof StoredBuilds>;

/** How many images are remembered in addition to those of the applied commit. */
const maxOtherImages = 50;

const signatureOf = (hmacKey: Uint8Array, inputsDigest: string, { image, ports, volumes }: BuiltImage) =>
  createHmac("sha256", hmacKey).update(canonicalJson({ inputsDigest, image, ports, volumes })).digest("base64");

export const findImage = ({ images }: StoredBuilds, hmacKey: Uint8Array, inputsDigest: string) =>
  images.find(({ signature, built }) => signature === signatureOf(hmacKey, inputsDigest, built));

/**
 * Whether the nodes may have lost `image`, for example after `docker image prune`. `commitId` is the commit that needs
 * the image. The result is true in two cases:
 * - An error in the source's status names the image.
 * - The status has an ImagePull error, and `commitId` is the applied commit. The commits must match because a different
 *   commit may use different images.
 */
export function mayImageBeMissing({ applied, rollouts = [] }: SourceStatus, commitId: string, image: string): boolean {
  const failures = [applied?.error, ...rollouts].map((one) => one?.message).join("\n");
  return failures.includes(image) || (applied?.commit.id === commitId && failures.includes("ImagePull"));
}

export function withImage(
  stored: StoredBuilds,
  hmacKey: Uint8Array,
  inputsDigest: string,
  built: BuiltImage,
): StoredBuilds {
  const entry = { signature: signatureOf(hmacKey, inputsDigest, built), built, isApplied: false };
  const replaced = findImage(stored, hmacKey, inputsDigest);
  const images = [entry, ...stored.images.filter((one) => one !== replaced)];
  return { ...stored, images: images.filter(({ isApplied }, index) => isApplied || index < maxOtherImages) };
}

export function markImagesApplied(stored: StoredBuilds, applied: Images): StoredBuilds {
  if (stored.images.length === 0) return stored;
  const unmarkedImages = new Set(Object.values(applied).map(({ image }) => image));
  // Several entries can have the same image. Mark only the newest, because marked entries are never evicted and would
  // pile up. `delete` returns true only the first time for each image.
  const images = stored.images.map((entry) => ({ ...entry, isApplied: unmarkedImages.delete(entry.built.image) }));
  return { ...stored, images, releasedBuild: stored.log?.build };
}
