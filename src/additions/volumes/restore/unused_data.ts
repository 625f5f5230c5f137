/**
 * Finds restored data that its workload no longer mounts. This can happen because a restore does not change existing
 * workloads. These functions do no I/O.
 */
import { writableMounts } from "../../inventory/host_path_items.ts";
import type { Workload } from "../../inventory/workloads.ts";
import type { Member } from "./members.ts";

export interface FormerUser {
  /** The workload's name. */
  readonly name: string;
  /** Whether it mounts other storage where it used to mount this bind mount or host path. */
  readonly hasReplacedPath: boolean;
}

/** `live` are the workloads of the target namespace. */
export function formerUserOf({ saved, claimName }: Member, live: readonly Workload[]): FormerUser | undefined {
  // An image volume is not in a pod's spec, and a claim with a new name is a copy.
  if (saved === undefined || saved.kind === "image-volume" || claimName !== saved.claim?.metadata.name)
    return undefined;
  const mountsOf = (workload: Workload) => writableMounts(workload).filter(({ path }) => path === saved.path);
  const isUser = (workload: Workload) =>
    claimName === undefined ? mountsOf(workload).length > 0 : workload.claims.includes(claimName);
  for (const before of saved.workloads) {
    const now = live.filter(({ name }) => name === before.name);
    if (now.length === 0 || now.some(isUser)) continue;
    const targets = mountsOf(before).flatMap(({ names }) => names);
    const mounts = now.flatMap(({ spec }) => spec.containers.flatMap(({ volumeMounts = [] }) => volumeMounts));
    return { name: before.name, hasReplacedPath: mounts.some(({ mountPath }) => targets.includes(mountPath)) };
  }
  return undefined;
}
