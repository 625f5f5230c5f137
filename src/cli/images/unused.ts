import { z } from "zod";
import { normalizeReference } from "./references.ts";

/** An image as its node lists it. The node decides `isRemovable`; a node of an earlier release omits it. */
export const NodeImage = z.object({
  names: z.array(z.string()),
  sizeBytes: z.number(),
  id: z.string().default(""),
  isRemovable: z.boolean().optional(),
});
export type NodeImage = z.infer<typeof NodeImage>;

export interface ImagesInUse {
  /** The IDs of the images that containers use, including exited ones, or that workloads refer to by digest or ID. */
  readonly ids: ReadonlySet<string>;
  /** The images that the cluster's pods and workloads name, including those that are scaled to zero. */
  readonly names: readonly string[];
}

/** Images that are safe to remove: no container uses them, no workload refers to them, and they can be pulled again. */
export function unusedImages(images: readonly NodeImage[], { ids, names }: ImagesInUse): NodeImage[] {
  const named = new Set(names.map(normalizeReference));
  return images.filter(
    (image) =>
      image.isRemovable === true &&
      !ids.has(image.id) &&
      !image.names.some((name) => named.has(normalizeReference(name))),
  );
}
