/** Reads the status of workloads and pods, whatever their kind. */

import type { AnyObject } from "../../../client/rest/object.ts";
import { fieldOf } from "../../../lib/record.ts";
import { conditionsOf } from "./fields.ts";

export interface ReplicaCounts {
  readonly desired: number;
  /** The pods of all versions, except terminating pods. */
  readonly total: number;
  /** The pods that have the current template. */
  readonly updated: number;
  readonly available: number;
}

/** Returns the pod counts of a Deployment, StatefulSet or DaemonSet. They are stale unless `isStatusCurrent`. */
export function replicaCountsOf(workload: AnyObject, kind = workload.kind): ReplicaCounts {
  const count = (key: string) => Number(fieldOf(workload, "status", key) ?? 0);
  const isDaemonSet = kind === "DaemonSet";
  return {
    desired: isDaemonSet ? count("desiredNumberScheduled") : Number(fieldOf(workload, "spec", "replicas")),
    total: count(isDaemonSet ? "currentNumberScheduled" : "replicas"),
    updated: count(isDaemonSet ? "updatedNumberScheduled" : "updatedReplicas"),
    available: count(isDaemonSet ? "numberAvailable" : "availableReplicas"),
  };
}

/** Whether the workload's controller has observed its latest spec. */
export const isStatusCurrent = (workload: AnyObject): boolean =>
  fieldOf(workload, "status", "observedGeneration") === workload.metadata?.generation;

export const isConditionTrue = (object: AnyObject | undefined, type: string): boolean =>
  conditionsOf(object).some((one) => one.type === type && one.status === "True");

export const hasJobFailed = (job: AnyObject | undefined): boolean => isConditionTrue(job, "Failed");
export const isPodReady = (pod: AnyObject): boolean => isConditionTrue(pod, "Ready");
