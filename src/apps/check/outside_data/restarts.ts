/** Decides how a stop, a start or a restart treats the files that services have changed. Pure. */

import type { Hazard } from "../../model/objects/hazard.ts";
import type { LiveObject } from "../../model/objects/manifest.ts";
import { startPatch } from "../../model/objects/stopped.ts";
import { writableVolumeKeys } from "../../model/objects/usage.ts";
import { isKind, replicasOf } from "../../model/objects/workloads.ts";
import type { ClusterSnapshot, RunRequest } from "../../plan/facts/plan.ts";
import { namesDatabaseServer } from "../../plan/facts/sql_databases.ts";
import { overlapsVersions } from "../../plan/rolling_updates.ts";
import type { RunStep } from "../../plan/run_state.ts";
import { servicesOf } from "./deploy_hazards.ts";
import { currentDataOf, discardHazards } from "./hazards.ts";
import type { Look } from "./look.ts";

export interface RestartPlan {
  /** The workloads whose pod template must stay as it is, because a node puts files back only within one template. */
  readonly kept: ReadonlySet<string>;
  readonly hazards: readonly Hazard[];
}

/** The workloads whose containers the steps end. */
export const endedWorkloads = (steps: readonly RunStep[]): LiveObject[] => [
  ...new Set(steps.flatMap((step) => (step.type === "stop" || step.replacesPods ? step.target : []))),
];

/**
 * A service may keep its data in memory until it stops, so it does not matter whether it has changed files yet. The
 * exception is one that updates start-first and has a volume or a database: it must go on serving through a slow start.
 */
function mayWriteDataAsItStops(workload: LiveObject, { objects }: ClusterSnapshot): boolean {
  const { object, namespace } = workload;
  if (!isKind(workload, "Deployment") || replicasOf(object) > 1) return false;
  if (!overlapsVersions(workload)) return true;
  const ofNamespace = objects.filter((one) => one.namespace === namespace).map((one) => one.object);
  return writableVolumeKeys(object).length === 0 && !namesDatabaseServer(ofNamespace, object);
}

export function planRestarts(
  observed: ClusterSnapshot,
  look: Look | undefined,
  workloads: readonly LiveObject[],
  { isFresh }: Pick<RunRequest, "isFresh">,
): RestartPlan {
  const singles = workloads.filter((one) => mayWriteDataAsItStops(one, observed));
  const kept = new Set(isFresh ? [] : singles.map(({ name }) => name));
  const hazards: Hazard[] = [];
  if (look === undefined) return { kept, hazards };
  const app = { ...look.app, owner: observed.record?.owner, services: observed.record?.services ?? [] };
  for (const workload of workloads.filter((one) => isKind(one, "Deployment", "DaemonSet"))) {
    const services = servicesOf(workload);
    const changed = look.app.changed?.filter(({ service }) => services.some(({ name }) => name === service)) ?? [];
    if (changed.length === 0) continue;
    const hasReplicas = isKind(workload, "Deployment") && replicasOf(workload.object) > 1;
    if (!isFresh && !hasReplicas) kept.add(workload.name);
    // The containers of a stopped service have lost already what they were going to.
    if (startPatch(workload.object) !== undefined) continue;
    const isAtRisk = changed.some(({ loss }) => loss !== undefined);
    if (!isAtRisk && (isFresh || !hasReplicas)) continue;
    const outcome = isAtRisk
      ? "they may not all come back"
      : "they do not come back to a service with several replicas";
    hazards.push(...discardHazards(look, app, currentDataOf(look.app, services), outcome));
  }
  return { kept, hazards };
}
