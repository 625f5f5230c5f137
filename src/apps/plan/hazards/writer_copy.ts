/** Keeps a namespace's copy from its original's host paths, ports, domains and schedules, even if that is down. */
import { addressesOf, copyOfAnnotation, isScheduledCommand } from "../../../wherry_api/storage/namespace_copy.ts";
import type { Hazard } from "../../model/objects/hazard.ts";
import type { LiveObject } from "../../model/objects/manifest.ts";
import { isActive, isTopLevelWorkload, targetKey } from "../../model/objects/workloads.ts";
import { containsData, mountsOfWorkload, overlapsData } from "../../model/record/services.ts";
import { hazard } from "../facts/comparison.ts";
import type { ClusterSnapshot } from "../facts/plan.ts";
import { describeBacking } from "../volumes/reuse_volumes.ts";

const hostWritesOf = (workload: LiveObject) =>
  mountsOfWorkload(workload).filter(({ isWritable, backing }) => isWritable && backing.type === "hostPath");

const replacementAdvice = (copy: string | undefined) =>
  `If this copy replaces the original, run: wherry annotate namespace ${copy} ${copyOfAnnotation}-`;

/** An object that is refused a port or a domain waits for it, and takes it at the original's next `compose down`. */
function addressHazards({ original, objects }: ClusterSnapshot, starting: readonly LiveObject[]): Hazard[] {
  const inUse = objects.filter((one) => !isTopLevelWorkload(one) || isActive(one));
  return starting.flatMap((next) => {
    if (original === undefined || next.namespace === original.namespace) return [];
    const current = inUse
      .filter((one) => targetKey(one) === targetKey(next))
      .flatMap(({ object }) => addressesOf(object));
    const [action, advice] = isScheduledCommand(next.object)
      ? ["run", "without this scheduled command"]
      : ["publish", "with other ports and domains"];
    return [...new Set(addressesOf(next.object))]
      .filter((address) => original.addresses.includes(address) && !current.includes(address))
      .map((address) =>
        hazard(
          "owner",
          ["original", address],
          `${next.name} would ${action} ${address}, which belongs to the original in the namespace ${original.namespace}`,
          `Deploy the copy ${advice}. ${replacementAdvice(next.namespace)}`,
        ),
      );
  });
}

/**
 * Adds a hazard for each object that starts to use such a path, port or domain. It replaces one of `hazards` with the
 * same ID, whose advice to stop the original would be wrong.
 */
export function withCopyHazards(
  observed: ClusterSnapshot,
  starting: readonly LiveObject[],
  hazards: readonly Hazard[],
): Hazard[] {
  const { original, objects, objectsInOtherNamespaces = [] } = observed;
  if (original === undefined) return [...hazards];
  const { namespace, paths } = original;
  const workloads = [...objects, ...objectsInOtherNamespaces].filter(isTopLevelWorkload);
  const originalMounts = [
    ...paths.map((path) => ({ backing: { type: "hostPath" as const, path }, namespace })),
    ...workloads.filter((one) => one.namespace === namespace).flatMap(hostWritesOf),
  ];
  const own = starting.filter(isTopLevelWorkload).flatMap((workload) => {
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
      `Give it other storage: change the mount in the app's files, and deploy them with -n ${workload.namespace}. ${replacementAdvice(workload.namespace)}`,
    );
  });
  return [
    ...own,
    ...addressHazards(observed, starting),
    ...hazards.filter(({ id }) => !own.some((one) => one.id === id)),
  ];
}
