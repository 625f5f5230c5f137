import type { Job } from "../../../kinds/batch/job.ts";
import type { JobCondition } from "../../../kinds/batch/job_status.ts";
import type { Observed } from "../../../kinds/kind.ts";
import type { DeepReadonly } from "../../../kinds/schema.ts";

/**
 * The decision that a Job has succeeded or failed. Once there is a verdict, no pod is started and running pods are
 * deleted.
 */
export interface JobVerdict {
  readonly succeeded: boolean;
  readonly reason: string;
  readonly message: string;
}

export function findTrueCondition(job: Observed<Job>, type: string): DeepReadonly<JobCondition> | undefined {
  return job.status.conditions?.find((condition) => condition.type === type && condition.status === "True");
}

/** Whether the Job has the terminal condition Complete or Failed. */
export function isFinished(job: Observed<Job>): boolean {
  return findTrueCondition(job, "Complete") !== undefined || findTrueCondition(job, "Failed") !== undefined;
}

/** The verdict that is already recorded in the status, if any. */
export function recordedVerdict(job: Observed<Job>): JobVerdict | undefined {
  for (const [type, succeeded] of [["SuccessCriteriaMet", true] as const, ["FailureTarget", false] as const]) {
    const condition = findTrueCondition(job, type);
    if (condition !== undefined) return { succeeded, reason: condition.reason ?? "", message: condition.message ?? "" };
  }
  return undefined;
}
