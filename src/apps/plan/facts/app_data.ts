/** Tells whether a deployed app has data, and whether a new version mounts it at the same paths. */

import { isSystemPath, type Mount } from "../../compose/service/mounts.ts";
import type { Bundle } from "../../model/bundle.ts";
import type { LiveObject } from "../../model/objects/manifest.ts";
import { isKind, projectOf } from "../../model/objects/workloads.ts";
import { imageVolumeClaims, mountsOfWorkload } from "../../model/record/services.ts";
import type { ClusterSnapshot } from "./plan.ts";

export const writablePathsOf = (mounts: readonly Pick<Mount, "isWritable" | "backing">[]): string[] =>
  mounts
    .flatMap(({ isWritable, backing }) => (isWritable && backing.type === "hostPath" ? backing.path : []))
    .filter((path) => !isSystemPath(path) && !path.endsWith(".sock"));

/** Whether a live workload writes to a volume, a bind mount or its image's VOLUME. */
export const hasWritableVolume = (
  workload: LiveObject,
  objects: readonly LiveObject[],
  project: string | undefined,
): boolean =>
  mountsOfWorkload(workload).some(({ isWritable }) => isWritable) ||
  imageVolumeClaims(objects, workload.namespace, project).some((claim) => claim.workload === workload.name);

/** Another project's claims do not count. Those of a StatefulSet or of an image's VOLUME are in no mount. */
export function hasData({ record, objects }: ClusterSnapshot, { project }: Bundle): boolean {
  const mounts = record?.services.flatMap((service) => service.mounts) ?? [];
  return (
    writablePathsOf(mounts).length > 0 ||
    mounts.some(({ backing }) => backing.type === "claim") ||
    objects.some((one) => isKind(one, "PersistentVolumeClaim") && (projectOf(one) ?? project) === project)
  );
}

/** Whether the deploy keeps every writable bind mount. A rollback with data can replace only what is mounted. */
export function keepsPaths({ record }: ClusterSnapshot, { project, services }: Bundle): boolean {
  const mounted = services.flatMap(({ mounts }) => writablePathsOf(mounts));
  const before = (record?.services ?? []).flatMap(({ mounts, isRemoved }) =>
    isRemoved ? [] : writablePathsOf(mounts),
  );
  return project === undefined || before.every((path) => mounted.includes(path));
}
