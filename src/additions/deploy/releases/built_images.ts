/**
 * Finds the images that were built in the cluster and are needed for rollbacks. Backups include these images, because
 * no registry has them.
 */
import { fieldOf } from "../../../lib/record.ts";
import { builtImagesIn } from "../../builds/image_name.ts";
import { recordLabel, releasesKey } from "../record/keys.ts";
import { neededImages, parseReleases } from "./release.ts";

/**
 * Returns the built images of an app's recent releases. The result is empty unless `object` is the ConfigMap that lists
 * those releases.
 */
export function builtImagesOfReleases(object: unknown): string[] {
  if (fieldOf(object, "metadata", "labels", recordLabel) === undefined) return [];
  return neededImages(parseReleases(fieldOf(object, "data", releasesKey))).flatMap(({ image }) => builtImagesIn(image));
}
