/** Applies a bundle as a release that has a trial. */

import type { ApplyBundleOptions, ApplyResult } from "../../apply/apply.ts";
import { applyPlan, approvePlan, convertPlannedVolumes } from "../../apply/apply.ts";
import type { Judge } from "../../apply/workloads/judge.ts";
import type { DeployContext } from "../../model/api/context.ts";
import type { Bundle } from "../../model/bundle.ts";
import { planTrial } from "./open.ts";
import { prepareUpgradeCheck } from "./upgrade_check.ts";

export const judge: Judge = { planTrial, prepareUpgradeCheck };

/**
 * Checks and applies a bundle (a set of manifests or a Compose project). Throws DeployError, and changes nothing, if
 * the preview has problems. Once applying has begun, a failed object only blocks the objects that depend on it.
 */
export async function applyBundle(
  context: DeployContext,
  bundle: Bundle,
  options: ApplyBundleOptions = {},
): Promise<ApplyResult> {
  const plan = await convertPlannedVolumes(context, await approvePlan(context, bundle, options));
  await options.onPreviewed?.(plan.preview);
  return applyPlan(context, plan, judge);
}
