/**
 * Determines what applying a bundle (a set of manifests or a Compose project) would change, using only reads and dry
 * runs.
 */
import type { Bundle } from "./bundle.ts";
import type { DeployContext } from "./context.ts";
import { type CheckedPlan, checkPlan } from "./dry_run.ts";
import { planDeploy } from "./plan/deploy.ts";
import type { Preview, PreviewOptions } from "./preview_types.ts";
import { observe } from "./record/observe.ts";

export type { Change, Preview, PreviewOptions } from "./preview_types.ts";

/**
 * Returns a preview of the changes, without reporting progress. Failed checks are listed in the preview. Throws only if
 * the cluster fails to respond.
 */
export async function preview(context: DeployContext, bundle: Bundle, options: PreviewOptions = {}): Promise<Preview> {
  return (await checkBundle(context, bundle, options)).preview;
}

export async function checkBundle(
  context: DeployContext,
  bundle: Bundle,
  options: PreviewOptions,
): Promise<CheckedPlan> {
  const observed = await observe(context.api, bundle, options);
  const plan = planDeploy(observed, bundle, { ...options, recreatedJobs: await findJobsToRecreate(bundle, options) });
  return checkPlan(context, { observed, plan, bundle, namespace: bundle.namespace, project: bundle.project }, options);
}

async function findJobsToRecreate(
  { manifests }: Bundle,
  { only: includesManifest, mustRecreate }: PreviewOptions,
): Promise<string[]> {
  const names: string[] = [];
  for (const one of manifests)
    if (one.kind.kind === "Job" && includesManifest?.(one) !== false && (await mustRecreate?.(one)))
      names.push(one.name);
  return names;
}
