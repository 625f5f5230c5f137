/** Finds the images of a backup on this node. */
import { describeError } from "../../../env/log.ts";
import type { ContainerRuntime } from "../../../node/container/runtime.ts";
import { contentOf, findExactImage, findNamedImage } from "../../../node/images/exact_images.ts";
import { normalizedTag } from "../../../node/images/exchange.ts";
import type { ImageOrigins } from "../../../node/images/origins.ts";
import { imageNameProblem, normalizedName } from "../../../node/images/reference.ts";
import { type ExactImage, exactNameOf } from "../../../wherry_api/deploy/exact_images.ts";
import type { LocalImage, PreflightResult } from "./operations.ts";

export interface ImageEffects {
  readonly runtime: Pick<ContainerRuntime, "imageStatus" | "tagImage">;
  readonly imageOrigins: Pick<ImageOrigins, "policy" | "policyWithSourceLookup" | "imageIdForName" | "digestOf">;
}

/** An image that is needed both by its tag and as an exact image is listed once. */
export async function findImagesToSave(
  effects: ImageEffects,
  tags: readonly string[],
  exactImages: readonly ExactImage[],
) {
  const localImages: LocalImage[] = [];
  const imageProblems: PreflightResult["imageProblems"] = [];
  const onError = (image: string) => (error: unknown) => {
    const problem = describeError(error);
    const isInvalidName = image.length > 255 || /invalid reference|repository name/i.test(problem);
    return void imageProblems.push({ image, problem, isInvalidName });
  };
  for (const name of tags) {
    const found = await findTagged(effects, name).catch(onError(name));
    if (found !== undefined) localImages.push(found);
  }
  for (const one of exactImages.filter(({ image }) => imageNameProblem(image) === undefined)) {
    const { image, content, digest, isPublic } = one;
    const found = await findExactImage(effects.runtime, one).catch(onError(image));
    if (found === undefined) continue;
    const exact = exactNameOf(one);
    const tagged = localImages.find(
      (other) => other.details?.content === content && exactNameOf({ ...other, content }) === exact,
    );
    // An editor can write the annotation, so a restore sets only a tag that the image really has.
    const tag = found.tags.find((name) => normalizedTag(name) === normalizedTag(image));
    const isHidden = tag === undefined || (digest !== undefined && !isPublic);
    const details = {
      content,
      exact,
      digest,
      origin: isPublic && digest ? "public" : undefined,
      tag: isHidden ? "none" : undefined,
    } as const;
    if (tagged?.details) tagged.details.exact = exact;
    else localImages.push({ image: tag ?? image, imageId: found.id, details });
  }
  return { localImages, imageProblems };
}

async function findTagged({ runtime, imageOrigins }: ImageEffects, name: string): Promise<LocalImage | undefined> {
  const found = imageNameProblem(name) === undefined ? await findNamedImage(runtime, imageOrigins, name) : undefined;
  if (found === undefined) return undefined;
  const { isPublic, followsRegistry, digest } = await imageOrigins.policy(found, name);
  const image = found.tags.find((tag) => normalizedTag(tag) === normalizedTag(name));
  const details = {
    content: contentOf(found),
    // The restored tag must follow its registry too, even if it is behind.
    digest: followsRegistry ? (digest ?? (await imageOrigins.digestOf(found))) : undefined,
    origin: isPublic ? "public" : undefined,
  } as const;
  if (name.includes("@")) {
    // An archive can name an image only by a tag.
    const exact = exactNameOf({ image: name, content: details.content });
    if (!found.tags.includes(exact)) await runtime.tagImage(found.id, exact);
    return { image: name, imageId: found.id, details: { ...details, exact, digest: normalizedName(name) } };
  }
  if (image !== undefined) return { image, imageId: found.id, details };
  if ((await imageOrigins.policyWithSourceLookup(found, name)).isPullable) return undefined;
  throw new Error(
    "no registry is known to have it, and only tags can be saved. Tag it, and use the tag in the workload",
  );
}
