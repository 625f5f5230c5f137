/** The calls with which the leader names, finds and removes the apps' images on a node. */
import { z } from "zod";
import type { OperationHandlers } from "../../cluster/rpc/operation.ts";
import { type ImageStore, removeReleasedImages } from "../../node/eviction/image_gc.ts";
import { findExactImage, identifyImage } from "../../node/images/exact_images.ts";
import { imageNameProblem } from "../../node/images/reference.ts";
import { ExactImage } from "../../wherry_api/deploy/exact_images.ts";

/** Gives the image `id`, which a container got for the reference `image`, its exact name. */
export const pinImage = {
  name: "image-pin",
  allowed: "servers",
  request: z.object({ image: z.string(), id: z.string().regex(/^sha256:[0-9a-f]{64}$/) }),
  result: z.object({ exact: z.optional(ExactImage) }),
} as const;

/** Returns the images that the node has. Set `settles` if it is about to get the others. */
export const findImages = {
  name: "images-find",
  allowed: "servers",
  request: z.object({
    images: z.array(z.object({ name: z.string(), exact: z.optional(ExactImage) })),
    settles: z.boolean().optional(),
  }),
  result: z.array(z.object({ name: z.string(), layers: z.array(z.string()), content: z.string().optional() })),
} as const;

/** Removes the images `ids`, and lists the others that Wherry has pulled or copied to the node. */
export const removePulledImages = {
  name: "images-remove",
  allowed: "servers",
  request: z.object({ ids: z.array(z.string()), decidedAgoMs: z.number() }),
  result: z.array(z.object({ id: z.string(), names: z.array(z.string()), requestedAgoMs: z.number().optional() })),
} as const;

export function serveAppImages(handlers: OperationHandlers, store: ImageStore): void {
  const { runtime, origins } = store;
  handlers.handle(removePulledImages, ({ ids, decidedAgoMs }) => removeReleasedImages(store, ids, decidedAgoMs));
  const inspect = async (name: string) => (imageNameProblem(name) ? undefined : runtime.imageStatus(name));
  handlers.handle(pinImage, async ({ image, id }) => {
    const found = await inspect(id);
    const exact = found && (await identifyImage(origins, image, found));
    return { exact: exact && (await findExactImage(runtime, exact, [id])) && exact };
  });
  handlers.handle(findImages, async ({ images, settles }) => {
    const present = [];
    for (const { name, exact } of images) {
      // One name that Docker rejects must not hide the other images.
      const found = await (exact ? findExactImage(runtime, exact) : inspect(name)).catch(() => undefined);
      if (found !== undefined) present.push({ name, layers: [...(found.layers ?? [])], content: found.content });
      // The release was made elsewhere, so this node's tag must not undo it once the app runs here.
      else if (exact && settles)
        await origins.settle(exact.image, (await inspect(exact.image).catch(() => undefined))?.id);
    }
    return present;
  });
}
