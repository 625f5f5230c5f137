import { type ApplyResult, convertPlannedVolumes } from "../apply/apply.ts";
import { resolveImages } from "../apply/images/resolve.ts";
import { appOf, askForData, withEarlyRiskNote } from "../check/outside_data/notes.ts";
import type { Conclusion } from "../judge/trial/conclusion.ts";
import type { ObjectEvent } from "../judge/trial/unreplaced.ts";
import { withUnreplaced } from "../judge/trial/unreplaced.ts";
import { ServiceBuildFailed } from "../load/builds/build_services.ts";
import type { DeployContext } from "../model/api/context.ts";
import type { Bundle } from "../model/bundle.ts";
import { deploymentIdOf } from "../model/bundle.ts";
import { type Policy, resolvePolicy } from "./policy/policy.ts";
import { RehearsalError } from "./rehearsal/rehearse.ts";
import type { App } from "./steps/app.ts";
import { apply } from "./steps/apply.ts";
import { backUpFirst, readAhead } from "./steps/backup_first.ts";
import { build } from "./steps/build.ts";
import { watchSettings } from "./steps/changed_meanwhile.ts";
import { planFiles, planWithImages } from "./steps/plans.ts";
import { withPreconditions } from "./steps/preconditions.ts";
import type { Rehearsed } from "./steps/rehearsal.ts";
import { rehearseIfOn } from "./steps/rehearsal.ts";
import { requireExtensions } from "./steps/required_extensions.ts";
import { prepareTrial } from "./steps/trial_of_deploy.ts";

export interface DeployResult extends ApplyResult {
  readonly bundle: Bundle;
  /** Undefined if the caller does not wait. */
  readonly conclusion: Conclusion | undefined;
}

/** Throws, and changes no workload, if the plan is rejected, or a build or a rehearsal fails. */
export async function deployApp(context: DeployContext, app: App): Promise<DeployResult> {
  const ended = new AbortController();
  return runSteps(context, app, ended.signal).finally(() => ended.abort());
}

/** `ended` stops the first pass of the backup, which runs beside the other steps. */
async function runSteps(given: DeployContext, app: App, ended: AbortSignal): Promise<DeployResult> {
  // The apply cannot wait for a slow look at the containers, so one starts now.
  const data = askForData(given.api, appOf(app.bundle), 2000);
  const context = withEarlyRiskNote(given, data);
  const policy = await resolvePolicy(context, app.bundle, app.policy, app.options.only);

  const prepared = await prepare(context, app, policy, ended).catch(async (error: unknown) => {
    // The owner fixes the app and deploys again, perhaps without the flags.
    if (isFaultOfApp(error)) await policy.save();
    throw error;
  });
  const converted = await convertPlannedVolumes(context, prepared.plan);
  await app.options.onPreviewed?.(converted.preview);
  const saved = await backUpFirst(context, converted);

  const applied: ObjectEvent[] = [];
  const trial = prepareTrial(context, app, saved.plan, applied);
  try {
    const result = await apply(context, app, saved.plan, trial, applied, data);
    await policy.save();
    const verdict = await trial.conclude(result);
    const conclusion = await withUnreplaced(context, deploymentIdOf(app.bundle), verdict, result, applied);
    const undoCommand = saved.undoCommand ?? prepared.undoCommand;
    return { ...result, bundle: converted.inputs.bundle, conclusion: withUndo(conclusion, undoCommand) };
  } finally {
    trial.detach();
  }
}

/** The steps that change nothing in the app. */
async function prepare(context: DeployContext, app: App, policy: Policy, ended: AbortSignal): Promise<Rehearsed> {
  const requireSameSettings = await watchSettings(context.api, app.bundle);
  const reviewed = await planFiles(context, app);
  await app.review?.(reviewed.preview);

  const building = build(context, app);
  void readAhead(context, reviewed, building, ended);
  const built = await building;
  // The next plan would take changed settings for a hazard, and offer to undo them. A preview's digest catches them
  // first.
  if (app.options.digest === undefined) await requireSameSettings();

  const resolved = await resolveImages(context, built.bundle, built.options, app.images);
  const planned = await planWithImages(context, reviewed, resolved);
  await requireExtensions(context, planned);
  const rehearsed = await rehearseIfOn(context, app, planned, policy);

  const preconditions = [rehearsed.requireCurrent, requireSameSettings, app.options.onChecked];
  return { ...rehearsed, plan: withPreconditions(rehearsed.plan, preconditions) };
}

const isFaultOfApp = (error: unknown) =>
  error instanceof ServiceBuildFailed || (error instanceof RehearsalError && error.failure !== undefined);

const withUndo = (conclusion: Conclusion | undefined, undoCommand: string | undefined) =>
  conclusion?.outcome === "failed" && undoCommand !== undefined ? { ...conclusion, undoCommand } : conclusion;
