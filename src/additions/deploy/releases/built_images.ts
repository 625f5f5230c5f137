/** Finds the built images that rollbacks need. Backups include them, because no registry has them. */
import { fieldOf } from "../../../lib/record.ts";
import { builtImagesIn } from "../../builds/image_name.ts";
import { recordLabel, releasesKey } from "../record/keys.ts";
import { neededImages, parseReleases } from "./release.ts";

/** Returns no images unless the object is the ConfigMap of a deployment record. */
export function builtImagesOfReleases(object: unknown): string[] {
  if (fieldOf(object, "metadata", "labels", recordLabel) === undefined) return [];
  return neededImages(parseReleases(fieldOf(object, "data", releasesKey))).flatMap(({ image }) => builtImagesIn(image));
}
