import { readAnyList } from "../../client/rest/object.ts";
import { describeError } from "../../env/log.ts";
import { leaseKind } from "../../kinds/coordination/lease.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import type { AnyKind } from "../../kinds/kind.ts";
import { isAlreadyExists, isForbidden } from "../../kinds/meta/status_error.ts";
import { hasFailoverMark } from "../../wherry_api/deploy/failover.ts";
import { type Bundle, implicitNamespace } from "./bundle.ts";
import { type DeployContext, DeployError, HazardError } from "./context.ts";
import type { CheckedPlan } from "./dry_run.ts";
import { type ExecuteOptions, execute } from "./execute/execute.ts";
import { convertVolumes, finishFailover } from "./execute/failover.ts";
import { withLock } from "./execute/lock.ts";
import { isLoadBalancerService, reportHostAndPortConflicts, reportOutcomes } from "./execute/outcome.ts";
import { waitForOldPodsToStop } from "./execute/rollout.ts";
import { reportStandbyObstacles } from "./execute/standby_notes.ts";
import { fitToFork } from "./fork/fit_bundle.ts";
import { storeValues } from "./generated_values.ts";
import { keyOf, type Manifest, refOf, type Target } from "./manifest.ts";
import { createObject, deleteObject } from "./objects.ts";
import { usesRollingUpdate } from "./plan/rolling_updates.ts";
import { checkBundle, type Preview, type PreviewOptions } from "./preview.ts";
import { type DeploymentRecord, recordLabel } from "./record/record.ts";
import { isComposeWorkloadKind } from "./record/workloads.ts";
import { type ReleaseOrigin, ReleaseRecorder } from "./releases/recorder.ts";
import type { Trial } from "./trial/rules.ts";

export interface ApplyBundleOptions extends PreviewOptions, Omit<ExecuteOptions, "onRecorded" | "beforePodsGo"> {
  /**
   * Where the deploy came from. If set, the deploy is recorded in the release history. Unnamed sets of manifests have
   * no release history.
   */
  readonly release?: ReleaseOrigin | undefined;
  /** Called with the number of the new release, before its first change. */
  readonly onRelease?: ((release: number | undefined) => void) | undefined;
  /** Whether to wait until the rolling updates of Compose services have stopped their old pods. */
  readonly waitsForOldPodsToStop?: boolean | undefined;
  /**
   * Called after the first check has passed, before anything is written. The hook can still cause workloads to be
   * re-created, because the `mustRecreate` callback is consulted again afterwards.
   */
  readonly onPreviewed?: ((preview: Preview) => Promise<void>) | undefined;
  /** Called after all checks have passed and the namespaces exist, before any other object is applied. */
  readonly onChecked?: ((preview: Preview) => Promise<void>) | undefined;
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
  readonly errors: readonly string[];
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

/**
 * Checks and applies a bundle (a set of manifests or a Compose project). Throws DeployError, and changes nothing, if
 * the preview has problems. Once applying has begun, a failed object only blocks the objects that depend on it.
 */
export async function applyBundle(
  context: DeployContext,
  given: Bundle,
  options: ApplyBundleOptions = {},
): Promise<ApplyResult> {
  const bundle = await fitToFork(context.api, given);
  if (options.release === undefined) return checkAndExecute(context, bundle, options, undefined);
  const recorder = new ReleaseRecorder(context, bundle, options.release, options.only);
  const report: DeployContext["report"] = (event) => {
    recorder.events.push(event);
    return context.report(event);
  };
  try {
    const result = await checkAndExecute({ ...context, report }, bundle, options, recorder);
    return {
      ...result,
      trial: recorder.trial,
      release: await recorder.finish(result.isComplete ? "deployed" : "failed"),
    };
  } catch (error) {
    recorder.events.push({ type: "error", text: describeError(error) });
    await recorder.finish("unfinished");
    throw error;
  }
}

async function checkAndExecute(
  baseContext: DeployContext,
  bundle: Bundle,
  options: ApplyBundleOptions,
  recorder: ReleaseRecorder | undefined,
  conversionsLeft = 3,
): Promise<ApplyResult> {
  const { context, errors } = withErrorCollection(baseContext);
  const firstCheck = requireApproved(await checkBundle(context, bundle, options), options.digest);
  const { failover } = firstCheck.plan;
  if (failover !== undefined && failover.conversions.length > 0) {
    if (conversionsLeft === 0) throw new DeployError('the volumes are still not replicated. Run "wherry doctor"');
    const { notes } = firstCheck.preview;
    for (const text of notes) await context.report({ type: "note", text });
    await convertVolumes(context, bundle.namespace, failover);
    const report: DeployContext["report"] = (event) =>
      event.type === "note" && notes.includes(event.text) ? undefined : baseContext.report(event);
    // The approved plan has passed its check, and the conversion has made its digest stale.
    const approved = { ...options, digest: undefined };
    try {
      return await checkAndExecute({ ...baseContext, report }, bundle, approved, recorder, conversionsLeft - 1);
    } catch (error) {
      await context.report({ type: "note", text: "the volumes are converted. To finish the deploy, run it again" });
      throw error;
    }
  }
  await options.onPreviewed?.(firstCheck.preview);
  const executePlan = async (
    lockedContext: DeployContext,
    checked: CheckedPlan,
    createdNamespaces: readonly Manifest[],
  ) => {
    const preview = withCreatedNamespaces(checked.preview, firstCheck.preview, createdNamespaces);
    for (const text of preview.notes) await context.report({ type: "note", text });
    const { namespace, project, projectName: name = project, generated = {} } = bundle;
    if (name !== undefined) await storeValues(lockedContext.api, { namespace, name }, generated);
    await options.onChecked?.(preview);
    const isCreated = (key: string) => createdNamespaces.some((one) => keyOf(refOf(one)) === key);
    for (const one of createdNamespaces)
      await context.report({ type: "object", object: refOf(one), action: "created" });
    const report: DeployContext["report"] = (event) =>
      event.type === "object" && isCreated(keyOf(event.object)) ? undefined : context.report(event);
    const onRecorded = async () => {
      if (await recorder?.start(checked)) options.onRelease?.(recorder?.trial?.release);
    };
    const beforePodsGo = async (workload: Target) => recorder?.keepLogsOf(checked, workload);
    const record = await execute({ ...lockedContext, report }, checked, { ...options, onRecorded, beforePodsGo });
    // Make sure that the release recorder has started. `execute` normally starts it through `onRecorded`, but not if an
    // image pull fails or nothing changes.
    await onRecorded();
    return { checked, preview, record };
  };
  const { checked, preview, record } =
    firstCheck.isNoOp && !(await needsRecreation(firstCheck, options))
      ? await executePlan(context, firstCheck, [])
      : await withNamespaces(context, bundle, firstCheck.preview, (createdNamespaces, keepNamespaces) =>
          withLock(context, firstCheck.plan.record?.id, async (lockedContext) => {
            // The bundle usually needs a second check. Another deploy may have changed the cluster while this deploy
            // waited for the lock. Also, admission policies could not evaluate objects whose namespace did not exist
            // yet.
            const canSkipRecheck =
              firstCheck.plan.record === undefined && createdNamespaces.length === 0 && !options.onPreviewed;
            const finalCheck = canSkipRecheck
              ? firstCheck
              : requireApproved(await checkBundle(lockedContext, bundle, options), options.digest);
            keepNamespaces();
            return executePlan(lockedContext, finalCheck, createdNamespaces);
          }),
        );
  // These errors do not fail the release.
  const untouched = withErrorCollection(baseContext);
  let hasConversionFailed = false;
  if (errors.length === 0) {
    const isComposeProject = bundle.project !== undefined;
    const changedKeys = [...checked.decisions].flatMap(([step, { action }]) =>
      step.type === "apply" && action !== "unchanged" ? keyOf(refOf(step.manifest)) : [],
    );
    // A plan can apply an object twice, so use each object's last manifest. Skip a Compose project's LoadBalancer
    // Services, because `reportOutcomes` checks them.
    const lastManifestByKey = new Map(manifestsOf(checked).map((one) => [keyOf(refOf(one)), one]));
    const objectsToCheckForConflicts = [...lastManifestByKey.values()].filter(
      (one) => !(isComposeProject && isLoadBalancerService(one)),
    );
    const ownKeys = [...changedKeys, ...(recorder?.trial?.workloads ?? []).map(keyOf)];
    const isOwn = (one: Manifest) => !isComposeWorkloadKind(one.kind) || ownKeys.includes(keyOf(refOf(one)));
    const started = isComposeProject ? manifestsOf(checked) : [];
    await Promise.all([
      reportOutcomes(context, started.filter(isOwn)),
      reportOutcomes(
        untouched.context,
        started.filter((one) => !isOwn(one)),
      ),
      reportHostAndPortConflicts(context, objectsToCheckForConflicts, (one) => changedKeys.includes(keyOf(refOf(one)))),
    ]);
    if (errors.length === 0 && started.some(({ object }) => hasFailoverMark(object)))
      hasConversionFailed = !(await finishFailover(untouched.context, bundle, failover, started));
    if (errors.length === 0) await reportStandbyObstacles(context, checked.observed, [...lastManifestByKey.values()]);
    if (isComposeProject && options.waitsForOldPodsToStop && errors.length === 0)
      await Promise.all(
        [...lastManifestByKey.values()].filter(usesRollingUpdate).map((one) => waitForOldPodsToStop(context, one)),
      );
  }
  const allErrors = [...errors, ...untouched.errors];
  const [isOk, isComplete] = [allErrors.length === 0, errors.length === 0];
  return { isOk, isComplete, hasConversionFailed, errors: allErrors, preview, record };
}

/** Wraps the context so that the text of each reported error is also collected in `errors`. */
export function withErrorCollection(baseContext: DeployContext): { context: DeployContext; errors: readonly string[] } {
  const errors: string[] = [];
  const report: DeployContext["report"] = (event) => {
    if (event.type === "error") errors.push(event.text);
    return baseContext.report(event);
  };
  return { context: { ...baseContext, report }, errors };
}

/**
 * Returns the plan unchanged. Throws DeployError if the plan has problems, or if it differs from the previewed plan
 * that `digest` identifies.
 */
export function requireApproved(checked: CheckedPlan, digest: string | undefined): CheckedPlan {
  const { preview, unconfirmed } = checked;
  const { problems } = preview;
  if (problems.length > 0) {
    const message = `nothing was changed, because${problems.length === 1 ? " " : ":\n  "}${problems.join("\n  ")}`;
    throw unconfirmed.length > 0 ? new HazardError(message, unconfirmed) : new DeployError(message);
  }
  if (digest !== undefined && digest !== preview.digest)
    throw new DeployError("nothing was changed, because the preview is out of date. Review the changes again");
  return checked;
}

const manifestsOf = ({ plan }: CheckedPlan) =>
  plan.steps.flatMap((step) => (step.type === "apply" ? step.manifest : []));

async function needsRecreation(checked: CheckedPlan, { mustRecreate }: PreviewOptions): Promise<boolean> {
  for (const manifest of manifestsOf(checked).filter(({ kind }) => isComposeWorkloadKind(kind)))
    if (await mustRecreate?.(manifest)) return true;
  return false;
}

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
        context.report({
          type: "note",
          text: `the empty namespace ${manifest.name} was created and cannot be deleted: ${describeError(cause)}`,
        }),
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
