import { createHash } from "node:crypto";

/** Returns the name of the host's end of a pod's veth pair, within Linux's limit of 15 characters. */
export function hostVethNameOf(podUid: string): string {
  return `whr${createHash("sha256").update(podUid).digest("hex").slice(0, 12)}`;
}
