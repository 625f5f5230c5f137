/** Stops, starts and restarts the services of a Compose project, without needing its Compose files. */

import { whyCommand } from "../../../health/diagnosis/command_text.ts";
import { endPauses } from "../../apply/databases/pause.ts";
import { waitForDependencies } from "../../apply/workloads/dependencies.ts";
import { stopHolderIdentity, withLock } from "../../apply/workloads/lock.ts";
import { reportOutcomes } from "../../apply/workloads/outcome.ts";
import { inspectThroughApi, pinnedImages } from "../../apply/workloads/pinned_images.ts";
import { runStopsThenStarts } from "../../apply/workloads/run_groups.ts";
import { patchWorkload, startWorkload, stopWorkload } from "../../apply/workloads/run_steps.ts";
import { observeRunState } from "../../check/observe/observe.ts";
import { dismissConfirmed } from "../../check/outside_data/dismissed.ts";
import { lookAtFiles } from "../../check/outside_data/look.ts";
import { endedWorkloads, planRestarts, type RestartPlan } from "../../check/outside_data/restarts.ts";
import { recordPodStates } from "../../judge/trial/before_stop.ts";
import { type DeployContext, DeployError, HazardError } from "../../model/api/context.ts";
import { hazardText } from "../../model/objects/hazard.ts";
import type { LiveObject } from "../../model/objects/manifest.ts";
import { refOf } from "../../model/objects/manifest.ts";
import { startPatch, stepsThatStopped, stopPatch, withoutDeployMarks } from "../../model/objects/stopped.ts";
import { requireNoDataRollback } from "../../model/record/marks.ts";
import type { ClusterSnapshot, RunRequest } from "../../plan/facts/plan.ts";
import { planRunState, type RunPlan, type RunStep } from "../../plan/run_state.ts";
import type { ProjectRequest, StartRequest } from "../protocol/protocol.ts";
import { awaitRestart, markFilesNode, restartWithFiles } from "./restart.ts";

export interface RunOptions {
  /**
   * True if the request is part of `compose up`. If another deploy holds the project's lock, such a request interrupts
   * that deploy and takes the lock. Stop requests do the same, regardless of this option.
   */
  readonly isDeploy?: boolean | undefined;
  /** Called before the first change. Returns image overrides, by container name. */
  readonly imagesFor?: ((starting: readonly LiveObject[]) => Promise<ReadonlyMap<string, string>>) | undefined;
  /** Wraps the execution of each step. It is called after the step's dependencies are met. */
  readonly wrapStep?:
    | ((step: RunStep, perform: () => Promise<void>, signal?: AbortSignal) => Promise<void>)
    | undefined;
}

/**
 * Plans the request without changing anything. Throws DeployError if the plan has a problem or an unconfirmed hazard (a
 * risky change).
 */
export async function planRunStateOrThrow(
  context: Pick<DeployContext, "api" | "confirm" | "clock" | "signal">,
  request: RunRequest,
): Promise<RunPlan & RestartPlan & { readonly observed: ClusterSnapshot }> {
  const { api, confirm } = context;
  const observed = await observeRunState(api, request);
  const plan = planRunState(observed, request);
  const ended = endedWorkloads(plan.groups.flat());
  const app = { namespace: request.namespace, name: request.project };
  const look = ended.length > 0 ? await lookAtFiles(context, app, observed) : undefined;
  const { kept, hazards: dataHazards } = planRestarts(observed, look, ended, request);
  const hazards = [...plan.hazards, ...dataHazards];
  const unconfirmed = hazards.filter(({ id }) => !request.allow?.includes(id));
  const problems = [...plan.problems, ...unconfirmed.map(hazardText)];
  if (problems.length === 0 || (plan.problems.length === 0 && (await confirm?.(unconfirmed))))
    return { ...plan, hazards, kept, observed };
  const message = `nothing was changed:\n  ${problems.join("\n  ")}`;
  throw unconfirmed.length > 0 ? new HazardError(message, unconfirmed) : new DeployError(message);
}

/**
 * Executes the request and returns the workloads that it started. If a step fails, the independent steps still run
 * before the error is thrown.
 */
export function changeRunState(
  baseContext: DeployContext,
  request: RunRequest,
  { isDeploy = false, imagesFor, wrapStep = (_, perform) => perform() }: RunOptions = {},
): Promise<LiveObject[]> {
  const { namespace, project: name, graceSeconds } = request;
  const isStop = request.action === "stop";
  const work = async (context: DeployContext) => {
    await endPauses(context, { namespace, name });
    if (!isStop) await requireNoDataRollback(context, { type: "compose", name, namespace }, request.allow);
    const { groups, awaitableWorkloads, schedules, notes, hazards, kept, observed } = await planRunStateOrThrow(
      context,
      request,
    );
    for (const note of notes) await context.report(note);
    await dismissConfirmed(context.api, { namespace, app: name }, hazards);
    if (isStop) await recordPodStates(context, { type: "compose", name, namespace });
    const workloadsToStart = groups.flat().flatMap(({ type, target }) => (type === "start" ? [target] : []));
    const images = (await imagesFor?.(workloadsToStart)) ?? new Map<string, string>();
    const run = async (step: RunStep) => {
      context.signal?.throwIfAborted();
      if (step.type === "start") await awaitDependencies(context, step.target, awaitableWorkloads);
      const perform = async () => {
        const keepsFiles = kept.has(step.target.name);
        if (keepsFiles) await markFilesNode(context, observed, step.target);
        if (step.type === "stop") return stopWorkload(context, step, graceSeconds);
        const start = () =>
          keepsFiles ? restartWithFiles(context, observed, step, images) : startWorkload(context, step, images);
        return request.action === "restart" ? awaitRestart(context, name, step.target, start) : start();
      };
      await wrapStep(step, perform, context.signal);
      await context.report({ type: "object", object: refOf(step.target), action: "configured" });
    };
    for (const one of isStop ? schedules : []) {
      // A schedule that a deploy has suspended would resume by itself.
      const isTemporary = stepsThatStopped(one.object).length > 0;
      await patchWorkload(context, one, isTemporary ? withoutDeployMarks(one.object, {}) : stopPatch(one.object));
    }
    await runStopsThenStarts(context, groups, run);
    for (const one of isStop ? [] : schedules) await patchWorkload(context, one, startPatch(one.object));
    return workloadsToStart;
  };
  const holder = isStop ? stopHolderIdentity : baseContext.holder;
  return withLock({ ...baseContext, holder }, { namespace, name }, work, { takesOver: isStop || isDeploy });
}

async function awaitDependencies(context: DeployContext, workload: LiveObject, awaited: readonly LiveObject[]) {
  const result = await waitForDependencies(context, workload, awaited, new Map());
  if (result !== "met")
    throw new Error(
      `${workload.name} was not started because ${result.failedService} ${result.problem ?? "failed"}. For details, run: ${whyCommand(result.failedService, workload.namespace, workload.object)}`,
    );
}

/** Implements the web console's Stop button. Resolves when none of the project's pods is running. */
export async function stopProject(context: DeployContext, request: ProjectRequest): Promise<void> {
  await changeRunState(context, { ...request, action: "stop" });
}

/** Implements the web console's Start and Restart buttons. Returns false if a service failed to start. */
export async function startProject(context: DeployContext, request: StartRequest): Promise<boolean> {
  const imagesFor: RunOptions["imagesFor"] = (starting) => pinnedImages(context, starting, inspectThroughApi(context));
  const action = request.restarts ? "restart" : "resume";
  return reportOutcomes(context, await changeRunState(context, { ...request, action }, { imagesFor }));
}
