/** Waits until a project's services are running or healthy, with Compose's conditions on top of the one judge. */

import { objectName } from "../../apps/compose/project/names.ts";
import { durationSeconds } from "../../apps/compose/syntax/units.ts";
import { unattendedTimeoutMs } from "../../apps/judge/trial/driver.ts";
import { judgeTrial } from "../../apps/judge/trial/rules.ts";
import { refOf } from "../../apps/model/objects/manifest.ts";
import { comparePorts, noBaseline } from "../../apps/model/readiness/baseline.ts";
import { readinessOf } from "../../apps/model/readiness/judge.ts";
import { readSite } from "../../apps/model/readiness/site.ts";
import { type LiveWorkload, readWorkloads } from "../../apps/model/readiness/workloads.ts";
import { readAppliedReleases } from "../../apps/model/releases/ledger.ts";
import { sleep } from "../../env/clock.ts";
import { serviceCommand } from "../../health/diagnosis/command_text.ts";
import { fieldOf } from "../../lib/record.ts";
import { missingMountReason } from "../../wherry_api/storage/missing_mount.ts";
import type { Cli } from "../cli.ts";
import { withFailure } from "../errors.ts";
import { printable } from "../output/table.ts";
import { containersOf, healthOf } from "./containers.ts";
import { listObjects, type TargetProject, workloadKinds } from "./target.ts";

export interface WaitGoal {
  /** "started" means that every container has started, even if it has exited since. */
  readonly state: "started" | "healthy" | "completed";
  /** How long a container without a health check must run before it counts as healthy. */
  readonly stableMs?: number | undefined;
  /** Keep waiting for an unhealthy container, because it may recover before the timeout. */
  readonly toleratesUnhealthy?: boolean | undefined;
  /** Also wait until the services' domains answer, as a deploy does. */
  readonly needsDomains?: boolean | undefined;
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

export function startPeriodMs({ definition }: TargetProject, name: string): number {
  const [, service] =
    Object.entries(definition?.fullProject.services ?? {}).find(([candidate]) => objectName(candidate) === name) ?? [];
  const period = fieldOf(service, "healthcheck", "start_period");
  return typeof period === "string" ? (durationSeconds(period, `services.${name}.healthcheck`) ?? 0) * 1000 : 0;
}

function verdictOf(target: TargetProject, workload: LiveWorkload, goal: WaitGoal, nowMs: number): Verdict {
  const { ref, currentPods = [] } = workload;
  const { stage, hasOldPods, obstacle, failure } = readinessOf(workload, nowMs);
  if (failure?.type === "final") return goal.state === "started" ? "met" : { problem: `${ref.name} failed` };
  if (stage === "idle" || stage === "completed") return "met";
  if (obstacle !== undefined && !obstacle.mayBeTransient)
    return { problem: `${ref.name} cannot start: ${obstacle.problem}` };
  if (obstacle?.isNodeLost && goal.state !== "started") return { problem: `${ref.name}: ${obstacle.problem}` };
  const containers = containersOf(currentPods.filter(({ status }) => status.phase !== "Failed"));
  if (goal.state === "started")
    return stage === "pending" || containers.some(({ state }) => state === "created") ? "pending" : "met";
  if (failure?.exitCode === 0 && hasOldPods) return { problem: `${ref.name} exited (0)` };
  if (goal.state === "completed" && ref.kind === "Job") return "pending";
  const verdicts = containers.map((container): Verdict => {
    const { state, exitCode, restarts, sinceMs } = container;
    if (state === "exited" && exitCode === 0) return "met";
    // Tolerate one restart, because a service often fails at first if it starts before its database is up.
    if (state !== "running") return restarts >= 2 ? { problem: `${container.name} exited (${exitCode})` } : "pending";
    const health = healthOf(container, nowMs, startPeriodMs(target, container.name));
    if (health === "unhealthy" && !goal.toleratesUnhealthy) return { problem: `${container.name} is unhealthy` };
    return health === "healthy" || (health === "" && nowMs - sinceMs >= (goal.stableMs ?? 0)) ? "met" : "pending";
  });
  const problem = verdicts.find((candidate) => typeof candidate !== "string");
  return problem ?? (stage !== "ready" || verdicts.includes("pending") ? "pending" : "met");
}

function missingDiskOf(pods: NonNullable<LiveWorkload["currentPods"]>): string | undefined {
  const states = pods.flatMap(({ status }) =>
    [status.initContainerStatuses ?? [], status.containerStatuses ?? []].flat(),
  );
  return states.find(({ state }) => state?.waiting?.reason === missingMountReason)?.state?.waiting?.message;
}

/** Waits until the workloads reach the goal. Throws as soon as a workload fails, or when the timeout expires. */
export async function awaitWorkloads(
  cli: Cli,
  target: TargetProject,
  names: readonly string[],
  goal: WaitGoal,
): Promise<void> {
  const { clock } = cli.env;
  const { api } = await cli.session();
  const { namespace } = target;
  const startedAtMs = clock.now();
  const deadlineMs = clock.monotonicMs() + goal.timeoutMs;
  const failureError = (problem: string, name: string) =>
    withFailure(new Error(`${problem}. For details, run: ${serviceCommand("why", target, name)}`), {
      code: "NotReady",
    });
  const selected = (await listObjects(cli, target, workloadKinds)).filter(({ name }) => names.includes(name));
  const refs = selected.map((one) => refOf({ ...one, namespace }));
  const id = { type: "compose", name: target.name, namespace } as const;
  const trial = goal.needsDomains ? (await readAppliedReleases({ api }, id))[0]?.trial : undefined;
  const reported = new Set<string>();
  for (let round = 1; names.length > 0; round++) {
    goal.signal?.throwIfAborted();
    const workloads = await readWorkloads(api, refs, clock.now());
    const pending = names.filter((name) => {
      const workload = workloads.find(({ ref }) => ref.name === name);
      const verdict = workload ? verdictOf(target, workload, goal, clock.now()) : { problem: `${name} was removed` };
      if (typeof verdict !== "string") throw failureError(verdict.problem, name);
      return verdict === "pending";
    });
    for (const { ref, currentPods = [] } of workloads) {
      const message = missingDiskOf(currentPods);
      if (message === undefined || reported.has(message)) continue;
      reported.add(message);
      await cli.warn(printable(`${ref.name} waits, because ${message}`));
    }
    if (goal.needsDomains) {
      // Compose does not check published ports, so a closed port counts only if it keeps a pod from becoming ready.
      const site = await readSite(api, refs, workloads);
      const hasClosedPort = (name: string) =>
        site.ports.some((pod) => pod.workload.name === name && comparePorts(noBaseline, pod));
      // A service without replicas is included, because it explains why its domain does not answer.
      const isIdle = (workload: LiveWorkload) => readinessOf(workload, clock.now()).stage === "idle";
      const judged = workloads.filter(
        (one) => isIdle(one) || (pending.includes(one.ref.name) && hasClosedPort(one.ref.name)),
      );
      const { own, others, warnings } = judgeTrial(
        { startedAt: "", ...trial, workloads: refs },
        { ...site, workloads: judged, issues: [], domains: pending.length === 0 ? site.domains : [] },
        {
          nowMs: clock.now(),
          appliedAtMs: startedAtMs,
          timeoutMs: Number.isFinite(goal.timeoutMs) ? goal.timeoutMs : unattendedTimeoutMs,
        },
      );
      const [issue] = [...own, ...others];
      if (issue?.isFailing) throw failureError(`${issue.object.name}: ${issue.message}`, issue.object.name);
      if (issue && round > 10 && !reported.has(issue.message)) {
        reported.add(issue.message);
        await cli.warn(`waiting for ${issue.object.name}: ${issue.message}`);
      }
      if (issue !== undefined) pending.push(issue.object.name);
      for (const warning of pending.length === 0 ? warnings : []) await cli.warn(`warning: ${warning}`);
    }
    if (pending[0] === undefined) return;
    if (clock.monotonicMs() >= deadlineMs)
      throw failureError(
        `${[...new Set(pending)].join(", ")}: not ${goal.state} after ${goal.timeoutMs / 1000} s`,
        pending[0],
      );
    await sleep(clock, Math.min(round, 4) * pollMs, goal.signal);
  }
}
