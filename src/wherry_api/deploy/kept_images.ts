/**
 * The ConfigMap that lists the images of recently deployed app versions. The leader writes it, and nodes do not
 * garbage-collect these images.
 */
export const keptImagesConfigMap = { namespace: "kube-system", name: "wherry-kept-images" } as const;
/** The ConfigMap's data key. Its value has one image ID, digest or name on each line. */
export const keptImagesKey = "images";
