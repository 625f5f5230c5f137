/** Decides whose requests wait while the pods of a Compose service are swapped. */
import { servicePortsOf, strategyTypeOf } from "../../model/objects/fields.ts";
import type { LiveObject } from "../../model/objects/manifest.ts";
import { backendNames, dependenciesOf, selects, writableVolumeKeys } from "../../model/objects/usage.ts";
import { isKind, projectOf } from "../../model/objects/workloads.ts";
import { imageVolumeClaims } from "../../model/record/services.ts";
import type { ClusterSnapshot } from "./plan.ts";

export const stopsFirst = ({ object }: LiveObject): boolean => strategyTypeOf(object) === "Recreate";

/**
 * Returns the workload's own Services and, if it has a volume or is a backend, those in front of it. A backend has a
 * port and no domain. Many files omit `depends_on`, so one with a volume is behind all that it does not depend on.
 */
export function heldServices({ objects }: ClusterSnapshot, swapped: LiveObject): string[] {
  const { namespace, name, object } = swapped;
  const project = projectOf(swapped);
  const app = objects.filter((one) => one.namespace === namespace && projectOf(one) === project);
  const workloads = app.filter((one) => ["Deployment", "DaemonSet", "Job"].includes(one.kind.kind));
  const servicesOf = (workload: LiveObject) =>
    app.filter((one) => isKind(one, "Service") && selects(one.object, workload.object));
  const dependsOn = (dependent: LiveObject, other: LiveObject) => {
    const names = new Set([dependent.name]);
    for (const next of names)
      for (const one of Object.keys(dependenciesOf(workloads.find((one) => one.name === next)?.object ?? {})))
        names.add(one);
    return names.has(other.name);
  };
  const routed = app.flatMap((one) => (isKind(one, "Ingress") ? backendNames(one.object) : []));
  const own = servicesOf(swapped);
  const hasVolume =
    writableVolumeKeys(object).length > 0 ||
    imageVolumeClaims(objects, namespace, project).some(({ workload }) => workload === name);
  const isBackend =
    own.some((one) => servicePortsOf(one.object).length > 0) && !own.some((one) => routed.includes(one.name));
  const inFront = workloads.filter((one) =>
    dependsOn(one, swapped) ? hasVolume || isBackend : hasVolume && isBackend && !dependsOn(swapped, one),
  );
  return [...new Set([...own, ...inFront.flatMap(servicesOf)].map((one) => one.name))];
}
