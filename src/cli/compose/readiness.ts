/** Waits until a project's services are running or healthy. */

import { objectName } from "../../additions/compose/names.ts";
import { durationSeconds } from "../../additions/compose/units.ts";
import { describeCrashLoopOrExit, isOnLostNode, lostNodeText } from "../../additions/deploy/execute/outcome.ts";
import { isFinished, isStopped } from "../../additions/deploy/execute/stopped.ts";
import { usesRollingUpdate } from "../../additions/deploy/plan/rolling_updates.ts";
import { isStatusCurrent, replicaCountsOf } from "../../additions/deploy/workload_status.ts";
import { sleep } from "../../env/clock.ts";
import { jobKind } from "../../kinds/batch/job.ts";
import { fieldOf } from "../../lib/record.ts";
import type { Cli } from "../cli.ts";
import { deployContext } from "../deploy_context.ts";
import { type Container, healthOf, listContainers } from "./containers.ts";
import { workloadNameOf } from "./lifecycle.ts";
import { listObjects, type ProjectObject, type TargetProject, workloadKinds } from "./target.ts";

export interface WaitGoal {
  /** "started" means that every container has started, even if it has exited since. */
  readonly state: "started" | "healthy" | "completed";
  /** How long a container without a health check must run before it counts as healthy. */
  readonly stableMs?: number | undefined;
  /** Keep waiting for an unhealthy container, because it may recover before the timeout. */
  readonly toleratesUnhealthy?: boolean | undefined;
  readonly timeoutMs: number;
  readonly signal?: AbortSignal | undefined;
}

type Verdict = "met" | "pending" | { readonly problem: string };

const pollMs = 300;
export const startTimeoutMs = 300_000;
export const stateForCondition: Readonly<Record<string, WaitGoal["state"]>> = {
  service_healthy: "healthy",
  service_completed_successfully: "completed",
};
const fatalWaitingReasons = /^(ImagePullBackOff|ErrImageNeverPull|InvalidImageName)$/;

export function startPeriodMs({ definition }: TargetProject, name: string): number {
  const [, service] =
    Object.entries(definition?.fullProject.services ?? {}).find(([candidate]) => objectName(candidate) === name) ?? [];
  const period = fieldOf(service, "healthcheck", "start_period");
  return typeof period === "string" ? (durationSeconds(period, `services.${name}.healthcheck`) ?? 0) * 1000 : 0;
}

/** Whether all pods have the workload's current template. */
function isRolledOut({ kind, object }: ProjectObject, podCount: number): boolean {
  if (kind === jobKind) return podCount > 0;
  const { desired, updated } = replicaCountsOf(object, kind.kind);
  return isStatusCurrent(object) && updated === desired && podCount === desired;
}

function verdictOf(
  target: TargetProject,
  workload: ProjectObject,
  allContainers: readonly Container[],
  goal: WaitGoal,
  nowMs: number,
): Verdict {
  const { kind, name, object } = workload;
  if (isStopped(object)) return "met";
  if (isFinished(object))
    return goal.state === "started" || fieldOf(object, "status", "completionTime")
      ? "met"
      : { problem: `${name} failed` };
  const containers = allContainers.filter(
    (candidate) =>
      workloadNameOf(candidate) === name &&
      !candidate.pod.metadata.deletionTimestamp &&
      candidate.pod.status.phase !== "Failed",
  );
  const stuckContainer = containers.find(({ reason }) => fatalWaitingReasons.test(reason));
  if (stuckContainer !== undefined)
    return { problem: `${stuckContainer.name} cannot start (${stuckContainer.reason})` };
  const containerOnLostNode = containers.find(({ pod }) => isOnLostNode(pod));
  if (containerOnLostNode !== undefined && goal.state !== "started")
    return { problem: `${name}: ${lostNodeText(containerOnLostNode.pod)}` };
  if (!isRolledOut(workload, new Set(containers.map(({ pod }) => pod)).size)) return "pending";
  if (goal.state === "started") return containers.some(({ state }) => state === "created") ? "pending" : "met";
  if (goal.state === "completed" && kind === jobKind) return "pending";
  const verdicts = containers.map((container): Verdict => {
    const { state, exitCode, restarts, sinceMs } = container;
    if (state === "exited" && exitCode === 0) return "met";
    // Tolerate one restart, because a service often fails at first if it starts before its database is up.
    if (state !== "running") return restarts >= 2 ? { problem: `${container.name} exited (${exitCode})` } : "pending";
    const health = healthOf(container, nowMs, startPeriodMs(target, container.name));
    if (health === "unhealthy" && !goal.toleratesUnhealthy) return { problem: `${container.name} is unhealthy` };
    return health === "healthy" || (health === "" && nowMs - sinceMs >= (goal.stableMs ?? 0)) ? "met" : "pending";
  });
  return (
    verdicts.find((candidate) => typeof candidate !== "string") ?? (verdicts.includes("pending") ? "pending" : "met")
  );
}

/** Waits until the workloads reach the goal. Throws as soon as a workload fails, or when the timeout expires. */
export async function awaitWorkloads(
  cli: Cli,
  target: TargetProject,
  names: readonly string[],
  goal: WaitGoal,
): Promise<void> {
  const { clock } = cli.env;
  const deadlineMs = clock.monotonicMs() + goal.timeoutMs;
  const failureError = (problem: string, name: string) =>
    new Error(`${problem}. For details, run: wherry why ${name} -n ${target.namespace}`);
  for (let round = 1; names.length > 0; round++) {
    goal.signal?.throwIfAborted();
    // Read the pods after the workloads, so that the pods are at least as recent as the workloads' status.
    const workloads = await listObjects(cli, target, workloadKinds);
    const containers = await listContainers(cli, target);
    const pending = names.filter((name) => {
      const workload = workloads.find((candidate) => candidate.name === name);
      const verdict = workload
        ? verdictOf(target, workload, containers, goal, clock.now())
        : { problem: `${name} was removed` };
      if (typeof verdict !== "string") throw failureError(verdict.problem, name);
      return verdict === "pending";
    });
    if (pending[0] === undefined) return;
    // Fail early if the new pod of a rolling update has crashed. The old pod keeps running, so `verdictOf` would report
    // "pending" until the timeout.
    for (const workload of workloads.filter((one) => pending.includes(one.name) && usesRollingUpdate(one))) {
      const crashMessage = await describeCrashLoopOrExit(await deployContext(cli), {
        ...workload,
        namespace: target.namespace,
      });
      if (crashMessage !== undefined) throw failureError(crashMessage, workload.name);
    }
    if (clock.monotonicMs() >= deadlineMs)
      throw failureError(`${pending.join(", ")}: not ${goal.state} after ${goal.timeoutMs / 1000} s`, pending[0]);
    await sleep(clock, Math.min(round, 4) * pollMs, goal.signal);
  }
}
