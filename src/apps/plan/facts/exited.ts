/** Finds the Compose services that have exited or lack their image, which a deploy runs again. */

import type { AnyObject } from "../../../client/rest/object.ts";
import { fieldOf } from "../../../lib/record.ts";
import { mainStatusesOf, phaseOf } from "../../model/objects/fields.ts";
import type { LiveObject } from "../../model/objects/manifest.ts";
import { isFinished } from "../../model/objects/stopped.ts";
import { isOwnedBy } from "../../model/objects/usage.ts";
import { isKind, isServiceOf, projectOf, targetKey } from "../../model/objects/workloads.ts";
import { mountsOfWorkload, overlapsData } from "../../model/record/services.ts";
import type { ClusterSnapshot } from "./plan.ts";
import type { Change } from "./preview_types.ts";

export const podsOwnedBy = ({ objects }: ClusterSnapshot, workload: AnyObject): LiveObject[] =>
  objects.filter((one) => isKind(one, "Pod") && isOwnedBy(one.object, workload));

/** The pods that have exited with 0. Their controller does not replace them. */
const exitedPodsOf = (observed: ClusterSnapshot, workload: AnyObject): LiveObject[] =>
  podsOwnedBy(observed, workload).filter(
    ({ object }) =>
      phaseOf(object) === "Succeeded" &&
      !fieldOf(object, "status", "reason") &&
      object.metadata?.deletionTimestamp === undefined,
  );

/** A new pod pulls at once, while the old one would wait for minutes, and report the error of its last attempt. */
const isInPullBackOff = ({ object }: LiveObject): boolean =>
  phaseOf(object) === "Pending" &&
  mainStatusesOf(object).some((status) => status.state?.waiting?.reason === "ImagePullBackOff");

/** The pods that a deploy deletes, so that their controller replaces them. */
export const podsToRerun = (observed: ClusterSnapshot, workload: AnyObject): LiveObject[] => [
  ...exitedPodsOf(observed, workload),
  ...podsOwnedBy(observed, workload).filter(isInPullBackOff),
];

/** Whether a Job has finished, or a replica of another workload has exited. */
export function hasExited(observed: ClusterSnapshot, workload: AnyObject): boolean {
  const count = exitedPodsOf(observed, workload).length;
  if (workload.kind !== "Job") return count > 0;
  // The Job's status follows that of its pods with a delay.
  return isFinished(workload) || count >= Number(fieldOf(workload, "spec", "completions") ?? 1);
}

/** Classifies a rerun. A host directory is an input, unless another service writes to it, which makes it data. */
export function rerunOf({ objects }: Pick<ClusterSnapshot, "objects">, workload: LiveObject): Change["rerun"] {
  const data = objects
    .filter((one) => isServiceOf(projectOf(workload), one) && targetKey(one) !== targetKey(workload))
    .flatMap(mountsOfWorkload)
    .filter(({ isWritable }) => isWritable);
  const readsHostFiles = mountsOfWorkload(workload).some(
    (mount) => mount.backing.type === "hostPath" && !data.some((one) => overlapsData(one, mount)),
  );
  return readsHostFiles ? "hostFiles" : "sameInputs";
}
