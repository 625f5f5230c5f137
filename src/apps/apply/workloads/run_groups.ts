/**
 * Stops and starts the services of a Compose project in `depends_on` order, and collects the failures. The steps come
 * from plan/run_state.ts.
 */
import { resourcePath } from "../../../client/rest/api_connection.ts";
import { findObject } from "../../../client/rest/object.ts";
import { describeError } from "../../../env/log.ts";
import type { DeployContext } from "../../model/api/context.ts";
import { describeRbacDenial } from "../../model/api/failure_text.ts";
import type { LiveObject } from "../../model/objects/manifest.ts";
import { isStopped } from "../../model/objects/stopped.ts";
import { dependenciesOf } from "../../model/objects/usage.ts";
import type { RunPlan, RunStep } from "../../plan/run_state.ts";

interface Failure {
  readonly step: RunStep;
  readonly text: string;
  /** True if the step was not attempted, because a step that it depends on failed. */
  readonly isSkipped: boolean;
}

type StepRunner = (step: RunStep) => Promise<void>;

const dependsOn = (step: RunStep, other: RunStep) =>
  Object.hasOwn(dependenciesOf(step.target.object), other.target.name);

/**
 * Runs all stop steps, then all start steps. Always waits for every step to finish, and then throws one error that
 * describes all failures.
 */
export async function runStopsThenStarts(
  context: DeployContext,
  groups: RunPlan["groups"],
  perform: StepRunner,
): Promise<void> {
  const steps = groups.flat();
  const stops = steps.filter(({ type }) => type === "stop");
  const starts = steps.filter(({ type }) => type === "start");
  const stopFailures = await runSteps(stops, (step, earlier) => dependsOn(earlier, step), perform);
  context.signal?.throwIfAborted();
  // If a service's stop failed, still run its start step, because the stop may have partly taken effect. If the stop
  // was never attempted, the service is still running and needs no start.
  const skippedTargets = stopFailures.flatMap(({ step, isSkipped }) => (isSkipped ? [step.target] : []));
  const startsToRun = starts.filter(({ target }) => !skippedTargets.includes(target));
  const startFailures = await runSteps(startsToRun, dependsOn, perform);
  if (stopFailures.length + startFailures.length === 0) return;
  context.signal?.throwIfAborted();
  const lines = [...stopFailures, ...startFailures].map(({ text }) => text);
  const stopped = await stoppedNames(
    context,
    startFailures.map(({ step }) => step.target),
  );
  if (stopped.length > 0)
    lines.push(`These services are still stopped: ${stopped.join(", ")}. Fix the cause, and then start them`);
  throw new Error([...new Set(lines)].join("\n"));
}

async function runSteps(
  steps: readonly RunStep[],
  waitsFor: (step: RunStep, earlier: RunStep) => boolean,
  perform: StepRunner,
): Promise<Failure[]> {
  const results = new Map<RunStep, Promise<Failure | undefined>>();
  const run = async (step: RunStep): Promise<Failure | undefined> => {
    const prerequisiteResults = [...results].flatMap(([earlier, result]) => (waitsFor(step, earlier) ? [result] : []));
    const cause = (await Promise.all(prerequisiteResults)).find((failure) => failure !== undefined);
    const messagePrefix = `${step.target.name} was not ${step.type === "stop" ? "stopped" : "started"} because`;
    if (cause !== undefined)
      return { step, isSkipped: true, text: `${messagePrefix} ${cause.step.target.name} did not ${step.type}` };
    try {
      await perform(step);
      return undefined;
    } catch (error) {
      const permissionProblem = describeRbacDenial(error);
      return {
        step,
        isSkipped: false,
        text: permissionProblem === undefined ? describeError(error) : `${messagePrefix} ${permissionProblem}`,
      };
    }
  };
  for (const step of steps) results.set(step, run(step));
  return (await Promise.all(results.values())).filter((failure) => failure !== undefined);
}

/** Returns the names of the workloads that are stopped. A workload that cannot be read counts as stopped. */
async function stoppedNames({ api }: DeployContext, workloads: readonly LiveObject[]): Promise<string[]> {
  const names: string[] = [];
  for (const { kind, namespace, name } of workloads) {
    const live = await findObject(api, resourcePath(kind, namespace, name)).catch(() => undefined);
    if (live === undefined || isStopped(live)) names.push(name);
  }
  return names.sort();
}
