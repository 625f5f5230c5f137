/**
 * A "path hold" is a marker that keeps pods from starting on a bind mount or host path while a restore replaces the
 * path's data. Its `finish` and `cancel` fields are the command lines that complete or abort the restore.
 *
 * Each node's holds are stored in one ConfigMap, which other nodes cannot read. Annotations would not work: a path has
 * no API object, and a hold may be needed before the Node exists.
 */
import * as z from "zod/mini";
import { VolumeHold } from "../../kinds/storage/volume_hold.ts";

export const pathHoldsConfigMapRef = (nodeName: string) => ({
  namespace: "kube-system",
  name: `wherry-path-holds-${nodeName}`,
});

const PathHold = z.object({ ...VolumeHold.shape, path: z.string() });
export type PathHold = z.infer<typeof PathHold>;

/** Parses the ConfigMap's data into holds, by key. Values that cannot be parsed are skipped. */
export function parsePathHolds(data: Readonly<Record<string, string>> | undefined): Map<string, PathHold> {
  const holds = new Map<string, PathHold>();
  for (const [key, text] of Object.entries(data ?? {}))
    try {
      holds.set(key, PathHold.parse(JSON.parse(text)));
    } catch {
      // Skip a hold that cannot be parsed. Its path is unknown, so the only alternative is to block every path on the
      // node, which would stop unrelated pods. Skipping is safe, because a restore changes no data unless it can parse
      // its own hold.
    }
  return holds;
}

export function describePathHold({ path, reason, finish, cancel }: PathHold): string {
  const alternative = cancel === undefined ? "" : `. To use the path as it is, run: ${cancel}`;
  return `the host path ${path} is held because ${reason}. If no restore is running, finish it with: ${finish}${alternative}`;
}

/** On a FailedMount Event: the hold, for users who are allowed to read Events, but not the ConfigMap. */
export const pathHoldAnnotation = "wherry.io/path-hold";
export const ShownPathHold = z.object({
  path: z.string(),
  reason: z.string(),
  finish: z.string(),
  cancel: z.optional(z.string()),
});
