/** The ConfigMap in which the leader lists the images of recent releases, so that nodes do not garbage-collect them. */
export const keptImagesConfigMap = { namespace: "kube-system", name: "wherry-kept-images" } as const;
/** One image ID, digest or name on each line. */
export const keptImagesKey = "images";
