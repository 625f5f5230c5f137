/** The images that a Compose service's tags stand for. See apps/apply/images/DESIGN.md. */
import * as z from "zod/mini";
import { tryParseJsonAs } from "../../lib/json/try_parse.ts";
import { fieldOf, listAt } from "../../lib/record.ts";
import { builtImagePrefix } from "./built_images.ts";

/** A JSON list of `ExactImage`, on a pod, a pod template or a workload. The template outranks its workload. */
export const exactImagesAnnotation = "wherry.io/images";

/** On a server's Node: an app's image that the leader cannot copy there, and why. */
export const imageCopyProblemAnnotation = "wherry.io/image-copy-problem";

export const ExactImage = z.object({
  /** The reference in the container's spec. */
  image: z.string().check(z.maxLength(600)),
  /** A digest of the layers and settings, which is the same in both of Docker's image stores. */
  content: z.string().check(z.regex(/^[0-9a-f]{64}$/)),
  /** REPOSITORY@DIGEST, if the image came from a registry. */
  digest: z.optional(z.string().check(z.regex(/^[\w.:/[\]-]{1,300}@sha256:[0-9a-f]{64}$/))),
  /** True if it was pulled without credentials. */
  isPublic: z.optional(z.boolean()),
  architecture: z.optional(z.string().check(z.maxLength(20))),
  /** From the variables of PostgreSQL's official image. The distribution is such as "trixie" or "alpine". */
  postgres: z.optional(z.object({ major: z.int(), distribution: z.string().check(z.maxLength(20)) })),
});
export type ExactImage = z.infer<typeof ExactImage>;

/** No build has this prefix, because a namespace has no dot. */
const exactPrefix = `${builtImagePrefix}exact.images/`;

/** The Docker tag under which nodes keep and exchange the image. Anyone who knows it can run the image. */
export function exactNameOf({ image, content }: Pick<ExactImage, "image" | "content">): string {
  const words = image
    .replace(/^.*\//, "")
    .replace(/[:@].*/, "")
    .slice(0, 60)
    .match(/[a-z0-9]+/g);
  return `${exactPrefix}${words?.join("-") ?? "image"}:${content}`;
}

export const isExactName = (name: string): boolean =>
  name.startsWith(exactPrefix) && /^[a-z0-9-]+:[0-9a-f]{64}$/.test(name.slice(exactPrefix.length));

/** Shortens an exact name, so that it identifies the image but does not give access to it. */
export const redactedName = (name: string): string => (isExactName(name) ? name.slice(0, -32) : name);

export const isSameExactImage = (a: ExactImage, b: ExactImage | undefined): boolean =>
  a.image === b?.image && a.content === b.content;

/** Reads the annotation of this object or template alone. */
export function annotatedImages(object: unknown): ExactImage[] {
  const text = fieldOf(object, "metadata", "annotations", exactImagesAnnotation);
  // Any editor can write it.
  return typeof text === "string" ? (tryParseJsonAs(z.array(ExactImage), text) ?? []) : [];
}

/** Returns the pod template of a workload, or the object itself if it has none. */
export const templateOf = (object: unknown): unknown =>
  fieldOf(object, "spec", "jobTemplate", "spec", "template") ?? fieldOf(object, "spec", "template") ?? object;

/** Returns the distinct image references of a pod's or workload's containers. */
export function imageNamesOf(object: unknown): string[] {
  const containers = ["initContainers", "containers"].flatMap((key) => listAt(templateOf(object), "spec", key));
  return [...new Set(containers.map((one) => fieldOf(one, "image")).filter((one) => typeof one === "string"))];
}

export const exactImageOf = (object: unknown, image: string | undefined): ExactImage | undefined =>
  [...annotatedImages(templateOf(object)), ...annotatedImages(object)].find((one) => one.image === image);

export const exactImagesOf = (object: unknown): ExactImage[] =>
  imageNamesOf(object).flatMap((image) => exactImageOf(object, image) ?? []);
