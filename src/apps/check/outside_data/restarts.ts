/** Decides how a stop, a start or a restart treats the files that services have changed. Pure. */

import { timeMs } from "../../../kinds/meta/timestamp.ts";
import { conditionsOf, mainStatusesOf } from "../../model/objects/fields.ts";
import type { Hazard } from "../../model/objects/hazard.ts";
import type { LiveObject } from "../../model/objects/manifest.ts";
import { startPatch } from "../../model/objects/stopped.ts";
import { writableVolumeKeys } from "../../model/objects/usage.ts";
import { isKind, replicasOf } from "../../model/objects/workloads.ts";
import { podsOwnedBy } from "../../plan/facts/exited.ts";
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

/** Requests are held for 30 s, which must also cover the old container's stop. */
const quickStartMs = 20_000;

/** Whether a running pod of the workload needed long to become ready. */
function startsSlowly(workload: LiveObject, observed: ClusterSnapshot): boolean {
  return podsOwnedBy(observed, workload.object).some(({ object: pod }) => {
    const ready = conditionsOf(pod).find(({ type, status }) => type === "Ready" && status === "True");
    const readyAtMs = timeMs(ready?.lastTransitionTime) ?? 0;
    const starts = mainStatusesOf(pod).flatMap(({ state }) => timeMs(state?.running?.startedAt) ?? []);
    return starts.some((startedAtMs) => readyAtMs - startedAtMs > quickStartMs);
  });
}

/**
 * A service may keep its data in memory until it stops, so it stops first even if it has changed no files yet. One that
 * updates start-first goes on serving instead, if it has a volume or a database, or if visitors would notice its start.
 */
function mayWriteDataAsItStops(workload: LiveObject, observed: ClusterSnapshot): boolean {
  const { object, namespace } = workload;
  if (!isKind(workload, "Deployment") || replicasOf(object) > 1) return false;
  if (!overlapsVersions(workload)) return true;
  const ofNamespace = observed.objects.filter((one) => one.namespace === namespace).map((one) => one.object);
  const keepsDataElsewhere = writableVolumeKeys(object).length > 0 || namesDatabaseServer(ofNamespace, object);
  return !keepsDataElsewhere && !startsSlowly(workload, observed);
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
