/**
 * Decides whether a manually applied release has succeeded or failed, based on the state of its workloads. A new
 * release is "on trial" until its changed workloads are ready and stable. The trial lasts at least a minute.
 */
import { rfc3339 } from "../../../env/clock.ts";
import type { DeployContext } from "../context.ts";
import type { DeploymentId } from "../record/record.ts";
import { readReleases, updateReleases } from "./ledger.ts";
import { appliedReleases, isOnTrial, maxFailureLength, withCurrentRelease } from "./release.ts";
import { verdictOf } from "./trial.ts";
import { type RolloutIssue, readWorkloads, rolloutIssuesOf } from "./workloads.ts";

type Context = Pick<DeployContext, "api" | "clock">;

export const failureText = ({ object, message }: RolloutIssue): string => `${object.kind} ${object.name}: ${message}`;

/**
 * Stores the outcome of a release's trial. Does nothing if a newer release has been applied since, because the verdict
 * may then describe the newer release's pods.
 */
export async function storeVerdict(
  { api }: Context,
  id: DeploymentId,
  releaseNumber: number,
  verdict: RolloutIssue | "passed",
) {
  await updateReleases(api, id, (releases) =>
    withCurrentRelease(releases, (current) => {
      if (current.number !== releaseNumber || !isOnTrial(current)) return current;
      if (verdict === "passed") return { ...current, outcome: "deployed", onTrial: undefined, failure: undefined };
      const { failure = failureText(verdict).slice(0, maxFailureLength) } = current;
      return { ...current, outcome: "failed", failure };
    }),
  );
}

/**
 * If the current release is on trial, inspects its workloads once, and stores the verdict if there is one.
 *
 * If `expectedRelease` is given, only the release with that number is checked. Crashes are then tolerated for a grace
 * period after `atMs`, the time at which the release was applied. Omit `expectedRelease` to decide without a grace
 * period, for example because the pods are about to be replaced or stopped.
 */
export async function checkTrial(
  context: Context,
  id: DeploymentId,
  expectedRelease?: { readonly number: number; readonly atMs: number },
): Promise<void> {
  const [release] = appliedReleases(await readReleases(context.api, id));
  if (release === undefined || !isOnTrial(release) || (expectedRelease && expectedRelease.number !== release.number))
    return;
  const [nowMs, appliedMs] = [context.clock.now(), expectedRelease?.atMs ?? 0];
  const workloads = (release.onTrial ?? []).map((one) => ({ ...one, namespace: id.namespace }));
  const live = await readWorkloads(context.api, workloads, nowMs);
  // A failed release stays on trial, so it can still recover and pass. The check is then stricter: a service with a
  // port counts as failing if it has exited, even with code 0.
  const issues = rolloutIssuesOf(live, rfc3339(appliedMs), nowMs, { portsMustServe: release.failure !== undefined });
  const verdict = verdictOf({ workloads }, issues, live, nowMs - appliedMs);
  // A failed release must not pass merely because its failing workload was stopped or deleted.
  const allWorkloadsActive =
    live.length === workloads.length &&
    live.every(({ ref, health }) => ref.kind === "CronJob" || (health && health.state !== "stopped"));
  if (verdict === "undecided" || (verdict === "passed" && release.failure !== undefined && !allWorkloadsActive)) return;
  await storeVerdict(context, id, release.number, verdict);
}
