/** Waits for the verdict on a fork, and tells a bad backup from a lack of room. */

import { lastLogLines } from "../../../apps/apply/workloads/last_log_lines.ts";
import { judgeCopy, readCopy } from "../../../apps/judge/trial/copy.ts";
import { failureText, includesRef } from "../../../apps/judge/trial/rules.ts";
import type { LiveWorkload } from "../../../apps/model/readiness/workloads.ts";
import type { Baseline } from "../../../apps/model/releases/release.ts";
import { readList } from "../../../client/rest/object.ts";
import { workloadOfPod } from "../../../cluster/inventory/workloads.ts";
import { persistentVolumeClaimKind } from "../../../kinds/core/persistent_volume_claim.ts";
import type { Drill } from "../../../wherry_api/storage/drills.ts";
import type { DrillContext } from "./context.ts";

export type Outcome = Pick<Drill, "result" | "reason">;

export interface Verdict extends Outcome {
  /** The workloads that did not start, by their names in the inventory. */
  readonly notStarted?: readonly string[];
}

/** `domains` says how the original responds now, which counts if the backup has no baseline. */
export async function waitForVerdict(
  context: DrillContext,
  fork: string,
  domains: Baseline["domains"],
): Promise<Verdict> {
  const { api, clock, signal, print } = context;
  const copy = await readCopy(api, fork, domains);
  const loopContext = { api, clock, signal, report: () => undefined };
  const { own, workloads, isIdle, lostNode } = await judgeCopy(loopContext, { ...copy, timeoutMs: context.timeoutMs });
  if (isIdle)
    return { result: "skipped", reason: "its data was restored, but none of its services runs in the backup" };
  if (lostNode !== undefined) return { result: "skipped", reason: failureText(lostNode) };
  if (own.length === 0) return { result: "passed" };
  const claims = (await readList(api, persistentVolumeClaimKind, fork)).map(({ metadata }) => metadata.name);
  const failures: string[] = [];
  const notStarted: string[] = [];
  for (const workload of workloads) {
    const issue = own.find(({ object }) => includesRef([object], workload.ref));
    if (issue === undefined) continue;
    notStarted.push(...(workload.currentPods ?? []).map((pod) => workloadOfPod(pod).name));
    const log = await lastLogLines(loopContext, workload.ref, {});
    for (const line of log) print(`  ${workload.ref.name} | ${line}`);
    const { name } = workload.ref;
    if (lacksRoom(workload, claims))
      return { result: "skipped", reason: `there is no room for ${name}: ${issue.message}` };
    failures.push(`${name} does not start: ${issue.message}`);
  }
  if (failures.length === 0) return { result: "skipped", reason: `the fork is not served: ${own[0]?.message}` };
  return { result: "failed", reason: failures.join("; "), notStarted };
}

/** Whether a node has evicted a pod, or none can take it. A missing claim, though, is the backup's fault. */
const lacksRoom = ({ health }: LiveWorkload, claims: readonly string[]) =>
  health?.pods.some(
    ({ spec: { volumes = [] }, status }) =>
      status.conditions?.some(({ reason }) => reason === "TerminationByKubelet" || reason === "Unschedulable") &&
      volumes.every(({ persistentVolumeClaim: claim }) => claim === undefined || claims.includes(claim.claimName)),
  ) === true;
