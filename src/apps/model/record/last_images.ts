/** Reads the images that a stopped workload last ran. */

import { z } from "zod";
import type { AnyObject } from "../../../client/rest/object.ts";
import { tryParseJsonAs } from "../../../lib/json/try_parse.ts";
import { lastImagesAnnotation } from "../../../wherry_api/deploy/compose_label.ts";
import { isStopped } from "../objects/stopped.ts";

export const LastImages = z.object({
  generation: z.number(),
  containers: z.array(z.object({ name: z.string(), node: z.string(), id: z.string() })),
});
export type LastImages = z.infer<typeof LastImages>;

/**
 * Returns what the `stop` command recorded in the workload's annotation, including its images. Returns undefined if the
 * workload is not stopped.
 */
export function stopRecordOf(workload: AnyObject): LastImages | undefined {
  const text = workload.metadata?.annotations?.[lastImagesAnnotation];
  // Any user can edit the annotation.
  return text !== undefined && isStopped(workload) ? tryParseJsonAs(LastImages, text) : undefined;
}
