/** Finds the images that rollbacks need. */
import { fieldOf } from "../../../lib/record.ts";
import { buildTagsKey, buildTagsPrefix } from "../../../wherry_api/deploy/built_images.ts";
import { builtImagesIn } from "../../builds/image_name.ts";
import { recordKey, recordLabel, releasesKey } from "../record/keys.ts";
import { neededImages, parseReleases, type ReleaseImage } from "./release.ts";

/** Returns the built and exact images of an app's recent releases, if `object` is the ConfigMap that lists those. */
export function imagesOfReleases(object: unknown): ReleaseImage[] {
  if (fieldOf(object, "metadata", "labels", recordLabel) === undefined) return [];
  return neededImages(parseReleases(fieldOf(object, "data", releasesKey))).filter(
    ({ image, exact }) => exact !== undefined || builtImagesIn(image)[0] === image,
  );
}

/**
 * Returns the images and image IDs that an app's record or its list of tags still needs. Returns undefined for any
 * other object.
 */
export function neededImagesOf(object: unknown): string[] | undefined {
  const data = (key: string) => fieldOf(object, "data", key);
  if (fieldOf(object, "metadata", "labels", recordLabel) !== undefined)
    return [
      ...builtImagesIn(String(data(recordKey))),
      ...neededImages(parseReleases(data(releasesKey))).flatMap(({ image, id }) => [image, id ?? image]),
    ];
  if (!String(fieldOf(object, "metadata", "name")).startsWith(buildTagsPrefix)) return undefined;
  try {
    const entries: unknown[] = JSON.parse(String(data(buildTagsKey)));
    const byTag = Map.groupBy(entries, (entry) => `${fieldOf(entry, "service")} ${fieldOf(entry, "tag")}`);
    return [...byTag.values()].flatMap(([newest]) => builtImagesIn(JSON.stringify(newest)));
  } catch {
    return undefined;
  }
}
