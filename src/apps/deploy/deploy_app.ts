/** The one deploy sequence. `wherry deploy`, the Compose commands, the console and Git sources all run it. */

import { sleep } from "../../env/clock.ts";
import { appCommand } from "../../health/diagnosis/command_text.ts";
import {
  type ApplyBundleOptions,
  type ApplyResult,
  type ApprovedPlan,
  applyPlan,
  approvePlan,
  confirmPlan,
  convertPlannedVolumes,
  type ReleaseListener,
  requireApproved,
} from "../apply/apply.ts";
import { type ImageOptions, resolveImages } from "../apply/images/resolve.ts";
import { type ReleaseOrigin, recordFailedBuild } from "../apply/releases/recorder.ts";
import { LockExpiredError } from "../apply/workloads/lock.ts";
import { appOf, askForData, withEarlyRiskNote } from "../check/outside_data/notes.ts";
import { type BundlePlan, checkBundle, type Preview } from "../check/preview.ts";
import { ComposeError } from "../compose/syntax/compose_error.ts";
import { judge } from "../judge/trial/apply_bundle.ts";
import { type Conclusion, failedApplyText, type TrialRequest } from "../judge/trial/conclusion.ts";
import { changedObjects } from "../judge/trial/open.ts";
import { ServiceBuildFailed } from "../load/builds/build_services.ts";
import type { DeployContext, DeployEvent } from "../model/api/context.ts";
import type { Bundle } from "../model/bundle.ts";
import { deploymentIdOf } from "../model/bundle.ts";
import { keyOf, type ObjectRef, refOf } from "../model/objects/manifest.ts";
import { isStopped } from "../model/objects/stopped.ts";
import { readinessOf } from "../model/readiness/judge.ts";
import { readWorkloads, workloadKindOf } from "../model/readiness/workloads.ts";
import { requireNoDataRollback } from "../model/record/marks.ts";
import type { DeploymentId } from "../model/record/record.ts";
import { updateRelease } from "../model/releases/ledger.ts";
import { maxTrialWorkloads } from "../model/releases/release.ts";
import { type Policy, resolvePolicy } from "./policy/policy.ts";
import type { PolicyChange } from "./protocol/protocol.ts";
import { RehearsalError, rehearse } from "./rehearsal/rehearse.ts";
import { backUpFirst, readAhead } from "./steps/backup_first.ts";
import { watchSettings } from "./steps/changed_meanwhile.ts";
import { requireExtensions } from "./steps/required_extensions.ts";
import { checkUpgrades } from "./steps/upgrade_checks.ts";

export interface BuiltBundle {
  /** The objects with the new images. */
  readonly bundle: Bundle;
  readonly buildLog?: string | undefined;
}

/** An app that an entry point has read, and what that entry point contributes to its deploy. */
export interface App {
  /** The objects, with placeholders or the current images for the services that must be built. */
  readonly bundle: Bundle;
  readonly options: ApplyBundleOptions & { readonly release: ReleaseOrigin };
  /** A plan that the entry point has made already. It is used while it is valid. */
  readonly plan?: BundlePlan | undefined;
  /** Gets the plan before anything is built or changed, and throws to reject it. */
  readonly review?: ((plan: Preview) => Promise<void>) | undefined;
  /** Pulls and builds the images. Undefined if there is nothing to do. */
  readonly build?: (() => Promise<BuiltBundle>) | undefined;
  readonly policy?: PolicyChange | undefined;
  readonly images?: ImageOptions | undefined;
  /** Runs the apply, for a command that follows the logs meanwhile. */
  readonly attach?: ((apply: (signal?: AbortSignal) => Promise<ApplyResult>) => Promise<ApplyResult>) | undefined;
  /** For a caller that follows the release itself: gets the apply, to report its crashes meanwhile. */
  readonly watch?: (<T>(apply: Promise<T>) => Promise<T>) | undefined;
  /** Undefined if the caller does not wait. The leader, or the Git source, then follows the trial. */
  readonly trial?: (Pick<TrialRequest, "timeoutMs" | "rollsBack"> & { readonly follow: FollowTrial }) | undefined;
}

/** Starts the trial where it outlives the caller, and resolves when the app serves or has failed. */
export type FollowTrial = (request: TrialRequest, signal: AbortSignal) => Promise<Conclusion>;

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
  const rehearsed = await prepare(context, app, policy, ended).catch(async (error: unknown) => {
    // The owner fixes the app and deploys again, perhaps without the flags.
    if (isFaultOfApp(error)) await policy.save();
    throw error;
  });
  const converted = await convertPlannedVolumes(context, rehearsed.plan);
  await app.options.onPreviewed?.(converted.preview);
  const { plan, undoCommand = rehearsed.undoCommand } = await backUpFirst(context, converted);
  const applied: ObjectEvent[] = [];
  const trial = prepareTrial(context, app, plan, applied);
  try {
    const result = await apply(context, app, plan, trial, applied, data);
    await policy.save();
    const verdict = await trial.conclude(result);
    const conclusion = await withUnreplaced(context, deploymentIdOf(app.bundle), verdict, result, applied);
    return { ...result, bundle: converted.inputs.bundle, conclusion: withUndo(conclusion, undoCommand) };
  } finally {
    trial.detach();
  }
}

/** The steps that change nothing in the app. */
async function prepare(context: DeployContext, given: App, policy: Policy, ended: AbortSignal) {
  const requireSameSettings = await watchSettings(context.api, given.bundle);
  const onChecked = (checked: Preview) => requireSameSettings().then(() => given.options.onChecked?.(checked));
  const app = { ...given, options: { ...given.options, onChecked } };
  const reviewed = await planFiles(context, app);
  await app.review?.(reviewed.preview);
  const building = build(context, app);
  void readAhead(context, reviewed, building, ended);
  const built = await building;
  // The plan would take such a change for a hazard, and offer to undo it. A preview's digest catches it first.
  if (app.options.digest === undefined) await requireSameSettings();
  const resolved = await resolveImages(context, built.bundle, built.options, app.images);
  const planned = await planWithImages(context, reviewed, resolved);
  await requireExtensions(context, planned);
  return rehearseIfOn(context, app, planned, policy);
}

const isFaultOfApp = (error: unknown) =>
  error instanceof ServiceBuildFailed || (error instanceof RehearsalError && error.failure !== undefined);

/** Plans before anything is built or pulled. */
async function planFiles(context: DeployContext, { bundle, options, plan, build }: App): Promise<ApprovedPlan> {
  const id = deploymentIdOf(bundle);
  if (id !== undefined) await requireNoDataRollback(context, id, options.allow);
  const awaitsBuild = build !== undefined && Boolean(bundle.builtTags?.length);
  return approvePlan(context, awaitsBuild ? { ...bundle, awaitsBuild } : bundle, options, plan);
}

async function build(context: DeployContext, app: App): Promise<Pick<App, "bundle" | "options">> {
  const { bundle, options } = app;
  const built = await app.build?.().catch(async (error: unknown) => {
    // A mistyped path has built nothing, and must not be kept as a pending setting.
    if (error instanceof ServiceBuildFailed && !["Superseded", "InvalidContext"].includes(error.failure.reason))
      await recordFailedBuild(context, bundle, { ...options.release, buildLog: error.log });
    // The built image may lack something, such as a port. The corrected command then needs the other settings too.
    else if (error instanceof ComposeError)
      await recordFailedBuild(context, bundle, { ...options.release, buildLog: `${error.message}\n` });
    throw error;
  });
  if (built === undefined) return { bundle, options };
  return { bundle: built.bundle, options: { ...options, release: { ...options.release, buildLog: built.buildLog } } };
}

/** Keeps the reviewed plan if the build and the tags have changed nothing. */
async function planWithImages(
  context: DeployContext,
  reviewed: ApprovedPlan,
  { bundle, options }: Pick<App, "bundle" | "options">,
): Promise<ApprovedPlan> {
  const checked = await checkBundle(context, bundle, options, reviewed);
  // The user has approved a plan with placeholders and tags. A change in the cluster before the next line fails that
  // check, and a later one makes the new digest stale, so none goes unnoticed.
  if (options.digest !== undefined && options.digest !== checked.preview.digest) await confirmPlan(context, reviewed);
  const digest = options.digest && checked.preview.digest;
  return { ...requireApproved(checked, digest), bundle, options: { ...options, digest } };
}

async function rehearseIfOn(
  context: DeployContext,
  app: App,
  plan: ApprovedPlan,
  policy: Policy,
): Promise<{ readonly plan: ApprovedPlan; readonly undoCommand?: string | undefined }> {
  const { bundle, options } = plan;
  const id = deploymentIdOf(bundle);
  // Only the plan with the exact images shows a moved tag, which can also be an upgrade.
  const isUpdate = await policy.rehearsesUpdate(bundle);
  const isRequired = (await checkUpgrades(context, bundle, plan.plan, app.policy?.skipRehearsal)) || isUpdate;
  const { rehearses, notes, ...rehearsal } = isRequired ? { ...policy, rehearses: true, isOptional: false } : policy;
  if (!rehearses || id === undefined) {
    if (notes.length === 0) return { plan };
    return { plan: await approvePlan(context, { ...bundle, notes: [...bundle.notes, ...notes] }, options) };
  }
  const rehearsed = await rehearse(context, id, plan, rehearsal);
  if (rehearsed === undefined)
    return { plan: rehearsal.isOptional ? await approvePlan(context, bundle, options) : plan };
  const { backup, backupOf, undoCommand, requireCurrent } = rehearsed;
  const onChecked = (checked: Preview) => requireCurrent().then(() => options.onChecked?.(checked));
  const release = options.release && { ...options.release, backup, backupOf };
  // A rehearsal takes minutes.
  return { plan: await approvePlan(context, bundle, { ...options, onChecked, release }), undoCommand };
}

/** Applies the plan, and once more if the command has stalled for so long that its lock has expired. */
async function apply(
  context: DeployContext,
  app: App,
  plan: ApprovedPlan,
  trial: ReleaseListener,
  applied: ObjectEvent[],
  data: ReturnType<typeof askForData>,
) {
  const report: DeployContext["report"] = (event) => {
    if (event.type === "object") applied.push(event);
    // The trial's conclusion is the error then, and has the Job's last output too.
    const isRepeated = event.type === "error" && event.code === "JobFailed" && app.trial !== undefined;
    return context.report(isRepeated ? { type: "progress", text: event.text } : event);
  };
  const attempt = (signal = context.signal, current = plan): Promise<ApplyResult> =>
    applyPlan({ ...context, report, signal }, current, judge, trial, data).catch(async (error: unknown) => {
      if (!(error instanceof LockExpiredError)) throw error;
      await context.report({ type: "progress", text: `${error.message}. Repeating the deploy` });
      // The first attempt has passed these checks, and they would reject its own changes.
      const options = { ...plan.options, digest: undefined, onChecked: undefined };
      return attempt(signal, await approvePlan({ ...context, signal }, plan.bundle, options));
    });
  const applying = app.attach?.(attempt) ?? attempt();
  return app.watch?.(applying) ?? applying;
}

const withUndo = (conclusion: Conclusion | undefined, undoCommand: string | undefined) =>
  conclusion?.outcome === "failed" && undoCommand !== undefined ? { ...conclusion, undoCommand } : conclusion;

type ObjectEvent = Extract<DeployEvent, { readonly type: "object" }>;

/** Says what runs after an incomplete apply that was not rolled back, and stores that for `wherry status`. */
async function withUnreplaced(
  { api, clock }: DeployContext,
  id: DeploymentId | undefined,
  conclusion: Conclusion | undefined,
  { isComplete, preview, release }: ApplyResult,
  applied: readonly ObjectEvent[],
): Promise<Conclusion | undefined> {
  if (isComplete || conclusion?.outcome !== "failed" || conclusion.rolledBackTo !== undefined) return conclusion;
  const isService = ({ apiVersion }: ObjectRef) => apiVersion === "apps/v1";
  const skipped = preview.changes.flatMap(({ object, action }) =>
    isService(object) &&
    /^(change|unchanged)$/.test(action) &&
    !applied.some((one) => keyOf(one.object) === keyOf(object))
      ? object
      : [],
  );
  const live = await readWorkloads(api, skipped, clock.now()).catch(() => []);
  const unreplaced = live.flatMap(({ ref, object }) => (isStopped(object) ? [] : ref.name));
  const starting = live.flatMap((one) =>
    readinessOf(one, clock.now()).hasReadyPod || isStopped(one.object) ? [] : one.ref.name,
  );
  // An error here must not take the place of the deploy's own.
  if (id !== undefined && release !== undefined && unreplaced.length > 0)
    await updateRelease(api, id, release, { unreplaced: unreplaced.slice(0, maxTrialWorkloads) }).catch(
      () => undefined,
    );
  // If no service has the new version, the reason against a rollback would suggest that one does.
  const isOnlyPrevious =
    unreplaced.length > 0 && applied.every(({ object, action }) => !isService(object) || action === "unchanged");
  return { ...conclusion, unreplaced, starting, ...(isOnlyPrevious && { noRollbackReason: undefined }) };
}

/** How long Ctrl-C waits for the writes after the last workload's, without which the release is not complete. */
const lastWritesMs = 5000;

/** The trial starts before the release's first change, so that it is decided even if the caller is gone by then. */
function prepareTrial(
  context: DeployContext,
  { trial, options }: App,
  plan: ApprovedPlan,
  applied: readonly ObjectEvent[],
) {
  const { bundle } = plan.inputs;
  const detached = new AbortController();
  const ended = Promise.withResolvers<void>();
  let isApplied = false;
  const end = (isComplete: boolean) => {
    isApplied = isComplete;
    ended.resolve();
  };
  const finishWrites = async () => {
    const workloads = changedObjects(plan).filter(workloadKindOf);
    if (workloads.every((one) => applied.some(({ object }) => keyOf(object) === keyOf(one))))
      await Promise.race([ended.promise, sleep(context.clock, lastWritesMs)]);
  };
  let following: Promise<Conclusion> | undefined;
  const start = (release: number | undefined) => {
    if (trial === undefined) return;
    const { timeoutMs, rollsBack } = trial;
    const objects = bundle.manifests.filter((one) => options.only?.(one) !== false).map(refOf);
    following = trial.follow({ id: deploymentIdOf(bundle), release, objects, timeoutMs, rollsBack }, detached.signal);
    // `conclude` reports the error, unless the apply has thrown one first.
    following.catch(() => undefined);
    if (release === undefined) return;
    const command = appCommand("releases", { name: deploymentIdOf(bundle)?.name ?? "", namespace: bundle.namespace });
    const notes = () => [
      isApplied
        ? `the server goes on judging release ${release}. To follow it, run: ${command}`
        : `release ${release} was interrupted before its last change, so the server marks it as failed${rollsBack ? ", and may roll it back" : ""}. A release command that has started goes on. To finish the deploy, run it again`,
    ];
    const forget = context.onInterrupt?.(notes, finishWrites);
    detached.signal.addEventListener("abort", () => forget?.());
  };
  const conclude = async ({ isComplete, errors, release }: ApplyResult): Promise<Conclusion | undefined> => {
    if (following === undefined && isComplete) start(undefined);
    const first = await following;
    if (first?.outcome === "failed" && first.cause === "stalled") start(release);
    const conclusion = await following;
    if (trial === undefined || isComplete) return conclusion;
    const { code = "ApplyFailed", text: message = failedApplyText } = errors[0] ?? {};
    if (conclusion?.outcome !== "failed") return { outcome: "failed", code, message, logLines: [] };
    return conclusion.cause === "incomplete" ? { ...conclusion, code, message } : conclusion;
  };
  return { start, end, conclude, detach: () => detached.abort() };
}
