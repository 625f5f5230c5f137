/** Which of an app's images an automatic update can change. Pure. */
import type { AnyObject } from "../../../client/rest/object.ts";
import { builtImagePrefix } from "../../../wherry_api/deploy/built_images.ts";
import { shortImageName } from "../../compose/pods/service_builds.ts";
import type { Bundle } from "../../model/bundle.ts";
import { containersOf } from "../../model/objects/workloads.ts";
import type { Release } from "../../model/releases/release.ts";

export const isBuilt = (image: string, builtTags: readonly string[] = []): boolean =>
  image.startsWith(builtImagePrefix) || builtTags.map(shortImageName).includes(shortImageName(image));

/** The containers whose tags a check asks the registries for. */
export const followersIn = (object: AnyObject, builtTags?: readonly string[]) =>
  containersOf(object).filter(
    ({ image = "", imagePullPolicy }) =>
      !isBuilt(image, builtTags) && !image.includes("@") && imagePullPolicy !== "Never",
  );

/**
 * Whether a service names another image than it had, and does not build it. A return to the last release that worked
 * does not count, because it is a rollback.
 */
export function changesPulledImage(
  { manifests, builtTags }: Pick<Bundle, "manifests" | "builtTags">,
  releases: readonly Release[],
): boolean {
  const known = [releases[0], releases.find(({ outcome }) => outcome === "deployed")].flatMap(
    (release) => release?.images ?? [],
  );
  return manifests
    .flatMap(({ object }) => containersOf(object))
    .some(({ name, image = "" }) => {
      const earlier = known.flatMap((one) => (one.container === name ? one.image : []));
      return earlier.length > 0 && !earlier.includes(image) && !isBuilt(image, builtTags);
    });
}
