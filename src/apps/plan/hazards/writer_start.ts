/**
 * Checks whether it is safe to start a stopped Compose service. In the meantime, the same service may have been
 * deployed under a new name or in another project, with the same data. Starting the stopped service would then give
 * that data two writers.
 */

import type { Hazard } from "../../model/objects/hazard.ts";
import type { LiveObject } from "../../model/objects/manifest.ts";
import { isActive, isKind, isTopLevelWorkload, projectOf, targetKey } from "../../model/objects/workloads.ts";
import type { RecordedService } from "../../model/record/record.ts";
import { overlapsData, recordedServicesOf } from "../../model/record/services.ts";
import { hazard } from "../facts/comparison.ts";
import type { ClusterSnapshot } from "../facts/plan.ts";
import { describeBacking } from "../volumes/reuse_volumes.ts";
import { runningStepsOf } from "./writer_step.ts";

const repositoryOf = ({ image }: RecordedService) => image.replace(/(:[^/]*)?(@.*)?$/, "");

function writableMountsOf(workload: LiveObject) {
  return recordedServicesOf(workload, []).flatMap((service) =>
    service.mounts
      .filter(({ isWritable }) => isWritable)
      .map((mount) => ({ ...mount, namespace: workload.namespace, image: repositoryOf(service) })),
  );
}

/**
 * Returns a hazard (a risky change that the user must confirm) for each conflict. `starting` lists the project's
 * stopped or finished services that are about to start. Unrelated apps that share data are not reported.
 */
export function hazardsOfStarting(observed: ClusterSnapshot, starting: readonly LiveObject[]): Hazard[] {
  const { record, objects } = observed;
  const startingKeys = starting.map(targetKey);
  const runningOrStarting = objects.filter(
    (one) =>
      isTopLevelWorkload(one) &&
      !isKind(one, "Pod", "CronJob") &&
      (isActive(one) || startingKeys.includes(targetKey(one))),
  );
  const isRemovedFromComposeFiles = ({ name }: LiveObject) =>
    record?.services.some(({ workload, isRemoved }) => workload === name && isRemoved) === true;
  return starting.flatMap((workload) =>
    runningOrStarting.flatMap((other) => {
      // A running step has a hazard of its own, whose advice is to wait.
      if (runningStepsOf(observed, workload).includes(other)) return [];
      const isSameProject = other.namespace === workload.namespace && projectOf(other) === projectOf(workload);
      // Services of one project may share data on purpose, so they normally do not conflict. The exception is a
      // possible rename: one service was removed from the Compose files, and the other is still in them.
      if (isSameProject && isRemovedFromComposeFiles(other) === isRemovedFromComposeFiles(workload)) return [];
      // If both workloads are about to start, report the conflict only once.
      if (startingKeys.includes(targetKey(other)) && isRemovedFromComposeFiles(other)) return [];
      const otherMounts = writableMountsOf(other);
      const mount = writableMountsOf(workload).find((ownMount) =>
        otherMounts.some(
          (one) =>
            overlapsData(one, ownMount) &&
            (isSameProject ? one.image === ownMount.image || one.path === ownMount.path : one.image === ownMount.image),
        ),
      );
      if (mount === undefined) return [];
      const { kind, name, namespace } = isSameProject && isRemovedFromComposeFiles(workload) ? workload : other;
      const otherDescription = isSameProject ? other.name : `the ${kind.kind} ${name} in the namespace ${namespace}`;
      const remedy = isSameProject
        ? `${name} is no longer in the files. To remove it, run: wherry delete ${kind.singular}/${name} -n ${namespace} --cascade=foreground`
        : `Stop that ${kind.kind} first`;
      const message = `${workload.name} would start beside ${otherDescription}, and both would write to ${describeBacking(mount.backing)} (${mount.path})`;
      return [hazard("writer", [workload.name, other.name], message, remedy)];
    }),
  );
}

export const writesToHost = (workload: LiveObject): boolean =>
  writableMountsOf(workload).some(({ backing }) => backing.type === "hostPath");
