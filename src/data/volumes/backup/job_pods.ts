/**
 * Determines whether a pod can write to the volume or host path of a backup job. This is checked on the node while the
 * backup runs, because pods may have been replaced since the job was planned.
 */

import { writableMounts } from "../../../cluster/inventory/host_path_items.ts";
import { workloadOfPod } from "../../../cluster/inventory/workloads.ts";
import type { Pod } from "../../../kinds/core/pod.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { isSystemPath, isWithin } from "../../../wherry_api/storage/host_paths.ts";
import { isSameService } from "../../../wherry_api/storage/image_volumes.ts";
import type { StorageJob } from "./operations.ts";

export function canWriteToJobStorage(pod: Observed<Pod>, job: StorageJob): boolean {
  const workload = workloadOfPod(pod);
  const { namespace, claims, composeService } = workload;
  // A volume that was created for an image's VOLUME instruction is not listed in the pod spec, so it is matched by its
  // Compose service (`job.service`).
  if (job.kind === "volume")
    return (
      claims.some((name) => `${namespace}/${name}` === job.claim) ||
      (job.service !== undefined && isSameService(composeService, job.service))
    );
  if (job.isReadOnly) return false;
  // Across namespaces only the same path counts. Otherwise a file manager that mounts /srv would be frozen with every
  // database below it, and its freeze limit would apply to them.
  const overlaps = (path: string) =>
    namespace === job.namespace ? isWithin(path, job.path) || isWithin(job.path, path) : path === job.path;
  return writableMounts(workload).some(({ path }) => !isSystemPath(path) && overlaps(path));
}
