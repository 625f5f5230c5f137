/** Sets the kernel's freezer of a container without Docker, with cgroups v1 and v2. */
import { existsSync, writeFileSync } from "node:fs";
import { realKernelFiles } from "../../../../env/real/host/kernel_files.ts";

/** The cgroupfs driver names a container's cgroup "ID", and the systemd driver "docker-ID.scope". */
function findCgroup(root: string, id: string): string | undefined {
  const directories = [root];
  for (const directory of directories)
    for (const name of realKernelFiles.directories(directory)) {
      if (name === id || name === `docker-${id}.scope`) return `${directory}/${name}`;
      directories.push(`${directory}/${name}`);
    }
  return undefined;
}

/** Leaves the pod's cgroup alone, so a pod that is fenced stays frozen. */
export function setCgroupFrozen(id: string, isFrozen: boolean, root = "/sys/fs/cgroup"): void {
  const isV1 = existsSync(`${root}/freezer/tasks`);
  const cgroup = findCgroup(isV1 ? `${root}/freezer` : root, id);
  if (cgroup === undefined) return;
  try {
    if (isV1) writeFileSync(`${cgroup}/freezer.state`, isFrozen ? "FROZEN" : "THAWED");
    else writeFileSync(`${cgroup}/cgroup.freeze`, isFrozen ? "1" : "0");
  } catch {
    // The container has just exited, or Wherry runs in a container that may not write the host's cgroups.
  }
}
