/** The one deploy sequence. `wherry deploy`, the Compose commands, the console and Git sources all run it. */
import { ComposeError } from "../compose/compose_error.ts";
import { type ApplyBundleOptions, type ApplyResult, applyBundle, requireApproved } from "./apply.ts";
import { ServiceBuildFailed } from "./builds/build_services.ts";
import type { Bundle } from "./bundle.ts";
import type { DeployContext, DeployEvent } from "./context.ts";
import { LockExpiredError } from "./execute/lock.ts";
import { isStopped } from "./execute/stopped.ts";
import { fitToFork } from "./fork/fit_bundle.ts";
import { type ImageOptions, resolveImages } from "./images/resolve.ts";
import { keyOf, type ObjectRef, refOf } from "./manifest.ts";
import { deploymentIdOf } from "./plan/comparison.ts";
import { checkBundle, type Preview, preview } from "./preview.ts";
import { readinessOf } from "./readiness/judge.ts";
import { readWorkloads } from "./readiness/workloads.ts";
import { requireNoDataRollback } from "./record/marks.ts";
import type { DeploymentId } from "./record/record.ts";
import { RehearsalError, rehearse } from "./rehearsal/rehearse.ts";
import { updateRelease } from "./releases/ledger.ts";
import { type ReleaseOrigin, recordFailedBuild } from "./releases/recorder.ts";
import { maxTrialWorkloads } from "./releases/release.ts";
import type { PolicyChange } from "./route/protocol.ts";
import { type Conclusion, failedApplyText, type TrialRequest } from "./trial/conclusion.ts";
import { type Policy, resolvePolicy } from "./updates/policy.ts";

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
  /** Gets the plan before anything is built or changed, and throws to reject it. */
  readonly review?: ((plan: Preview) => Promise<void>) | undefined;
  /** Pulls and builds the images. Undefined if there is nothing to do. */
  readonly build?: (() => Promise<BuiltBundle>) | undefined;
  readonly policy?: PolicyChange | undefined;
  readonly images?: ImageOptions | undefined;
  /** Runs the apply, for a command that follows the logs meanwhile. */
  readonly attach?: ((apply: (signal?: AbortSignal) => Promise<ApplyResult>) => Promise<ApplyResult>) | undefined;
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
  const id = deploymentIdOf(app.bundle);
  let policy = await resolvePolicy(context, app.bundle, app.policy);
  if (id !== undefined) await requireNoDataRollback(context, id, app.options.allow);
  if (app.review !== undefined || app.build !== undefined) await plan(context, app);
  const {
    bundle: built,
    options,
    undoCommand,
  } = await build(context, app)
    .then(async (ready) => {
      if (!policy.rehearses && ready.bundle.withMovedTag?.length)
        policy = await resolvePolicy(context, ready.bundle, app.policy);
      return rehearseIfOn(context, ready, policy);
    })
    .catch(async (error: unknown) => {
      // The owner fixes the app and deploys again, perhaps without the flag.
      const isAppsFault =
        error instanceof ServiceBuildFailed || (error instanceof RehearsalError && error.failure !== undefined);
      if (isAppsFault) await policy.save();
      throw error;
    });
  const bundle = await fitToFork(context.api, built);
  const trial = prepareTrial(app, bundle);
  const applied: ObjectEvent[] = [];
  const report: DeployContext["report"] = (event) => {
    if (event.type === "object") applied.push(event);
    // The trial's conclusion is the error then, and has the Job's last output too.
    const isRepeated = event.type === "error" && event.isFailedJob && app.trial !== undefined;
    return context.report(isRepeated ? { type: "progress", text: event.text } : event);
  };
  try {
    const apply = (signal = context.signal, given = options): Promise<ApplyResult> =>
      applyBundle({ ...context, report, signal }, bundle, { ...given, onRelease: trial.start }).catch(
        async (error: unknown) => {
          if (!(error instanceof LockExpiredError)) throw error;
          await context.report({ type: "progress", text: `${error.message}. Repeating the deploy` });
          // The first attempt has passed these checks, and they would reject its own changes.
          return apply(signal, { ...options, digest: undefined, onChecked: undefined });
        },
      );
    const result = await (app.attach?.(apply) ?? apply());
    await policy.save();
    const conclusion = await withUnreplaced(context, id, await trial.conclude(result), result, applied);
    const canUndo = conclusion?.outcome === "failed" && undoCommand !== undefined;
    return { ...result, bundle, conclusion: canUndo ? { ...conclusion, undoCommand } : conclusion };
  } finally {
    trial.detach();
  }
}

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

async function plan(context: DeployContext, { bundle, options, review }: App): Promise<void> {
  const checked = requireApproved(await checkBundle(context, bundle, options), options.digest);
  await review?.(checked.preview);
}

/** Builds the images, and resolves the tags. */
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
  const release = built ? { ...options.release, buildLog: built.buildLog } : options.release;
  let planned = (app.review ?? app.build) && Promise.resolve();
  const beforePull = () => (planned ??= plan(context, app));
  const ready = await resolveImages(
    context,
    built?.bundle ?? bundle,
    { ...options, release },
    { ...app.images, beforePull },
  );
  if (options.digest === undefined) return ready;
  // The user has approved a plan with placeholders and tags. A change in the cluster before the second line fails that
  // check, and a later one makes the new digest stale, so none goes unnoticed.
  const { digest } = await preview(context, ready.bundle, ready.options);
  requireApproved(await checkBundle(context, bundle, options), options.digest);
  return { bundle: ready.bundle, options: { ...ready.options, digest } };
}

async function rehearseIfOn(
  context: DeployContext,
  { bundle, options }: Pick<App, "bundle" | "options">,
  { rehearses, allowEgress, notes }: Policy,
): Promise<Pick<App, "bundle" | "options"> & { readonly undoCommand?: string | undefined }> {
  const id = deploymentIdOf(bundle);
  if (!rehearses || id === undefined) return { bundle: { ...bundle, notes: [...bundle.notes, ...notes] }, options };
  const rehearsed = await rehearse(context, id, bundle, options, allowEgress);
  if (rehearsed === undefined) return { bundle, options };
  const { backup, backupOf, undoCommand, requireCurrent } = rehearsed;
  const onChecked = (checked: Preview) => requireCurrent().then(() => options.onChecked?.(checked));
  return { bundle, undoCommand, options: { ...options, onChecked, release: { ...options.release, backup, backupOf } } };
}

/** The trial starts before the release's first change, so that it is decided even if the caller is gone by then. */
function prepareTrial({ trial, options }: App, bundle: Bundle) {
  const detached = new AbortController();
  let following: Promise<Conclusion> | undefined;
  const start = (release: number | undefined) => {
    if (trial === undefined) return;
    const { timeoutMs, rollsBack } = trial;
    const objects = bundle.manifests.filter((one) => options.only?.(one) !== false).map(refOf);
    following = trial.follow({ id: deploymentIdOf(bundle), release, objects, timeoutMs, rollsBack }, detached.signal);
    // `conclude` reports the error, unless the apply has thrown one first.
    following.catch(() => undefined);
  };
  const conclude = async ({ isComplete, errors, release }: ApplyResult): Promise<Conclusion | undefined> => {
    if (following === undefined && isComplete) start(undefined);
    const first = await following;
    if (first?.outcome === "failed" && first.cause === "stalled") start(release);
    const conclusion = await following;
    if (trial === undefined || isComplete) return conclusion;
    const message = errors[0] ?? failedApplyText;
    if (conclusion?.outcome !== "failed") return { outcome: "failed", message, logLines: [] };
    return conclusion.cause === "incomplete" ? { ...conclusion, message } : conclusion;
  };
  return { start, conclude, detach: () => detached.abort() };
}
