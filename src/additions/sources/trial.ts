/**
 * A trial monitors the workloads that a commit has changed, until they are ready or have failed. See "Automatic
 * rollback" in DESIGN.md. Does no I/O.
 */
import type { AnyObject } from "../../client/rest/object.ts";
import { fieldOf } from "../../lib/record.ts";
import { keyOf } from "../deploy/manifest.ts";
import type { LiveObject } from "../deploy/plan/plan.ts";
import { dataOf } from "../deploy/plan/usage.ts";
import type { Change } from "../deploy/preview.ts";
import { imageVolumeClaims } from "../deploy/record/services.ts";
import { containersOf, findIn, listAt, projectOf } from "../deploy/record/workloads.ts";
import { containerStatuses, imageIdOf, podsOf } from "../deploy/releases/pods.ts";
import type { Release } from "../deploy/releases/release.ts";
import { titleOfObject } from "../deploy/releases/scope.ts";
import { hasProblem } from "../diagnosis/diagnosis.ts";
import { plainObject } from "./inventory.ts";
import type { Rollout, SourceObject, Trial } from "./source.ts";
import type { LiveWorkload } from "./workloads.ts";

/** The minimum duration of a trial, because a container can crash soon after it has become ready. */
const minTrialMs = 60_000;
const workloadKinds: readonly string[] = ["Deployment", "StatefulSet", "DaemonSet", "Job", "CronJob", "Pod"];

/** The workloads of an open trial, together with those that a new commit changes. */
export function watchedWorkloads(
  previousWorkloads: readonly SourceObject[],
  changes: readonly Change[],
): SourceObject[] {
  const changed = changes
    .filter(({ object, action }) => workloadKinds.includes(object.kind) && /^(create|change|replace)$/.test(action))
    .map(({ object }) => plainObject(object));
  return [...new Map([...previousWorkloads, ...changed].map((one) => [keyOf(one), one])).values()];
}

/** Returns the failing rollout, if there is one. Otherwise returns "passed", or "open" if the trial must continue. */
export function verdictOf(
  trial: Trial,
  rollouts: readonly Rollout[],
  workloads: readonly LiveWorkload[],
  ageMs: number,
): Rollout | "passed" | "open" {
  const watched = new Set(trial.workloads.map(keyOf));
  const pending = rollouts.filter(({ object }) => watched.has(keyOf(object)));
  // A crashing container looks ready between two crashes, but its app stays degraded.
  const isUnstable = workloads.some(({ ref, health }) => watched.has(keyOf(ref)) && health && hasProblem(health.state));
  const hasPassed = pending.length === 0 && !isUnstable && ageMs >= minTrialMs;
  return pending.find(({ isFailing }) => isFailing) ?? (hasPassed ? "passed" : "open");
}

/**
 * Returns why the data may have been migrated during the trial, which would make a rollback to `fallback` unsafe.
 * Undefined if nothing can have migrated it. `objects` are the live workloads, pods and claims.
 */
export function possibleMigration(trial: Trial, fallback: Release, objects: readonly LiveObject[]): string | undefined {
  for (const { kind, namespace, name } of trial.workloads) {
    const workload = findIn(objects, kind, namespace, name);
    const isInTrial = (time: unknown) => typeof time === "string" && time >= trial.startedAt;
    const allPods = workload === undefined ? [] : podsOf(objects, workload);
    const pods = allPods.filter(({ metadata }) => isInTrial(metadata?.creationTimestamp));
    const startedContainers = pods.flatMap((pod) =>
      startedContainerNames(pod).map((container) => ({ pod, container })),
    );
    if (kind === "Job") {
      // A Job's pods, or the Job itself, may have been deleted. So assume that it has run unless the live objects show
      // otherwise.
      const hasNoEvidence = !workload || (pods.length === 0 && isInTrial(workload.object.metadata?.creationTimestamp));
      if (hasNoEvidence || startedContainers.length > 0) return `the one-shot step ${name} has run`;
    }
    if (workload === undefined) continue;
    if (kind === "CronJob" && isInTrial(fieldOf(workload.object, "status", "lastScheduleTime")))
      return `the CronJob ${name} has run`;
    const claims = imageVolumeClaims(objects, namespace, projectOf(workload));
    const hasImageVolume = claims.some((claim) => claim.workload === name);
    for (const { pod, container } of startedContainers) {
      const title = titleOfObject({ kind, name });
      const before = fallback.images.find((one) => one.workload === title && one.container === container);
      const image = containersOf(pod).find((one) => one.name === container)?.image;
      const isSameImage = before?.id === undefined ? before?.image === image : before.id === imageIdOf(pod, container);
      if (isSameImage) continue;
      if (isInitContainer(pod, container)) return `the init container ${container} of ${name} has run with a new image`;
      if (hasImageVolume || dataOf(pod).length > 0) return `${name} has started with a new image on a volume`;
    }
  }
  return undefined;
}

function startedContainerNames(pod: AnyObject): string[] {
  const hasStarted = (status: unknown) =>
    fieldOf(status, "state", "running") ??
    fieldOf(status, "state", "terminated") ??
    fieldOf(status, "lastState", "terminated");
  return containerStatuses(pod)
    .filter(hasStarted)
    .map((status) => String(fieldOf(status, "name")));
}

/** A sidecar does not count, because it is not a one-shot step. */
const isInitContainer = (pod: AnyObject, name: string): boolean =>
  listAt(pod, "spec", "initContainers").some((one) => fieldOf(one, "name") === name && !fieldOf(one, "restartPolicy"));
