import { z } from "zod";
import { normalizeReference } from "./references.ts";

/** An image as reported by a node. `isRemovable` is true if the image can be pulled again from a registry. */
export const NodeImage = z.object({
  names: z.array(z.string()),
  sizeBytes: z.number(),
  id: z.string().default(""),
  isRemovable: z.boolean(),
});
export type NodeImage = z.infer<typeof NodeImage>;

export interface ImagesInUse {
  /**
   * The IDs of the images that running or exited containers use. Also includes images that a workload refers to by
   * digest or ID.
   */
  readonly ids: ReadonlySet<string>;
  /** The image names in the cluster's pods and workloads, including workloads that are scaled to zero. */
  readonly names: readonly string[];
}

/** Images that are safe to remove: no container uses them, no workload refers to them, and they can be pulled again. */
export function unusedImages(images: readonly NodeImage[], { ids, names }: ImagesInUse): NodeImage[] {
  const namesInUse = new Set(names.map(normalizeReference));
  return images.filter(
    (image) =>
      image.isRemovable && !ids.has(image.id) && !image.names.some((name) => namesInUse.has(normalizeReference(name))),
  );
}
