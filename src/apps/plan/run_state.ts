/**
 * Plans the Compose commands `stop`, `start` and `restart` from the cluster state alone, without the Compose files.
 * Does no I/O. An "orphan" is a workload that was removed from the files but still exists.
 */

import { storagePathsOverlap } from "../../kinds/core/pod/writable_data.ts";
import { noteOf } from "../../wherry_api/deploy/note.ts";
import { objectName } from "../compose/project/names.ts";
import { initStatusesOf, mainStatusesOf, nodeNameOf } from "../model/objects/fields.ts";
import type { LiveObject } from "../model/objects/manifest.ts";
import { keyOf } from "../model/objects/manifest.ts";
import { isFinished, isStopped, startPatch, stepsThatStopped, stopPatch } from "../model/objects/stopped.ts";
import { dependenciesOf, isOwnedBy, podTemplateOf, scheduledFor, writableVolumeKeys } from "../model/objects/usage.ts";
import { isActive, isKind, isServiceOf, targetKey } from "../model/objects/workloads.ts";
import { lastApplied } from "../model/patch/last_applied.ts";
import type { ClusterSnapshot, Plan, RunRequest } from "./facts/plan.ts";
import { isPastReleaseCommand } from "./facts/release_command.ts";
import { withCopyHazards } from "./hazards/writer_copy.ts";
import { oneOffHazards } from "./hazards/writer_one_off.ts";
import { hazardsOfStarting } from "./hazards/writer_start.ts";
import { runningStepHazard, runningStepsOf } from "./hazards/writer_step.ts";

export interface RunningImage {
  /** The container's name. */
  readonly name: string;
  readonly node: unknown;
  readonly id: string;
}

export type RunStep =
  /** Stops the workload and waits until its pods are gone. */
  | { readonly type: "stop"; readonly target: LiveObject; readonly images: readonly RunningImage[] }
  /** Starts the workload, after waiting for its `depends_on` conditions and for old pods to stop using its volumes. */
  | { readonly type: "start"; readonly target: LiveObject; readonly replacesPods: boolean };

export interface RunPlan extends Pick<Plan, "hazards" | "problems" | "notes"> {
  /**
   * The steps, grouped in dependency order. A step waits only for related steps in earlier groups (see
   * execute/run_groups.ts).
   */
  readonly groups: readonly (readonly RunStep[])[];
  /**
   * The workloads that a starting service may have to wait for. A `depends_on` entry is ignored if it names a workload
   * that is not in this list.
   */
  readonly awaitableWorkloads: readonly LiveObject[];
  /** The CronJobs of the selected services. A stop suspends them first, and a start resumes them last. */
  readonly schedules: readonly LiveObject[];
}

export function planRunState(observed: ClusterSnapshot, request: RunRequest): RunPlan {
  const { namespace, project, action, graceSeconds } = request;
  const projectWorkloads = observed.objects.filter(
    (one) => one.namespace === namespace && isServiceOf(objectName(project), one),
  );
  const requestedWorkloads = projectWorkloads.filter(
    (one) => (request.workloads?.includes(one.name) ?? true) && !isPastReleaseCommand(one),
  );
  const skippedOrphans = action === "stop" || request.workloads ? [] : replacedOrphans(observed, requestedWorkloads);
  const selectedWorkloads = requestedWorkloads.filter((one) => !skippedOrphans.some(({ orphan }) => orphan === one));
  const podsOf = ({ object }: LiveObject) =>
    observed.objects.filter((one) => isKind(one, "Pod") && isOwnedBy(one.object, object));
  const hasExited = (one: LiveObject) => podsOf(one).length > 0 && podsOf(one).every((pod) => isFinished(pod.object));
  const canResume = ({ object }: LiveObject) => startPatch(object) !== undefined;
  const replacesPods = (one: LiveObject) =>
    action === "restart" ||
    ((action === "start" || request.rerunsExited === true) && !isStopped(one.object) && hasExited(one));

  const mustStop = action === "stop" || (action === "restart" && graceSeconds !== undefined);
  // Check the pods too. After an interrupted stop, a workload can be marked as stopped while its pods are still
  // shutting down.
  const mayHaveRunningPods = (one: LiveObject) =>
    stopPatch(one.object) !== undefined || podsOf(one).some((pod) => !isFinished(pod.object));
  // A service that a deploy has stopped would start again by itself.
  const mayRun = (one: LiveObject) => mayHaveRunningPods(one) || stepsThatStopped(one.object).length > 0;
  const workloadsToStop = mustStop ? selectedWorkloads.filter(mayRun) : [];
  const workloadsToStart =
    action === "stop" ? [] : selectedWorkloads.filter((one) => canResume(one) || replacesPods(one));
  // Do not wait for a service that the Compose file scales to zero, because it never gets pods.
  const awaitableWorkloads = selectedWorkloads.filter((one) => canResume(one) || !isStopped(one.object));
  const newlyStartedWorkloads = workloadsToStart.filter((one) => awaitableWorkloads.includes(one) && !isActive(one));
  const stop = (target: LiveObject): RunStep => ({ type: "stop", target, images: podsOf(target).flatMap(imagesOf) });
  const start = (target: LiveObject): RunStep => ({ type: "start", target, replacesPods: replacesPods(target) });
  const waitsFor = ({ object }: LiveObject, step: LiveObject) =>
    awaitableWorkloads.includes(step) && dependenciesOf(object)[step.name] === "service_completed_successfully";
  const schedules = observed.objects.filter(
    (one) => isKind(one, "CronJob") && selectedWorkloads.some(({ name }) => name === scheduledFor(one.object)),
  );
  const unfinishedRuns = observed.objects.filter(
    (one) =>
      isKind(one, "Job") && !isFinished(one.object) && schedules.some(({ object }) => isOwnedBy(one.object, object)),
  );
  return {
    groups: [
      ...inStartOrder(workloadsToStop)
        .reverse()
        .map((group) => group.map(stop)),
      ...inStartOrder(workloadsToStart).map((group) => group.map(start)),
    ],
    awaitableWorkloads,
    schedules,
    hazards: [
      ...withCopyHazards(observed, newlyStartedWorkloads, hazardsOfStarting(observed, newlyStartedWorkloads)),
      ...oneOffHazards(observed.objects, newlyStartedWorkloads),
      ...newlyStartedWorkloads.flatMap((one) =>
        runningStepsOf(observed, one).flatMap((step) => (waitsFor(one, step) ? [] : runningStepHazard(one, step))),
      ),
    ],
    problems: [
      ...(projectWorkloads.length > 0 || request.workloads
        ? []
        : [`the project ${project} has no services in the namespace ${namespace}`]),
      ...gracePeriodProblems(workloadsToStop, graceSeconds),
      ...workloadsToStart
        .filter((one) => isKind(one, "Job") && replacesPods(one) && lastApplied(one.object) === undefined)
        .map(({ name }) => `${name} cannot run again without its file. Use: wherry compose up`),
    ],
    notes: [
      ...skippedOrphans.map(
        ({ orphan, successor }) =>
          noteOf`OrphanNotStarted: ${orphan.name} is not started, because it is no longer in the files, and ${successor.name} has its data`,
      ),
      ...(action === "stop" ? unfinishedRuns : []).map(
        ({ name }) =>
          noteOf`ScheduledCommandRuns: a scheduled command is still running, and can write to the app's data. To end it, run: wherry delete job/${name} -n ${namespace} --cascade=foreground`,
      ),
    ],
  };
}

/**
 * Reports each workload whose grace period is shorter than `graceSeconds` (the --timeout flag). Once a pod is deleted,
 * its grace period can be shortened but not extended.
 */
export function gracePeriodProblems(workloads: readonly LiveObject[], graceSeconds: number | undefined): string[] {
  return workloads.flatMap(({ kind, name, object }) => {
    const workloadGraceSeconds =
      podTemplateOf({ ...object, kind: kind.kind })?.spec.terminationGracePeriodSeconds ?? 30;
    return graceSeconds === undefined || graceSeconds <= workloadGraceSeconds
      ? []
      : `--timeout cannot exceed the ${workloadGraceSeconds} s that ${name} has to shut down. Set stop_grace_period in the Compose file`;
  });
}

/**
 * Finds the stopped orphans whose data another workload now writes to. This happens when a service is renamed: the
 * workload with the old name is the orphan, and the one with the new name is its successor.
 */
function replacedOrphans({ record }: ClusterSnapshot, workloads: readonly LiveObject[]) {
  const orphans = new Set(record?.objects.filter(({ isOrphan }) => isOrphan).map(keyOf));
  const current = workloads.filter((one) => !orphans.has(targetKey(one)));
  return workloads
    .filter((one) => !current.includes(one) && !isActive(one))
    .flatMap((orphan) => {
      const successor = current.find(({ object }) =>
        storagePathsOverlap(writableVolumeKeys(orphan.object), writableVolumeKeys(object)),
      );
      return successor === undefined ? [] : [{ orphan, successor }];
    });
}

/** Splits the workloads into groups, so that each workload depends only on workloads in earlier groups. */
function inStartOrder(workloads: readonly LiveObject[]): LiveObject[][] {
  if (workloads.length === 0) return [];
  const hasPendingDependency = ({ object }: LiveObject) =>
    workloads.some(({ name }) => Object.hasOwn(dependenciesOf(object), name));
  const firstGroup = workloads.filter((one) => !hasPendingDependency(one));
  return firstGroup.length === 0
    ? [[...workloads]]
    : [firstGroup, ...inStartOrder(workloads.filter(hasPendingDependency))];
}

function imagesOf({ object: pod }: LiveObject): RunningImage[] {
  if (pod.metadata?.deletionTimestamp !== undefined) return [];
  return [...initStatusesOf(pod), ...mainStatusesOf(pod)]
    .map((status) => ({
      name: status.name,
      node: nodeNameOf(pod),
      id: String(status.imageID ?? "").replace("docker://", ""),
    }))
    .filter(({ id }) => id !== "");
}
