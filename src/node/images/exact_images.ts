/** Names this node's images by their content. See "Exact images" in DESIGN.md. */
import { type ExactImage, exactNameOf } from "../../wherry_api/deploy/exact_images.ts";
import type { PulledImage } from "../../wherry_api/deploy/pulled_image.ts";
import type { ContainerRuntime, ObservedImage } from "../container/runtime.ts";
import type { ImageOrigins } from "./origins.ts";
import { imageNameProblem } from "./reference.ts";

type Runtime = Pick<ContainerRuntime, "imageStatus" | "tagImage">;

/** An image without layers has only its ID. */
export const contentOf = ({ content, id }: ObservedImage): string => content ?? id.replace("sha256:", "");

/** Versions before 0.2.1 named an image by its ID if Docker's inspection of it was empty. */
const hasContent = (image: ObservedImage, content: string) =>
  contentOf(image) === content || image.id === `sha256:${content}`;

/** Describes `found`, which the reference `image` refers to or once did. */
export async function identifyImage(origins: ImageOrigins, image: string, found: ObservedImage): Promise<ExactImage> {
  const { digest, isPublic } = await origins.originOf(found, image);
  const { architecture } = found;
  // A client of 0.6.0 would drop any other field from a pod template, and so restart the service.
  const postgres = found.postgres && { major: found.postgres.major, distribution: found.postgres.distribution };
  return { image, content: contentOf(found), digest, isPublic, architecture, ...(postgres && { postgres }) };
}

export async function describeTag(origins: ImageOrigins, image: string, found: ObservedImage): Promise<PulledImage> {
  const { id, volumes = [] } = found;
  origins.markRequested(id);
  const exact = await identifyImage(origins, image, found);
  const isSettled = await origins.isSettled(image, id);
  return { id, volumes: [...volumes], exact, isSettled, ...(found.postgres && { postgres: found.postgres }) };
}

/** Finds the image under its exact name, or else under one of the `others`, and then gives it that name. */
export async function findExactImage(
  runtime: Runtime,
  exact: ExactImage,
  others = [exact.image, exact.digest],
): Promise<ObservedImage | undefined> {
  const named = await runtime.imageStatus(exactNameOf(exact));
  if (named !== undefined) return named;
  for (const other of others) {
    const found = other && imageNameProblem(other) === undefined ? await runtime.imageStatus(other) : undefined;
    if (found === undefined || !hasContent(found, exact.content)) continue;
    await runtime.tagImage(found.id, exactNameOf(exact));
    return found;
  }
  return undefined;
}

/** Also finds a restored image by its registry digest, which Docker does not keep when it loads an image. */
export async function findNamedImage(
  runtime: Runtime,
  origins: Pick<ImageOrigins, "imageIdForName">,
  name: string,
): Promise<ObservedImage | undefined> {
  const found = await runtime.imageStatus(name);
  const id = found === undefined && name.includes("@") ? await origins.imageIdForName(name) : undefined;
  return id === undefined ? found : runtime.imageStatus(id);
}
