/** The names of built images: `wherry.invalid/NAMESPACE/NAME:DIGEST`. */
import { builtImagePrefix } from "../wherry_api/deploy/built_images.ts";

export { builtImagePrefix };

/**
 * The number of hex digits in a tag. A tag must be too long to guess, because any pod that knows an image's name can
 * run that image from its node.
 */
const tagLength = 32;

export const builtImageName = (namespace: string, name: string, digest: string): string =>
  `${builtImagePrefix}${namespace}/${name}:${digest.slice(-tagLength)}`;

/** Returns the names of all built images that appear in the text. */
export const builtImagesIn = (text: string): string[] =>
  text.match(/wherry\.invalid\/[a-z0-9-]{1,63}\/[a-z0-9._-]{1,128}:[0-9a-f]{32}/g) ?? [];

/** Returns true if `image` is a valid name for a build with this namespace and name. */
export const isBuildOf = (image: string, namespace: string, name: string): boolean =>
  builtImagesIn(image)[0] === image && image === builtImageName(namespace, name, image);
