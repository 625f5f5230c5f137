/**
 * Detects restored data that its workload would not use. A restore leaves existing workloads unchanged, so a workload
 * that was edited after the backup may no longer mount that data. These functions do no I/O.
 */

import { writableMounts } from "../../../cluster/inventory/host_path_items.ts";
import type { Workload } from "../../../cluster/inventory/workloads.ts";
import { withoutUpgradeSuffix } from "../../../wherry_api/deploy/databases.ts";
import { describeLive } from "../../../wherry_api/deploy/service_description.ts";
import type { RestoreGroupMember } from "./members.ts";

/** A workload that mounted the data when the backup was taken, but no longer does. */
export interface FormerConsumer {
  /** The workload's name. */
  readonly name: string;
  /** Whether the workload now mounts other storage where it used to mount the restored host path. */
  readonly mountsOtherStorage: boolean;
  /** Whether it now runs a later major version of PostgreSQL. */
  readonly isUpgraded: boolean;
  /** The claim that it mounts since an upgrade of PostgreSQL. */
  readonly upgradedClaim: string | undefined;
}

const postgresMajorOf = ({ pod, annotations, spec }: Workload): number =>
  spec.containers.flatMap((one) => describeLive(pod ?? { metadata: { annotations } }, one).major ?? [])[0] ??
  Number.NaN;

/**
 * Finds a workload that has stopped mounting the data that is being restored. `saved` describes that data as it was in
 * the backup. `liveWorkloads` are the workloads in the target namespace.
 */
export function formerConsumerOf(
  { saved, claimName }: RestoreGroupMember,
  liveWorkloads: readonly Workload[],
): FormerConsumer | undefined {
  // Skip the volumes that Wherry creates for a Dockerfile's VOLUME paths, because pod specs do not list them. Also skip
  // a PVC that is restored under a new name.
  if (
    saved === undefined ||
    saved.isReadOnly ||
    saved.kind === "image-volume" ||
    claimName !== saved.claim?.metadata.name
  )
    return undefined;
  const mountsOf = (workload: Workload) => writableMounts(workload).filter(({ path }) => path === saved.path);
  const usesData = (workload: Workload) =>
    claimName === undefined ? mountsOf(workload).length > 0 : workload.claims.includes(claimName);
  for (const savedWorkload of saved.workloads) {
    const current = liveWorkloads.filter(({ name }) => name === savedWorkload.name);
    if (current.length === 0 || current.some(usesData)) continue;
    // `names` mixes the volume's name, its host path and its mount paths. The list is compared with the current mount
    // paths below, to see whether something else is now mounted in the same place.
    const formerMountNames = mountsOf(savedWorkload).flatMap(({ names }) => names);
    const mounts = current.flatMap(({ spec }) => spec.containers.flatMap(({ volumeMounts = [] }) => volumeMounts));
    return {
      name: savedWorkload.name,
      isUpgraded: current.some((one) => postgresMajorOf(one) > postgresMajorOf(savedWorkload)),
      upgradedClaim: current.flatMap(({ claims }) => claims).find((name) => withoutUpgradeSuffix(name) !== name),
      mountsOtherStorage: mounts.some(({ mountPath }) => formerMountNames.includes(mountPath)),
    };
  }
  return undefined;
}
