/**
 * Determines what applying a bundle (a set of manifests or a Compose project) would change, using only reads and dry
 * runs.
 */

import type { RestClient } from "../../client/rest/api_connection.ts";
import type { Bundle } from "./bundle.ts";
import type { DeployContext } from "./context.ts";
import { type CheckedPlan, checkPlan } from "./dry_run.ts";
import { requestConversion } from "./execute/failover.ts";
import { findEndedFork } from "./fork/ended.ts";
import { fitToFork } from "./fork/fit_bundle.ts";
import { deploymentIdOf } from "./plan/comparison.ts";
import { planDeploy } from "./plan/deploy.ts";
import type { ClusterSnapshot } from "./plan/plan.ts";
import type { Preview, PreviewOptions } from "./preview_types.ts";
import { observe } from "./record/observe.ts";
import { editsOf } from "./settings/edits.ts";
import { readDefinition } from "./settings/stored_definition.ts";

export type { Change, Preview, PreviewOptions } from "./preview_types.ts";

/**
 * Returns a preview of the changes, without reporting progress. Failed checks are listed in the preview. Throws only if
 * the cluster fails to respond.
 */
export async function preview(context: DeployContext, bundle: Bundle, options: PreviewOptions = {}): Promise<Preview> {
  return (await checkBundle(context, bundle, options)).preview;
}

/** Adds the changed lines for a person to read. A caller who may not read the newest release gets none. */
export async function withEdits(api: RestClient, bundle: Bundle, result: Preview): Promise<Preview> {
  const [id, { definition }] = [deploymentIdOf(bundle), bundle];
  const current = id && definition && (await readDefinition(api, id));
  return current && definition ? { ...result, edits: editsOf(current, definition) } : result;
}

export async function checkBundle(
  context: DeployContext,
  given: Bundle,
  options: PreviewOptions,
): Promise<CheckedPlan> {
  const bundle = await fitToFork(context.api, given);
  const inCluster = await observe(context.api, bundle, options);
  const isNew =
    bundle.manifests.some(({ namespace }) => namespace === bundle.namespace) &&
    !inCluster.objects.some(({ namespace }) => namespace === bundle.namespace);
  const observed = {
    ...inCluster,
    endedFork: isNew ? await findEndedFork(context.api, bundle.namespace, context.clock.now()) : undefined,
    hostPathHasFiles: await inspectChangedHostPaths(context, bundle, inCluster),
    hostFirewall: await context.hostFirewall?.(),
  };
  const planned = planDeploy(observed, bundle, {
    ...options,
    recreatedJobs: await findJobsToRecreate(bundle, options),
  });
  const { problems = [], notes = [] } =
    (planned.failover && (await requestConversion(context, bundle.namespace, planned.failover, true))) ?? {};
  const plan = { ...planned, problems: [...problems, ...planned.problems], notes: [...planned.notes, ...notes] };
  return checkPlan(context, { observed, plan, bundle, namespace: bundle.namespace, project: bundle.project }, options);
}

/** If a host path is no longer mounted, finds out which of the old and new paths have files. */
async function inspectChangedHostPaths({ hasFiles }: DeployContext, bundle: Bundle, { record }: ClusterSnapshot) {
  const [before = [], after = []] = [record?.services ?? [], bundle.services].map((services) =>
    services.flatMap(({ mounts }) => mounts.flatMap(({ backing }) => (backing.type === "hostPath" ? backing : []))),
  );
  const result = new Map<string, boolean>();
  if (before.every((old) => after.some(({ path }) => path === old.path))) return result;
  for (const { node, path } of [...before, ...after]) {
    const answer = node === undefined ? undefined : await hasFiles?.(node, path);
    if (answer !== undefined) result.set(path, answer);
  }
  return result;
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
