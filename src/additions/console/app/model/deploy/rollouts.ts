/**
 * Tracks the rollouts and Jobs that a deploy started. The console must do this itself, because the server responds
 * without waiting for them. The functions here are pure.
 */
import type { ObjectRef } from "../../../../deploy/manifest.ts";
import type { Health } from "../../../../diagnosis/app_health.ts";
import { hasProblem } from "../../../../diagnosis/diagnosis.ts";

export interface ObservedApp extends Pick<ObjectRef, "kind" | "namespace" | "name"> {
  readonly status: Pick<Health, "state" | "reason" | "rollout">;
}

export interface UnfinishedWorkload {
  readonly name: string;
  /** "unknown" means that the workload has been deleted, or that the user lacks permission to read it. */
  readonly state: "failing" | "pending" | "unknown";
  readonly reason?: string | undefined;
}

/**
 * Returns the applied workloads that are unfinished. A workload is finished once it runs its new version, has completed
 * or is stopped.
 */
export function unfinishedWorkloads(applied: readonly ObjectRef[], apps: readonly ObservedApp[]): UnfinishedWorkload[] {
  return applied.flatMap(({ apiVersion, kind, namespace, name }): UnfinishedWorkload[] => {
    if (!/^(apps\/v1 (Deployment|StatefulSet|DaemonSet)|batch\/v1 Job)$/.test(`${apiVersion} ${kind}`)) return [];
    const app = apps.find((one) => one.kind === kind && one.namespace === namespace && one.name === name);
    if (app === undefined) return [{ name, state: "unknown" }];
    const { state, reason, rollout } = app.status;
    if (hasProblem(state)) return [{ name, state: "failing", reason }];
    const isRunningJob = kind === "Job" && state === "healthy";
    const isPending = rollout !== undefined || state === "starting" || isRunningJob;
    return isPending ? [{ name, state: "pending", reason: rollout?.reason }] : [];
  });
}
