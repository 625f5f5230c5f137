import type { AnyObject } from "../../../client/rest/object.ts";
import { describeOverrun } from "../../../health/diagnosis/causes/release_command.ts";
import { whyCommand } from "../../../health/diagnosis/command_text.ts";
import { humanDuration } from "../../../lib/duration.ts";
import type { DeployContext } from "../../model/api/context.ts";
import { waitForObject } from "../../model/api/wait.ts";
import { type Manifest, refOf } from "../../model/objects/manifest.ts";
import { dependenciesOf } from "../../model/objects/usage.ts";
import { isComposeWorkloadKind } from "../../model/objects/workloads.ts";
import { readinessOf } from "../../model/readiness/judge.ts";
import { defaultStepTimeoutMs, isReleaseCommand } from "../../plan/facts/release_command.ts";
import type { FindFault } from "./faults.ts";
import { awaitOutcome, judgeWorkload, skipRestartQueue, type Workload, workloadOutcome } from "./outcome.ts";

export interface UnmetDependency {
  /** The name of the service that failed. */
  readonly failedService: string;
  /**
   * The text that follows the service's name in the error message, such as "is still not healthy after 5 minutes"
   * (default: "failed").
   */
  readonly problem?: string;
  readonly isFailedJob?: true;
  /** True if the failed Job is a release command, whose output the deploy has shown. */
  readonly isCommand?: boolean;
}

const faultIntervalMs = 1000;
const startTimeoutMs = 5 * 60_000;
/** How long to wait for a dependency before suggesting `wherry why`. */
const hintDelayMs = 20_000;
/** How often to look for a refused pod, which does not change its workload's status. */
const gateIntervalMs = 15_000;

/**
 * Waits for the `depends_on` conditions of a service, as `docker compose up` does. Dependencies that are not in
 * `workloads` are ignored. `failedServices` lists the services that failed or were not applied, each with its cause.
 */
export async function waitForDependencies(
  context: DeployContext,
  { object, namespace, name: dependent }: Pick<Manifest, "object" | "namespace" | "name">,
  workloads: readonly Workload[],
  failedServices: ReadonlyMap<string, UnmetDependency>,
  readyTimeoutMs = startTimeoutMs,
  findFault: FindFault = async () => undefined,
): Promise<"met" | UnmetDependency> {
  for (const [name, condition] of Object.entries(dependenciesOf(object))) {
    const cause = failedServices.get(name);
    if (cause !== undefined) return cause;
    const dependency = workloads.find((one) => one.name === name && isComposeWorkloadKind(one.kind));
    if (dependency === undefined) continue;
    const timeoutMs =
      condition === "service_completed_successfully" ? Math.max(defaultStepTimeoutMs, readyTimeoutMs) : readyTimeoutMs;
    const hintTimer = context.clock.schedule(hintDelayMs, () => {
      const text = `still waiting for ${name}, for up to ${durationText(timeoutMs)}. For details, run: ${whyCommand(name, namespace, object)}`;
      void context.report({ type: "progress", text });
    });
    const result = await waitForCondition(context, dependency, condition, dependent, timeoutMs, findFault).finally(() =>
      hintTimer.cancel(),
    );
    if (result !== "met") return result;
  }
  return "met";
}

const durationText = (ms: number) => (ms > 60_000 && ms % 60_000 === 0 ? `${ms / 60_000} minutes` : humanDuration(ms));

async function waitForCondition(
  context: DeployContext,
  dependency: Workload,
  condition: string,
  dependent: string,
  timeoutMs: number,
  findFault: FindFault,
): Promise<"met" | UnmetDependency> {
  const { clock } = context;
  const { name } = dependency;
  const deadlineMs = clock.monotonicMs() + timeoutMs;
  const timeoutResult = (state: string) => ({
    failedService: name,
    problem: `is still not ${state} after ${durationText(timeoutMs)}`,
  });
  const startOutcome = await awaitOutcome(context, () => workloadOutcome(context, dependency), deadlineMs);
  if (startOutcome === "pending") return timeoutResult("started");
  if (startOutcome !== "ok") {
    await context.report({ type: "error", code: startOutcome.code, text: `${name}: ${startOutcome.problem}` });
    return { failedService: name };
  }
  if (condition === "service_started") return "met";
  const needsCompletion = condition === "service_completed_successfully";
  let isFailed = false;
  let hasReportedWait = false;
  const isSettled = async (live: AnyObject | undefined) => {
    // The workload can be missing for two reasons:
    // - It existed at an earlier check (`hasReportedWait` is true). Then it was deleted, which counts as a failure.
    // - It was missing from the start. Then the dependency runs in another service's pod, which is applied later, so
    //   there is nothing to wait for.
    const readiness = live && readinessOf({ ref: refOf(dependency), object: live }, clock.now());
    isFailed = readiness === undefined ? hasReportedWait : readiness.failure?.type === "final";
    if (readiness === undefined || isFailed || readiness.stage === "completed") return true;
    if (readiness.hasReadyPod && !(needsCompletion && dependency.kind.kind === "Job")) return true;
    if (!hasReportedWait)
      await context.report({ type: "progress", text: `waiting for ${name}, which ${dependent} depends on` });
    hasReportedWait = true;
    return false;
  };
  for (let gateDueMs = clock.monotonicMs() + gateIntervalMs; ;) {
    const isOver = await waitForObject(context, dependency, faultIntervalMs, isSettled, hasReportedWait);
    const fault = isFailed ? undefined : await findFault(dependency);
    if (fault !== undefined) return { failedService: name, problem: `failed: ${fault}` };
    if (isOver) break;
    if (clock.monotonicMs() < Math.min(gateDueMs, deadlineMs)) continue;
    gateDueMs = clock.monotonicMs() + gateIntervalMs;
    const judged = await judgeWorkload(context, dependency).catch(() => undefined);
    await skipRestartQueue(context, judged?.pods ?? []);
    // A pod at the gate is healthy in Compose's sense, and may need the rest of the deploy to pass.
    if (judged?.refusal) return "met";
    if (clock.monotonicMs() >= deadlineMs) return timeoutResult(needsCompletion ? "complete" : "healthy");
  }
  if (!isFailed) return "met";
  const { failure, pods = [] } = (await judgeWorkload(context, dependency)) ?? {};
  const overrun = describeOverrun(pods);
  const isCommand = isReleaseCommand(dependency.object);
  if (overrun !== undefined) return { failedService: name, problem: overrun, isFailedJob: true, isCommand };
  const exitCode = failure?.exitCode;
  if (exitCode === undefined || dependency.kind.kind !== "Job") return { failedService: name };
  return { failedService: name, problem: `failed with exit code ${exitCode}`, isFailedJob: true, isCommand };
}
