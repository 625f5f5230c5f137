import { createHash } from "node:crypto";

/** The host's end of a pod's pair; 15 characters are all that Linux allows. */
export function vethOf(podUid: string): string {
  return `whr${createHash("sha256").update(podUid).digest("hex").slice(0, 12)}`;
}
