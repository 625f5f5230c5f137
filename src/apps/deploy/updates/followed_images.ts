/** Which of an app's images an automatic update can change. Pure. */
import type { AnyObject } from "../../../client/rest/object.ts";
import { builtImagePrefix } from "../../../wherry_api/deploy/built_images.ts";
import { shortImageName } from "../../compose/service_builds.ts";
import type { Bundle } from "../bundle.ts";
import { containersOf } from "../record/workloads.ts";
import type { Release } from "../releases/release.ts";

export const isBuilt = (image: string, builtTags: readonly string[] = []): boolean =>
  image.startsWith(builtImagePrefix) || builtTags.map(shortImageName).includes(shortImageName(image));

/** The containers whose tags a check asks the registries for. */
export const followersIn = (object: AnyObject, builtTags?: readonly string[]) =>
  containersOf(object).filter(
    ({ image = "", imagePullPolicy }) =>
      !isBuilt(image, builtTags) && !image.includes("@") && imagePullPolicy !== "Never",
  );

/** Returns a clause about the references that name one version, or undefined if there is none. */
export function fixedVersionsText(images: readonly string[]): string | undefined {
  // PostgreSQL's full versions have two numbers.
  const isFixed = (image: string) => /@|:[^/]*\d+\.\d+\.\d+[^/]*$|(^|\/)postgres:\d\d\.\d/.test(image);
  const fixed = [...new Set(images.filter((image) => !isBuilt(image) && isFixed(image)))];
  const names = fixed.map((image) => image.replace(/(@\w+:\w{12})\w+/, "$1"));
  return names.length === 0 ? undefined : `fixed to one version, so newer ones are not found: ${names.join(", ")}`;
}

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
