/** What a node reports about an image in the `state.waiting.message` of a pod that only pulls it. */

import * as z from "zod/mini";
import { tryParseJsonAs } from "../../lib/json/try_parse.ts";
import { ExactImage } from "./exact_images.ts";
import { PostgresImage } from "./postgres_image.ts";

export const PulledImage = z.object({
  id: z.string(),
  volumes: z.optional(z.array(z.string())),
  exact: z.optional(ExactImage),
  postgres: z.optional(PostgresImage),
  /** True if the tag is not where the owner has put it, so that it asks for no update. */
  isSettled: z.optional(z.boolean()),
  /** A GOARCH value. */
  nodeArchitecture: z.optional(z.string()),
});
export type PulledImage = z.infer<typeof PulledImage>;

const prefix = "this pod only pulls images: ";

/** With this value of the pull label, an unreachable registry fails the pull, with `registryUnavailableReason`. */
export const strictPull = "strict";
export const registryUnavailableReason = "RegistryUnavailable";

export const pulledImageMessage = (image: PulledImage): string => prefix + JSON.stringify(image);

/** Returns undefined if the message does not describe an image. */
export function parsePulledImage(message: string): PulledImage | undefined {
  return tryParseJsonAs(PulledImage, message.slice(prefix.length));
}
