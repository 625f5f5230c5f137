/** The names of built images: `wherry.invalid/NAMESPACE/NAME:DIGEST`. */
import { builtImagePrefix } from "../../wherry_api/deploy/built_images.ts";

export { builtImagePrefix };

/**
 * The number of hex digits in a tag. Tags must be unguessable, because a user who knows an image's full name can run
 * that image on any node that has it.
 */
const tagLength = 32;

export const builtImageName = (namespace: string, name: string, digest: string): string =>
  `${builtImagePrefix}${namespace}/${name}:${digest.slice(-tagLength)}`;

/** Returns the names of all built images that appear in the text. */
export const builtImagesIn = (text: string): string[] =>
  text.match(/wherry\.invalid\/[a-z0-9-]{1,63}\/[a-z0-9._-]{1,128}:[0-9a-f]{32}/g) ?? [];

/** Whether `image` has the form `wherry.invalid/NAMESPACE/NAME:DIGEST`, with the given namespace and name. */
export const isBuildOf = (image: string, namespace: string, name: string): boolean =>
  builtImagesIn(image)[0] === image && image === builtImageName(namespace, name, image);
