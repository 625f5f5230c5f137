/**
 * Counts the layers of an image that a Docker daemon already has, from the base layer up. A layer matches only if all
 * layers below it match too. Each of the daemon's images is given as its list of layers.
 */
export function countCommonLayers(
  imageLayers: readonly string[],
  existingImages: readonly (readonly string[])[],
): number {
  const common = existingImages.map((layers) => {
    const firstMismatch = imageLayers.findIndex((layer, index) => layers[index] !== layer);
    return firstMismatch < 0 ? imageLayers.length : firstMismatch;
  });
  return Math.max(0, ...common);
}
