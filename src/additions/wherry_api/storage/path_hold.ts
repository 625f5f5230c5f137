/**
 * A path hold keeps pods from starting on a bind mount or host path while its data is replaced. A path has no object,
 * so the holds of each node are in one ConfigMap. It can exist before the node does, and only that node may read it.
 */
import * as z from "zod/mini";
import { VolumeHold } from "../../../kinds/storage/volume_hold.ts";

export const pathHoldsObject = (nodeName: string) => ({
  namespace: "kube-system",
  name: `wherry-path-holds-${nodeName}`,
});

const PathHold = z.object({ ...VolumeHold.shape, path: z.string() });
export type PathHold = z.infer<typeof PathHold>;

/** By key. A value that cannot be parsed names no path, so it holds nothing. */
export function parsePathHolds(data: Readonly<Record<string, string>> | undefined): Map<string, PathHold> {
  const holds = new Map<string, PathHold>();
  for (const [key, text] of Object.entries(data ?? {}))
    try {
      holds.set(key, PathHold.parse(JSON.parse(text)));
    } catch {
      // Holding every path of the node instead would stop unrelated pods. A restore commits only under a readable hold.
    }
  return holds;
}

export function describePathHold({ path, reason, finish, cancel }: PathHold): string {
  const alternative = cancel === undefined ? "" : `. To use the path as it is, run: ${cancel}`;
  return `the host path ${path} is held because ${reason}. If no restore is running, finish it with: ${finish}${alternative}`;
}

const described =
  /(the host path (.+?) is held because .+?)\. If no restore is running, finish it with: (.+?)(?:\. To use the path as it is, run: (.+))?$/s;

/** Reads the text of `describePathHold` from an event, which a user who cannot read the hold can see. */
export function readPathHoldMessage(message: string) {
  const [, summary, path, finish, cancel] = described.exec(message) ?? [];
  return summary && path && finish ? { summary, path, finish, cancel } : undefined;
}
