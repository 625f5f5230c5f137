/**
 * Assigns containers to shim groups. The containers of a group share one containerd shim, because a shim per container
 * would use more memory than Wherry itself. The group is set with an annotation. Docker 24 and later pass the
 * annotation to containerd, and older versions ignore it. Does no I/O. See ../DESIGN.md.
 */
import { isRecord } from "../../lib/record.ts";
import type { SandboxConfig } from "../container/runtime.ts";

/**
 * The number of shared shims. If a shim crashes, its containers die too, so using eight shims limits the damage to
 * about an eighth of the pods.
 */
export const sharedShimCount = 8;

/** FNV-1a. The high bits are XORed into the low bits, because choosing a shim uses only the low bits. */
function hashOf(text: string): number {
  let hash = 0x811c9dc5;
  for (const char of text) hash = Math.imul(hash ^ char.charCodeAt(0), 0x01000193);
  return (hash ^ (hash >>> 16)) >>> 0;
}

/**
 * Returns the name of the shared shim for a pod, or undefined if the pod needs a dedicated shim.
 *
 * A shim holds a lock while it creates a container, so one stuck pod would block all pods that share the shim. Two
 * kinds of pods can get stuck, and so get a dedicated shim:
 * - A pod with storage on a file system that other pods do not depend on, because its mount can hang.
 * - A pod with pod-level `limits`, because it has its own cgroup, which can be frozen.
 */
export function sharedShimOf({ pod, mayHang, limits }: Pick<SandboxConfig, "pod" | "mayHang" | "limits">) {
  return mayHang || limits !== undefined ? undefined : `shared${hashOf(pod.uid) % sharedShimCount}`;
}

/**
 * Returns the shim's group name. The name includes a hash of the Git commit that containerd was built from. After a
 * containerd upgrade, new containers therefore get new shims, and the old shims can exit.
 */
export function shimGroup(clusterUid: string, containerdCommit: string, shim: string): string {
  return `wherry-${hashOf(`${clusterUid} ${containerdCommit}`).toString(16)}-${shim}`;
}

/** Adds the group to the body of `POST /containers/create`. */
export function withShimGroup(body: Record<string, unknown>, group: string): Record<string, unknown> {
  const hostConfig = isRecord(body.HostConfig) ? body.HostConfig : {};
  return { ...body, HostConfig: { ...hostConfig, Annotations: { "io.containerd.runc.v2.group": group } } };
}
