/** Sets the outcome of a release that a user deployed, from the state of its workloads. */
import { rfc3339 } from "../../../env/clock.ts";
import type { DeployContext } from "../context.ts";
import type { DeploymentId } from "../record/record.ts";
import { readReleases, updateReleases } from "./ledger.ts";
import { appliedReleases, isOnTrial, maxFailureLength, withCurrentRelease } from "./release.ts";
import { verdictOf } from "./trial.ts";
import { type Rollout, readWorkloads, rolloutsOf } from "./workloads.ts";

type Context = Pick<DeployContext, "api" | "clock">;

export const failureText = ({ object, message }: Rollout): string => `${object.kind} ${object.name}: ${message}`;

/** Does nothing if a newer release was applied, because the verdict may then be about that release's pods. */
export async function storeVerdict({ api }: Context, id: DeploymentId, number: number, verdict: Rollout | "passed") {
  await updateReleases(api, id, (releases) =>
    withCurrentRelease(releases, (current) => {
      if (current.number !== number || !isOnTrial(current)) return current;
      if (verdict === "passed") return { ...current, outcome: "deployed", onTrial: undefined, failure: undefined };
      const { failure = failureText(verdict).slice(0, maxFailureLength) } = current;
      return { ...current, outcome: "failed", failure };
    }),
  );
}

/**
 * Checks the current release once, if it is on trial. `applied` is the release that the caller expects, and when it was
 * applied. Omit it if the pods are about to be replaced or stopped, so that no grace period applies.
 */
export async function checkTrial(
  context: Context,
  id: DeploymentId,
  applied?: { readonly number: number; readonly atMs: number },
): Promise<void> {
  const [release] = appliedReleases(await readReleases(context.api, id));
  if (release === undefined || !isOnTrial(release) || (applied && applied.number !== release.number)) return;
  const [nowMs, appliedMs] = [context.clock.now(), applied?.atMs ?? 0];
  const workloads = (release.onTrial ?? []).map((one) => ({ ...one, namespace: id.namespace }));
  const live = await readWorkloads(context.api, workloads, nowMs);
  // A failed release has not recovered while a service with a port stays exited, even with code 0.
  const rollouts = rolloutsOf(live, rfc3339(appliedMs), nowMs, { portsMustServe: release.failure !== undefined });
  const verdict = verdictOf({ workloads }, rollouts, live, nowMs - appliedMs);
  // A workload that was stopped or deleted no longer fails, but has not recovered.
  const hasEvidence =
    live.length === workloads.length &&
    live.every(({ ref, health }) => ref.kind === "CronJob" || (health && health.state !== "stopped"));
  if (verdict === "open" || (verdict === "passed" && release.failure !== undefined && !hasEvidence)) return;
  await storeVerdict(context, id, release.number, verdict);
}
