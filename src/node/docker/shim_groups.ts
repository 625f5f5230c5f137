/**
 * Decides which containers share a containerd shim. Pure. A shim for each container would cost more memory than all of
 * Wherry. Docker 24 and later pass the annotation to containerd, and older versions ignore it. See ../DESIGN.md.
 */
import { isRecord } from "../../lib/record.ts";
import type { SandboxConfig } from "../container/runtime.ts";

/** If a shim dies, its containers are killed, so this many shims limit the damage to about an eighth of the pods. */
export const sharedShims = 8;

/** FNV-1a, with the high bits folded in because only the low ones are used. */
function hashOf(text: string): number {
  let hash = 0x811c9dc5;
  for (const char of text) hash = Math.imul(hash ^ char.charCodeAt(0), 0x01000193);
  return (hash ^ (hash >>> 16)) >>> 0;
}

/**
 * The shim that a pod shares with others, or undefined if it gets a dedicated one. A shim holds a lock while it creates
 * a container, so a pod whose mounts can hang, or whose cgroup the fence can freeze, would block the other pods.
 */
export function sharedShimOf({ pod, hasStorage, limits }: Pick<SandboxConfig, "pod" | "hasStorage" | "limits">) {
  return hasStorage || limits !== undefined ? undefined : `shared${hashOf(pod.uid) % sharedShims}`;
}

/** The name includes containerd's build, so that new containers do not keep the shims of an older version alive. */
export function shimGroup(clusterUid: string, containerdCommit: string, shim: string): string {
  return `wherry-${hashOf(`${clusterUid} ${containerdCommit}`).toString(16)}-${shim}`;
}

/** Adds the group to the body of `POST /containers/create`. */
export function withShimGroup(body: Record<string, unknown>, group: string): Record<string, unknown> {
  const hostConfig = isRecord(body.HostConfig) ? body.HostConfig : {};
  return { ...body, HostConfig: { ...hostConfig, Annotations: { "io.containerd.runc.v2.group": group } } };
}
