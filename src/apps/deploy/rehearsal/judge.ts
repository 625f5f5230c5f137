/** What a rehearsal compares the new version with. */

import type { CheckedPlan } from "../../check/dry_run.ts";
import { type CopyTrial, judgeCopy } from "../../judge/trial/copy.ts";
import { observeBaseline } from "../../judge/trial/open.ts";
import type { DeployContext } from "../../model/api/context.ts";
import type { ObjectRef } from "../../model/objects/manifest.ts";
import { type Answer, withHosts } from "../../model/readiness/baseline.ts";
import { startupGraceMs } from "../../model/readiness/judge.ts";
import type { DeploymentId } from "../../model/record/record.ts";
import { readAppliedReleases } from "../../model/releases/ledger.ts";
import type { Baseline } from "../../model/releases/release.ts";
import type { StandIn } from "./plan.ts";

/** Returns production's baseline for the stand-ins. Unlike in a trial, a domain that is new or down must answer too. */
export async function baselineForFork(
  context: DeployContext,
  id: DeploymentId,
  objects: readonly ObjectRef[],
  standIns: readonly StandIn[],
  checked: CheckedPlan,
): Promise<Baseline> {
  const observed = await observeBaseline(context, objects, await readAppliedReleases(context, id), checked);
  const { domains, ...rest } = withHosts(
    observed,
    standIns.map(({ domain, host }) => [domain, host]),
  );
  const working = Object.entries(domains).filter(([, answer]) => answer !== "down" && answer !== "error");
  const required = standIns.map(({ host }): [string, Answer] => [`${host}/`, "other"]);
  return { ...rest, domains: Object.fromEntries([...required, ...working]), forbidsLogin: observed.forbidsLogin };
}

/** Returns what fails in the fork as it is, for example because it needs the outside world. */
export async function findFailing(
  context: DeployContext,
  copy: Pick<CopyTrial, "objects" | "changed" | "baseline">,
  timeoutMs: number,
) {
  const timing = { timeoutMs: Math.max(timeoutMs, 2 * startupGraceMs), servesForMs: 10_000 };
  const { own, others } = await judgeCopy(context, { ...copy, ...timing });
  return [...own, ...others];
}
