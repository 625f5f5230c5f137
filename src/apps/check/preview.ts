/**
 * Determines what applying a bundle (a set of manifests or a Compose project) would change, using only reads and dry
 * runs.
 */

import { isDeepStrictEqual } from "node:util";
import type { RestClient } from "../../client/rest/api_connection.ts";
import { noteOf, textsOf, uniqueNotes } from "../../wherry_api/deploy/note.ts";
import { findEndedFork } from "../load/fork/ended.ts";
import { fitToFork } from "../load/fork/fit_bundle.ts";
import type { DeployContext } from "../model/api/context.ts";
import type { Bundle } from "../model/bundle.ts";
import { deploymentIdOf } from "../model/bundle.ts";
import { domainsOf } from "../model/objects/exposure.ts";
import { closingHazardId } from "../model/objects/hazard.ts";
import { isInvitedUser } from "../model/record/current_user.ts";
import type { DeploymentId } from "../model/record/record.ts";
import type { AppDefinition } from "../model/settings/definition.ts";
import { readRunningDefinition } from "../model/settings/in_force.ts";
import { readDefinition } from "../model/settings/stored_definition.ts";
import { planDeploy } from "../plan/deploy.ts";
import type { ClusterSnapshot } from "../plan/facts/plan.ts";
import type { Preview, PreviewOptions } from "../plan/facts/preview_types.ts";
import { requestConversion } from "./conversion_request.ts";
import { type CheckedPlan, checkPlan } from "./dry_run.ts";
import { editsOf, keptDomainNotes, savedEditsOf } from "./edits.ts";
import { archiverProblems, readExtensions, tryChangedLogins } from "./inspection.ts";
import { observe } from "./observe/observe.ts";
import { appOf, askForData, withDataNotes } from "./outside_data/notes.ts";
import { areSameInputs, inputsOf, type PlanInputs } from "./plan_inputs.ts";
import { driftOf, undeployedFileVariables } from "./replaced_values.ts";

export type { Change, Preview, PreviewOptions } from "../plan/facts/preview_types.ts";

/**
 * Returns a preview of the changes, without reporting progress. Failed checks are listed in the preview. Throws only if
 * the cluster fails to respond.
 */
export async function preview(context: DeployContext, bundle: Bundle, options: PreviewOptions = {}): Promise<Preview> {
  return (await checkBundle(context, bundle, options)).preview;
}

/**
 * Adds the changed lines and more notes, for a person to read. Not if the caller may not read the newest release.
 * `readBase` reads what the bundle is compared with.
 */
export async function withEdits(
  api: RestClient,
  bundle: Bundle,
  result: Preview,
  readBase: (api: RestClient, id: DeploymentId) => Promise<AppDefinition | undefined> = readDefinition,
): Promise<Preview> {
  const id = deploymentIdOf(bundle);
  const { definition } = bundle;
  const [current, data] = await Promise.all([
    id && definition && readBase(api, id),
    askForData(api, appOf(bundle), 250),
  ]);
  if (!current || !definition) return result;
  const served = bundle.manifests.flatMap(({ object }) => domainsOf(object));
  const notes = uniqueNotes([
    ...(result.codedNotes ?? []),
    // A deploy says only once which volumes are kept, but a dry run is how an owner asks.
    ...(bundle.fileNotes?.filter(({ code }) => code === "KeptVolumes") ?? []),
    ...keptDomainNotes(current, definition, served),
  ]);
  const edited = { ...result, notes: textsOf(notes), codedNotes: notes, edits: editsOf(current, definition) };
  return withDataNotes(edited, bundle, data, Boolean(bundle.builtTags?.length));
}

/** Says how the saved files differ from what runs: by an incomplete release, or by changes outside a deploy. */
export async function withSavedDifferences(api: RestClient, bundle: Bundle, result: Preview): Promise<Preview> {
  const id = deploymentIdOf(bundle);
  const running = id && result.edits && (await readRunningDefinition(api, id));
  const saved = id && running && !running.isNewest && (await readDefinition(api, id));
  if (!saved) return { ...result, drift: driftOf(result.changes) };
  const before = { files: saved.files, ...running.definition };
  return {
    ...result,
    savedEdits: savedEditsOf(before, saved, result.edits),
    drift: { undeployed: undeployedFileVariables(result.changes, saved) },
  };
}

/** A checked plan, with what it was computed from. */
export interface BundlePlan extends CheckedPlan {
  readonly inputs: PlanInputs;
  /** When the cluster was read for the dry runs, on the monotonic clock. */
  readonly checkedAtMs: number;
}

/** Dry runs also depend on what no snapshot has, such as rights and quotas. So a plan is computed again after this. */
const maxPlanAgeMs = 10_000;

/**
 * Plans and dry-runs. Returns `earlier` instead if it is recent, and the bundle, the options and the cluster are
 * unchanged. The cluster is not read if `earlier` writes, because such a plan is checked again under the lock.
 */
export async function checkBundle(
  context: DeployContext,
  given: Bundle,
  options: PreviewOptions,
  earlier?: BundlePlan,
  { alwaysObserves = false } = {},
): Promise<BundlePlan> {
  const checkedAtMs = context.clock.monotonicMs();
  const bundle = await fitToFork(context.api, given);
  const inputs = await inputsOf(bundle, options);
  const isReusable =
    earlier !== undefined &&
    checkedAtMs - earlier.checkedAtMs < maxPlanAgeMs &&
    areSameInputs(inputs, earlier.inputs, earlier.observed);
  if (isReusable && !alwaysObserves && isLocked(earlier)) return { ...earlier, inputs };
  const observed = await observeAll(context, bundle, options);
  if (isReusable && isDeepStrictEqual(observed, earlier.observed)) return { ...earlier, inputs };
  const recreatedJobs = inputs.recreated.flatMap(({ kind, name }) => (kind === "Job" ? name : []));
  const first = planDeploy(observed, bundle, { ...options, recreatedJobs });
  const extensions = first.inspected?.length ? await readExtensions(context, bundle, first.inspected) : undefined;
  const loginOutcomes = await tryChangedLogins(context, bundle, first);
  const isInvited = first.hazards.some(({ id }) => id === closingHazardId) && (await isInvitedUser(context.api));
  const planned =
    extensions || loginOutcomes || isInvited
      ? planDeploy(observed, bundle, { ...options, recreatedJobs, extensions, loginOutcomes, isInvited })
      : first;
  const { problems = [], notes = [] } =
    (planned.failover && (await requestConversion(context, bundle.namespace, planned.failover, true))) ?? {};
  const refusals = planned.problems.length > 0 ? planned.problems : await archiverProblems(context, bundle, planned);
  const plan = {
    ...planned,
    problems: [...problems, ...refusals],
    notes: [...planned.notes, ...notes.map((text) => noteOf`Conversion: ${text}`)],
  };
  const { namespace, project } = bundle;
  return {
    ...(await checkPlan(context, { observed, plan, bundle, namespace, project }, options)),
    inputs,
    checkedAtMs,
  };
}

const isLocked = ({ isNoOp, plan }: CheckedPlan) => !isNoOp && plan.record !== undefined;

async function observeAll(context: DeployContext, bundle: Bundle, options: PreviewOptions): Promise<ClusterSnapshot> {
  const [inCluster, hostFirewall] = await Promise.all([
    observe(context.api, bundle, options),
    context.hostFirewall?.(),
  ]);
  const isNew =
    bundle.manifests.some(({ namespace }) => namespace === bundle.namespace) &&
    !inCluster.objects.some(({ namespace }) => namespace === bundle.namespace);
  return {
    ...inCluster,
    endedFork: isNew ? await findEndedFork(context.api, bundle.namespace, context.clock.now()) : undefined,
    hostPathHasFiles: await inspectChangedHostPaths(context, bundle, inCluster),
    hostFirewall,
  };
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
