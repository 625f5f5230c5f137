/** What a node reports about an image in the `state.waiting.message` of a pod that only pulls it. */
import * as z from "zod/mini";

const PulledImage = z.object({ id: z.string(), volumes: z.array(z.string()) });
export type PulledImage = z.infer<typeof PulledImage>;

const prefix = "this pod only pulls images: ";

export const pulledImageMessage = ({ id, volumes = [] }: { id: string; volumes?: readonly string[] }): string =>
  prefix + JSON.stringify({ id, volumes });

/** Returns undefined for the message of an earlier release, which does not describe the image. */
export function parsePulledImage(message: string): PulledImage | undefined {
  try {
    return PulledImage.parse(JSON.parse(message.slice(prefix.length)));
  } catch {
    return undefined;
  }
}
