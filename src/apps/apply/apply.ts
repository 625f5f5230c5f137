/** The steps that apply a bundle: approve a plan, convert volumes, and execute the plan under the lock. */

import { readAnyList } from "../../client/rest/object.ts";
import { describeError } from "../../env/log.ts";
import { leaseKind } from "../../kinds/coordination/lease.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import type { AnyKind } from "../../kinds/kind.ts";
import { isAlreadyExists, isForbidden } from "../../kinds/meta/status_error.ts";
import { equalJson } from "../../lib/json/fields.ts";
import { hasFailoverMark } from "../../wherry_api/deploy/failover.ts";
import { type Note, noteOf } from "../../wherry_api/deploy/note.ts";
import type { FilesSummary } from "../../wherry_api/storage/app_files_api.ts";
import type { CheckedPlan } from "../check/dry_run.ts";
import { appOf, askInBackground, withDataNotes } from "../check/outside_data/notes.ts";
import { type BundlePlan, checkBundle, type Preview, type PreviewOptions } from "../check/preview.ts";
import { storeValues } from "../load/generated_values.ts";
import {
  type DeployContext,
  DeployError,
  type DeployEvent,
  type ErrorEvent,
  HazardError,
} from "../model/api/context.ts";
import { errorEventOf } from "../model/api/failure_text.ts";
import { createObject, deleteObject } from "../model/api/objects.ts";
import { type Bundle, implicitNamespace } from "../model/bundle.ts";
import { keyOf, type Manifest, refOf, type Target } from "../model/objects/manifest.ts";
import { isComposeWorkloadKind } from "../model/objects/workloads.ts";
import { type DeploymentRecord, recordLabel } from "../model/record/record.ts";
import type { Trial } from "../model/releases/open_trial.ts";
import { usesRollingUpdate } from "../plan/rolling_updates.ts";
import { endPauses } from "./databases/pause.ts";
import { type ExecuteOptions, Execution } from "./execute/execute.ts";
import { convertVolumes, finishFailover } from "./execute/failover.ts";
import { reportStandbyObstacles } from "./execute/standby_notes.ts";
import { reportChangedUsers } from "./releases/changed_users.ts";
import { type ReleaseOrigin, ReleaseRecorder } from "./releases/recorder.ts";
import type { Judge } from "./workloads/judge.ts";
import { withLock } from "./workloads/lock.ts";
import { isLoadBalancerService, reportHostAndPortConflicts, reportOutcomes } from "./workloads/outcome.ts";
import { waitForOldPodsToStop } from "./workloads/rollout.ts";

export interface ApplyBundleOptions
  extends PreviewOptions,
    Omit<ExecuteOptions, "beforePodsGo" | "beforeCommand" | "releaseNumber"> {
  /**
   * Where the deploy came from. If set, the deploy is recorded in the release history. Unnamed sets of manifests have
   * no release history.
   */
  readonly release?: ReleaseOrigin | undefined;
  /** Whether to wait until the rolling updates of Compose services have stopped their old pods. */
  readonly waitsForOldPodsToStop?: boolean | undefined;
  /** Gets the plan that will be applied, before the lock is taken. */
  readonly onPreviewed?: ((preview: Preview) => Promise<void>) | undefined;
  /** Gets the plan under the lock, before the first change. It throws to prevent that. */
  readonly onChecked?: ((preview: Preview) => Promise<void>) | undefined;
}

/** A plan that has no problem, and the digest that its options ask for. */
export interface ApprovedPlan extends BundlePlan {
  /** As it was given. `inputs` has it as a fork gets it. */
  readonly bundle: Bundle;
  readonly options: ApplyBundleOptions;
  /** What was reported while this deploy converted volumes. Undefined if it has converted none. */
  readonly conversionEvents?: readonly DeployEvent[] | undefined;
}

export interface ApplyResult {
  /**
   * True if all steps succeeded, no Ingress host or Service port conflicts with another object, and no Compose service
   * failed to start.
   */
  readonly isOk: boolean;
  /** Like `isOk`, but ignores a failed conversion, and a failed service that this release has not touched. */
  readonly isComplete: boolean;
  /** Whether a volume could not be converted after the apply. The command fails, but the release is not rolled back. */
  readonly hasConversionFailed?: boolean;
  /** The errors, which were also reported as events. */
  readonly errors: readonly ErrorEvent[];
  readonly preview: Preview;
  /**
   * The stored deployment record, which lists the applied objects with their UIDs. After a failure, it also lists the
   * objects that could not be deleted. Undefined for a set of manifests that has no name.
   */
  readonly record: DeploymentRecord | undefined;
  /** The number of the new release. Undefined if none was recorded, for example because nothing has changed. */
  readonly release?: number | undefined;
  readonly trial?: Trial | undefined;
}

/** Plans, unless `earlier` is still valid. Throws as `requireApproved` does, and changes nothing. */
export async function approvePlan(
  context: DeployContext,
  bundle: Bundle,
  options: ApplyBundleOptions,
  earlier?: BundlePlan,
): Promise<ApprovedPlan> {
  return { ...requireApproved(await checkBundle(context, bundle, options, earlier), options.digest), bundle, options };
}

/** Reads the cluster again, and plans again if it has changed. */
export async function confirmPlan(context: DeployContext, plan: ApprovedPlan): Promise<BundlePlan> {
  const { bundle, options } = plan;
  return requireApproved(await checkBundle(context, bundle, options, plan, { alwaysObserves: true }), options.digest);
}

const maxConversions = 3;

/** Converts the volumes that must be replicated before the apply, and returns the plan for the converted app. */
export async function convertPlannedVolumes(context: DeployContext, approved: ApprovedPlan): Promise<ApprovedPlan> {
  const conversionEvents: DeployEvent[] = [];
  const report: DeployContext["report"] = (event) => {
    conversionEvents.push(event);
    return context.report(event);
  };
  let plan = approved;
  for (let count = 0; plan.plan.failover?.conversions.length; count++) {
    if (count === maxConversions)
      throw new DeployError('the volumes are still not replicated. Run "wherry doctor"', "ConversionFailed");
    for (const note of plan.preview.codedNotes ?? []) if (!hasNote(conversionEvents, note)) await report(note);
    await convertVolumes({ ...context, report }, plan.bundle.namespace, plan.plan.failover);
    // The approved plan has passed its check, and the conversion has made its digest stale.
    const next = await approvePlan(context, plan.bundle, { ...plan.options, digest: undefined }).catch((error) =>
      failAfterConversion(context, error),
    );
    plan = { ...next, conversionEvents };
  }
  return plan;
}

const hasNote = (events: readonly DeployEvent[], note: Note) => events.some((one) => equalJson(one, note));

async function failAfterConversion({ report }: DeployContext, error: unknown): Promise<never> {
  await report(noteOf`VolumesConverted: the volumes are converted. To finish the deploy, run it again`);
  throw error;
}

export interface ReleaseListener {
  /** Gets the number of the new release, before its first change. */
  start(release: number | undefined): void;
  /** Called after its last change, when the lock is free. */
  end(isComplete: boolean): void;
}

/** Applies the plan as a release. Throws DeployError, and changes nothing, if the check under the lock fails. */
export async function applyPlan(
  given: DeployContext,
  plan: ApprovedPlan,
  judge: Judge,
  listener?: ReleaseListener,
  earlierData?: Promise<FilesSummary | undefined>,
): Promise<ApplyResult> {
  const { options, conversionEvents = [] } = plan;
  const mayLoseData = !plan.isNoOp && plan.observed.record !== undefined;
  const askAboutData = () => askInBackground(given, mayLoseData ? appOf(plan.bundle) : undefined, earlierData);
  const readData = askAboutData();
  const recorder = options.release && new ReleaseRecorder(given, plan.inputs.bundle, options.release, options.only);
  recorder?.events.push(...conversionEvents);
  const recording: DeployContext = {
    ...given,
    report: (event) => {
      if (event.type === "note" && hasNote(conversionEvents, event)) return;
      recorder?.events.push(event);
      return given.report(event);
    },
  };
  const { context, errors } = withErrorCollection(recording);
  // These errors do not fail the release.
  const untouched = withErrorCollection(recording);
  try {
    const { checked, preview, record } = await withConfirmedPlan(context, plan, async (locked, confirmed) => {
      const preview = withDataNotes(confirmed.checked.preview, plan.bundle, await readData());
      const checked = { ...confirmed.checked, preview };
      const executed = await executePlan(locked, plan, { ...confirmed, checked }, judge, recorder, listener);
      if (errors.length === 0) await recorder?.markApplied();
      return executed;
    });
    listener?.end(errors.length === 0);
    const manifests = manifestsOf(checked);
    if (errors.length === 0) await reportFailures(context, untouched.context, checked, recorder?.trial);
    if (!checked.isNoOp) await reportChangedUsers(context, checked.observed, record);
    const hasConversionFailed =
      errors.length === 0 &&
      checked.isComposeProject &&
      manifests.some(({ object }) => hasFailoverMark(object)) &&
      !(await finishFailover(untouched.context, plan.inputs.bundle, plan.plan.failover, manifests));
    if (errors.length === 0) await reportStandbyObstacles(context, checked.observed, lastOfEach(manifests));
    if (errors.length === 0 && checked.isComposeProject && options.waitsForOldPodsToStop)
      await Promise.all(
        lastOfEach(manifests).flatMap((one) => (usesRollingUpdate(one) ? waitForOldPodsToStop(context, one) : [])),
      );
    // A look at thousands of new files ends too late for the plan.
    if (!preview.codedNotes?.some(({ code }) => code === "DataOutsideVolumes" || code === "DataToRestore")) {
      const { codedNotes = [] } = withDataNotes({ ...preview, codedNotes: [] }, plan.bundle, await askAboutData()());
      for (const note of codedNotes) if (note.code !== "DataAtRisk") await context.report(note);
    }
    const allErrors = [...errors, ...untouched.errors];
    const isOk = allErrors.length === 0;
    const isComplete = errors.length === 0;
    const trial = recorder?.trial;
    const release = await recorder?.finish(isComplete ? "deployed" : "failed");
    return { isOk, isComplete, hasConversionFailed, errors: allErrors, preview, record, trial, release };
  } catch (error) {
    recorder?.events.push(errorEventOf(error));
    await recorder?.finish("unfinished");
    if (plan.conversionEvents !== undefined) return failAfterConversion(given, error);
    throw error;
  }
}

interface Confirmed {
  readonly checked: CheckedPlan;
  readonly createdNamespaces: readonly Manifest[];
}

/** If the plan writes anything, creates its namespaces, takes the lock and confirms the plan before it runs `work`. */
function withConfirmedPlan<T>(
  context: DeployContext,
  plan: ApprovedPlan,
  work: (context: DeployContext, confirmed: Confirmed) => Promise<T>,
): Promise<T> {
  if (plan.isNoOp) return work(context, { checked: plan, createdNamespaces: [] });
  return withNamespaces(context, plan.inputs.bundle, plan.preview, (createdNamespaces, keepNamespaces) =>
    withLock(context, plan.plan.record?.id, async (locked) => {
      const id = plan.plan.record?.id;
      if (id?.type === "compose" && createdNamespaces.length === 0) await endPauses(locked, id);
      let checked: CheckedPlan = plan;
      // Admission policies could not evaluate the objects whose namespace did not exist.
      if (createdNamespaces.length > 0) checked = await approvePlan(locked, plan.bundle, plan.options);
      // Another deploy may have run since the plan was made. Unnamed manifests have no lock that would prevent that.
      else if (plan.plan.record !== undefined || plan.options.onPreviewed) checked = await confirmPlan(locked, plan);
      keepNamespaces();
      return work(locked, { checked, createdNamespaces });
    }),
  );
}

async function executePlan(
  context: DeployContext,
  { inputs: { bundle }, options, preview: firstPreview }: ApprovedPlan,
  { checked, createdNamespaces }: Confirmed,
  judge: Judge,
  recorder: ReleaseRecorder | undefined,
  listener: ReleaseListener | undefined,
) {
  const preview = withCreatedNamespaces(checked.preview, firstPreview, createdNamespaces);
  const { namespace, project, projectName: name = project, generated = {} } = bundle;
  const createdKeys = createdNamespaces.map((one) => keyOf(refOf(one)));
  const report: DeployContext["report"] = (event) =>
    event.type === "object" && createdKeys.includes(keyOf(event.object)) ? undefined : context.report(event);
  const beforePodsGo = async (workload: Target) => recorder?.keepLogsOf(checked, workload);
  const beforeCommand = async (job: Target) => recorder?.markCommandStarted(job);
  const releaseNumber = () => recorder?.trial?.release;
  const execution = new Execution({ ...context, report }, checked, judge, {
    ...options,
    beforePodsGo,
    beforeCommand,
    releaseNumber,
  });
  const startRelease = async () => (await recorder?.start(checked, judge)) && listener?.start(recorder?.trial?.release);

  for (const note of preview.codedNotes ?? []) await context.report(note);
  if (name !== undefined) await storeValues(context.api, { namespace, name }, generated);
  await options.onChecked?.(preview);
  for (const one of createdNamespaces) await context.report({ type: "object", object: refOf(one), action: "created" });
  await execution.prepare();
  if (!checked.isNoOp) await startRelease();
  const record = await execution.run();
  // A release needs the record, which a deploy without changes writes only at its end.
  if (checked.isNoOp) await startRelease();
  return { checked, preview, record };
}

/** Reports taken hosts and ports, and the services that do not start. `untouched` gets those of other releases. */
async function reportFailures(
  context: DeployContext,
  untouched: DeployContext,
  checked: CheckedPlan,
  trial: Trial | undefined,
): Promise<void> {
  const changedKeys = [...checked.decisions].flatMap(([step, { action }]) =>
    step.type === "apply" && action !== "unchanged" ? keyOf(refOf(step.manifest)) : [],
  );
  const ownKeys = [...changedKeys, ...(trial?.workloads ?? []).map(keyOf)];
  const isOwn = (one: Manifest) => !isComposeWorkloadKind(one.kind) || ownKeys.includes(keyOf(refOf(one)));
  const started = checked.isComposeProject ? manifestsOf(checked) : [];
  const others = started.filter((one) => !isOwn(one));
  // `reportOutcomes` checks a Compose project's LoadBalancer Services.
  const mayConflict = lastOfEach(manifestsOf(checked)).filter(
    (one) => !(checked.isComposeProject && isLoadBalancerService(one)),
  );
  await Promise.all([
    reportOutcomes(context, started.filter(isOwn)),
    reportOutcomes(untouched, others),
    reportHostAndPortConflicts(context, mayConflict, (one) => changedKeys.includes(keyOf(refOf(one)))),
  ]);
}

/** A plan can apply an object twice. */
const lastOfEach = (manifests: readonly Manifest[]) => [
  ...new Map(manifests.map((one) => [keyOf(refOf(one)), one])).values(),
];

/** Wraps the context so that each reported error is also collected in `errors`. */
export function withErrorCollection(baseContext: DeployContext): {
  context: DeployContext;
  errors: readonly ErrorEvent[];
} {
  const errors: ErrorEvent[] = [];
  const report: DeployContext["report"] = (event) => {
    if (event.type === "error") errors.push(event);
    return baseContext.report(event);
  };
  return { context: { ...baseContext, report }, errors };
}

/**
 * Returns the plan unchanged. Throws DeployError if the plan has problems, or if it differs from the previewed plan
 * that `digest` identifies.
 */
export function requireApproved<Plan extends CheckedPlan>(checked: Plan, digest: string | undefined): Plan {
  const { preview, unconfirmed } = checked;
  const { problems } = preview;
  if (problems.length > 0) {
    const message = { because: problems.join("\n  "), isList: problems.length > 1 };
    if (unconfirmed.length > 0) throw new HazardError(message, unconfirmed);
    throw new DeployError(message, preview.problemKinds.includes("forbidden") ? "Forbidden" : "Invalid");
  }
  if (digest !== undefined && digest !== preview.digest)
    throw new DeployError({ because: "the preview is out of date. Review the changes again" }, "Conflict");
  return checked;
}

const manifestsOf = ({ plan }: CheckedPlan) =>
  plan.steps.flatMap((step) => (step.type === "apply" ? step.manifest : []));

/**
 * Returns `finalPreview` with `createdNamespaces` shown as new. These namespaces already existed when `finalPreview`
 * was computed, so their "create" entries are copied from `firstPreview`.
 */
function withCreatedNamespaces(
  finalPreview: Preview,
  firstPreview: Preview,
  createdNamespaces: readonly Manifest[],
): Preview {
  const keys = createdNamespaces.map((one) => keyOf(refOf(one)));
  const changes = [
    ...firstPreview.changes.filter(({ object }) => keys.includes(keyOf(object))),
    ...finalPreview.changes.filter(({ object }) => !keys.includes(keyOf(object))),
  ];
  return { ...finalPreview, changes };
}

/**
 * Creates the bundle's new namespaces and runs `work`. If `work` fails before it calls `keepNamespaces`, the new
 * namespaces are deleted again.
 */
async function withNamespaces<T>(
  context: DeployContext,
  bundle: Bundle,
  { changes }: Preview,
  work: (createdNamespaces: readonly Manifest[], keepNamespaces: () => void) => Promise<T>,
): Promise<T> {
  const isNew = (manifest: Manifest) =>
    changes.some(({ object, action }) => action === "create" && keyOf(object) === keyOf(refOf(manifest)));
  const namespaces = [implicitNamespace(bundle) ?? [], bundle.manifests]
    .flat()
    .filter((one) => one.kind === namespaceKind && isNew(one));
  const uids = new Map<Manifest, string | undefined>();
  try {
    for (const manifest of namespaces)
      await createObject(context.api, manifest).then(
        ({ metadata }) => uids.set(manifest, metadata?.uid),
        (error: unknown) => isAlreadyExists(error) || Promise.reject(error),
      );
    return await work([...uids.keys()], () => uids.clear());
  } catch (error) {
    for (const [manifest, uid] of uids)
      await deleteNamespaceIfUnused(context, manifest, uid).catch((cause: unknown) =>
        context.report(
          noteOf`NamespaceLeft: the empty namespace ${manifest.name} was created and cannot be deleted: ${describeError(cause)}`,
        ),
      );
    throw error;
  }
}

/** Deletes the namespace, unless a concurrent deploy has already put its Lease or its deployment record there. */
async function deleteNamespaceIfUnused(
  { api }: DeployContext,
  namespace: Manifest,
  uid: string | undefined,
): Promise<void> {
  const containsAny = (kind: AnyKind, labelSelector?: string) =>
    readAnyList(api, kind, namespace.name, { labelSelector }).then(
      ({ items }) => items.length > 0,
      (error: unknown) => (isForbidden(error) ? false : Promise.reject(error)),
    );
  if (!(await containsAny(leaseKind)) && !(await containsAny(configMapKind, recordLabel)))
    await deleteObject(api, namespace, { uid });
}
