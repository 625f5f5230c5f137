/** Keeps a namespace's copy from writing to its original's host paths, whether or not the original runs. */
import { copyOfAnnotation } from "../../../../wherry_api/storage/namespace_copy.ts";
import { containsData, mountsOfWorkload, overlapsData } from "../../record/services.ts";
import { isActive, isTopLevelWorkload, targetKey } from "../../record/workloads.ts";
import { hazard } from "../comparison.ts";
import type { Hazard } from "../hazard.ts";
import type { ClusterSnapshot, LiveObject } from "../plan.ts";
import { describeBacking } from "../reuse_volumes.ts";

const hostWritesOf = (workload: LiveObject) =>
  mountsOfWorkload(workload).filter(({ isWritable, backing }) => isWritable && backing.type === "hostPath");

/**
 * Adds a hazard for each workload that starts to write to such a path. It replaces one of `hazards` with the same ID,
 * whose advice to stop the original would be wrong.
 */
export function withCopyHazards(
  { original, objects, objectsInOtherNamespaces = [] }: ClusterSnapshot,
  starting: readonly LiveObject[],
  hazards: readonly Hazard[],
): Hazard[] {
  if (original === undefined) return [...hazards];
  const { namespace, paths } = original;
  const workloads = [...objects, ...objectsInOtherNamespaces].filter(isTopLevelWorkload);
  const originalMounts = [
    ...paths.map((path) => ({ backing: { type: "hostPath" as const, path }, namespace })),
    ...workloads.filter((one) => one.namespace === namespace).flatMap(hostWritesOf),
  ];
  const own = starting.flatMap((workload) => {
    if (workload.namespace === namespace) return [];
    const current = workloads.filter((one) => targetKey(one) === targetKey(workload) && isActive(one));
    const mount = hostWritesOf(workload).find(
      (one) =>
        originalMounts.some((other) => overlapsData(other, one)) &&
        !current.flatMap(hostWritesOf).some((old) => containsData(old, one)),
    );
    if (mount === undefined) return [];
    return hazard(
      "writer",
      [workload.name, workload.name],
      `${workload.name} would write to ${describeBacking(mount.backing)} (${mount.path}), which belongs to the original in the namespace ${namespace}`,
      `Give it other storage: change the mount in the app's files, and deploy them with -n ${workload.namespace}. If this copy replaces the original, run: wherry annotate namespace ${workload.namespace} ${copyOfAnnotation}-`,
    );
  });
  return [...own, ...hazards.filter(({ id }) => !own.some((one) => one.id === id))];
}
