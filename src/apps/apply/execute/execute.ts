/**
 * Executes the steps of a deploy plan that has passed its dry run. The deployment record is the stored list of the
 * objects that a deployment manages. See "The executor" in apps/DESIGN.md.
 */

import { resourcePath } from "../../../client/rest/api_connection.ts";
import { type AnyObject, findObject } from "../../../client/rest/object.ts";
import { whyCommand } from "../../../health/diagnosis/command_text.ts";
import { isAlreadyExists } from "../../../kinds/meta/status_error.ts";
import { equalJson } from "../../../lib/json/fields.ts";
import { fieldOf } from "../../../lib/record.ts";
import { composeProjectLabel } from "../../../wherry_api/deploy/compose_label.ts";
import { withoutSetupMark } from "../../../wherry_api/deploy/database_setup.ts";
import { type CheckedPlan, isOmittedFromOutput, keyOfStep, liveObject, targetOf } from "../../check/dry_run.ts";
import { dismissConfirmed } from "../../check/outside_data/dismissed.ts";
import { type DeployContext, detailsHint } from "../../model/api/context.ts";
import { waitUntilEstablished } from "../../model/api/definitions.ts";
import { failureCodeOf, failureTexts } from "../../model/api/failure_text.ts";
import { type ApplyObjectResult, applyObject, createObject } from "../../model/api/objects.ts";
import { keyOf, type Manifest, refOf, type Target } from "../../model/objects/manifest.ts";
import { isFinished, resumeChangeFor } from "../../model/objects/stopped.ts";
import { podTemplateOf, referencesObject, selects } from "../../model/objects/usage.ts";
import { appliedByAnnotationToAdd } from "../../model/record/membership.ts";
import type { DeploymentRecord } from "../../model/record/record.ts";
import { deleteRecord, writeRecord } from "../../model/record/store.ts";
import { podsToRerun } from "../../plan/facts/exited.ts";
import { stopsFirst } from "../../plan/facts/held_services.ts";
import type { Step, Upgrade } from "../../plan/facts/plan.ts";
import { objectsWithUids } from "../../plan/facts/plan.ts";
import type { PreviewOptions } from "../../plan/facts/preview_types.ts";
import { isReleaseCommand, withTimeLimit } from "../../plan/facts/release_command.ts";
import { isStepRunning } from "../../plan/hazards/writer_step.ts";
import { interruptedUpgradeNote, type UpgradeOptions, upgradeDatabase } from "../databases/upgrade.ts";
import { deleteAndWait, releaseClaim } from "../workloads/deletion.ts";
import { type UnmetDependency, waitForDependencies } from "../workloads/dependencies.ts";
import { type FindFault, faultFinder } from "../workloads/faults.ts";
import { flushBeforeOtherData } from "../workloads/flush.ts";
import { holdRequests } from "../workloads/hold.ts";
import type { Judge } from "../workloads/judge.ts";
import { pullImages } from "../workloads/pull.ts";
import { isUpToDate, waitForRollout } from "../workloads/rollout.ts";
import { patchWorkload, restartTemplatePatch } from "../workloads/run_steps.ts";
import { waitForOldVolumeWriters } from "../workloads/writers.ts";
import { deleteRunsOnOutdatedClaims } from "./fill.ts";
import { OldWriters } from "./one_shots.ts";
import { deleteOutdatedVersions } from "./outdated_versions.ts";
import { recordForProgress } from "./record_state.ts";
import { followReleaseCommand } from "./release_command.ts";

export interface ExecuteOptions extends Pick<PreviewOptions, "graceSeconds">, UpgradeOptions {
  /**
   * A custom function that writes each object, instead of client-side apply. It is also called for unchanged objects.
   */
  readonly write?: ((manifest: Manifest) => Promise<ApplyObjectResult>) | undefined;
  /** Workloads that this deploy does not apply, but still waits for if an applied service depends on them. */
  readonly unchangedDependencies?: readonly Manifest[] | undefined;
  /**
   * How long to wait for a service to become ready, before starting its dependents or publishing its new ports and
   * routes (default: 5 minutes). If given, it is also the time limit of a release command that has none of its own.
   */
  readonly readyTimeoutMs?: number | undefined;
  /** The number of the release that the steps belong to. */
  readonly releaseNumber?: (() => number | undefined) | undefined;
  /** Called before the Job of a release command is created. */
  readonly beforeCommand?: ((job: Target) => Promise<void>) | undefined;
  /** Called before a workload's pods are stopped, replaced or deleted. */
  readonly beforePodsGo?: ((workload: Target) => Promise<void>) | undefined;
}

type StepOf<Type extends Step["type"]> = Extract<Step, { readonly type: Type }>;

class DependencyError extends Error {
  readonly unmet: UnmetDependency;

  constructor(unmet: UnmetDependency) {
    super(`${unmet.failedService} has failed`);
    this.unmet = unmet;
  }
}

/** Call `prepare`, and then `run`. Each failed step is reported as an error event. Both throw if interrupted. */
export class Execution {
  readonly #context: DeployContext;
  readonly #checkedPlan: CheckedPlan;
  readonly #judge: Judge;
  readonly #options: ExecuteOptions;
  readonly #manifests: readonly Manifest[];
  /** For each step that has started, a promise of whether it succeeded. */
  readonly #results = new Map<Step, Promise<boolean>>();
  #isUpgrading = false;
  readonly #succeeded = new Set<Step>();
  readonly #appliedUids = new Map<string, string | undefined>();
  readonly #deletedKeys = new Set<string>();
  /** The objects that could not be applied. */
  readonly #failedManifests: Manifest[] = [];
  /** The services that have failed or were not applied, each with the cause. */
  readonly #failedServices = new Map<string, UnmetDependency>();
  readonly #reportedCauses = new Set<string>();
  /**
   * The first object that could not be deleted. Once this is set, no new pods are created, because the leftover object
   * might write to their volumes or bypass their access restrictions.
   */
  #undeletedObject: Target | undefined;
  #mayWriteRecord = true;
  #failedPull: { readonly record: DeploymentRecord | undefined } | undefined;
  readonly #oldWriters: OldWriters;
  readonly #findFault: FindFault;

  constructor(context: DeployContext, checked: CheckedPlan, judge: Judge, options: ExecuteOptions) {
    this.#judge = judge;
    this.#context = context;
    this.#checkedPlan = checked;
    this.#options = options;
    const applied = checked.plan.steps.flatMap((step) => (step.type === "apply" ? [step.manifest] : []));
    this.#manifests = [...applied, ...(options.unchangedDependencies ?? [])];
    const isInPlace = (one: Manifest) => !applied.includes(one) || this.#appliedUids.has(keyOf(refOf(one)));
    const acceptsData = checked.plan.unfinishedSetups === undefined;
    this.#findFault = faultFinder(context, () => this.#manifests.filter(isInPlace).map(refOf), acceptsData);
    this.#oldWriters = new OldWriters(
      context,
      checked,
      (one) => this.#appliedUids.has(keyOf(refOf(one))),
      options.beforePodsGo,
    );
  }

  /** Pulls the images and writes the record. It changes no workload. */
  async prepare(): Promise<void> {
    const { plan, observed, isNoOp } = this.#checkedPlan;
    const id = observed.record?.id;
    if (id !== undefined) await dismissConfirmed(this.#context.api, { ...id, app: id.name }, plan.hazards);
    const pulls = plan.steps.filter((step) => step.type === "pull");
    const credentialSteps = plan.steps.filter((step) => step.type === "apply" && isNeededToPull(step.manifest, pulls));
    if (credentialSteps.length > 0) await this.#saveRecord();
    for (const step of credentialSteps) await this.#runOnce(step);
    if (!(await this.#runAll(pulls)))
      this.#failedPull = { record: credentialSteps.length > 0 ? await this.#saveRecord() : observed.record };
    else if (!isNoOp) await this.#saveRecord();
  }

  /** Executes the other steps, unless a pull has failed. Returns the deployment record. */
  async run(): Promise<DeploymentRecord | undefined> {
    if (this.#failedPull !== undefined) return this.#failedPull.record;
    const stopListening = this.#context.onInterrupt?.(() => [
      ...this.#oldWriters.interruptionNotes(),
      ...(this.#isUpgrading ? [interruptedUpgradeNote] : []),
    ]);
    return this.#runSteps().finally(stopListening);
  }

  async #runSteps(): Promise<DeploymentRecord | undefined> {
    const { observed, decisions } = this.#checkedPlan;
    const repeated = [...decisions.values()].flatMap(({ repeatedVersion }) => repeatedVersion ?? []);
    await deleteOutdatedVersions(this.#context, observed, repeated);
    await this.#acceptUnfinishedSetups();
    await deleteRunsOnOutdatedClaims(this.#context, this.#checkedPlan);
    for (const group of groupSteps(this.#checkedPlan.plan.steps)) {
      const isOk = await this.#runAll(group);
      // A "release" step detaches a PVC from its owners. Stop if it fails, because deleting the owners would delete the
      // PVC.
      if (!isOk && group[0]?.type === "release") break;
      // The other services' new versions may need the new version of the database.
      if (!isOk && group.some((step) => this.#upgradeOf(step) !== undefined)) break;
    }
    await this.#oldWriters.resumeUnreplaced();
    return this.#saveRecord();
  }

  /** A pod keeps its node's report for life, so it is replaced. */
  async #acceptUnfinishedSetups(): Promise<void> {
    for (const { claims, pods } of this.#checkedPlan.plan.unfinishedSetups ?? []) {
      for (const claim of claims) await patchWorkload(this.#context, claim, withoutSetupMark);
      for (const pod of pods) await deleteAndWait(this.#context, pod);
    }
  }

  /** Runs the steps concurrently and waits for all of them, even if one throws. Returns whether all succeeded. */
  async #runAll(steps: readonly Step[]): Promise<boolean> {
    const results = steps.map((step) => this.#runOnce(step));
    await Promise.allSettled(results);
    return (await Promise.all(results)).every(Boolean);
  }

  #runOnce(step: Step): Promise<boolean> {
    const result = this.#results.get(step) ?? this.#tryStep(step);
    this.#results.set(step, result);
    return result;
  }

  async #tryStep(step: Step): Promise<boolean> {
    const context = this.#context;
    const { observed } = this.#checkedPlan;
    try {
      context.signal?.throwIfAborted();
      if (step.type === "delete" && !(await this.#havePrerequisitesSucceeded(step))) return false;
      const upgrade = this.#upgradeOf(step);
      if (step.type === "delete") await this.#delete(step);
      else if (step.type === "apply" && upgrade !== undefined) await this.#upgrade(step, upgrade);
      else if (step.type === "apply") await this.#apply(step);
      else if (step.type === "close") await this.#restrictExposure(step);
      else if (step.type === "release")
        await releaseClaim(context, step.target, objectsWithUids(observed, step.ownerUids));
      else await pullImages(context, step.manifest, observed);
      this.#succeeded.add(step);
      return true;
    } catch (error) {
      context.signal?.throwIfAborted();
      if (step.type === "apply") this.#failedManifests.push(step.manifest);
      if (step.type === "delete") this.#undeletedObject ??= step.target;
      const { name, object } = targetOf(step);
      if (podTemplateOf(object) !== undefined && !this.#failedServices.has(name))
        this.#failedServices.set(name, { failedService: name });
      if (error instanceof DependencyError) {
        await this.#reportUnmet(targetOf(step), object, error);
        return false;
      }
      const code = failureCodeOf(
        error,
        step.type === "pull" ? "PullFailed" : this.#upgradeOf(step) ? "UpgradeFailed" : undefined,
      );
      for (const text of failureTexts(targetOf(step), error)) {
        const message =
          step.type === "pull" ? `${text.replace(/\.\s*$/, "")}. The running version was left alone` : text;
        await context.report({ type: "error", code, text: message });
      }
      return false;
    }
  }

  /** Reports one error for each cause. A scheduled command follows its service, so it needs no line of its own. */
  async #reportUnmet({ kind, name, namespace }: Target, object: AnyObject, { unmet }: DependencyError): Promise<void> {
    const { failedService, problem = "failed", isFailedJob, isCommand } = unmet;
    const text = `${name} was not applied because ${failedService} ${problem}`;
    if (!this.#reportedCauses.has(failedService)) {
      this.#reportedCauses.add(failedService);
      const code = isFailedJob ? "JobFailed" : "DependencyFailed";
      // A rollback deletes a failed release command, so `why` may not find it.
      const hint = isCommand ? "" : detailsHint(this.#context, whyCommand(failedService, namespace, object));
      await this.#context.report({ type: "error", code, text: `${text}${hint}` });
    } else if (kind.kind !== "CronJob") await this.#context.report({ type: "progress", text });
  }

  async #havePrerequisitesSucceeded({ after = [] }: StepOf<"delete">): Promise<boolean> {
    const keys = after.map(keyOf);
    const results = [...this.#results].flatMap(([step, result]) => (keys.includes(keyOfStep(step)) ? [result] : []));
    return (await Promise.all(results)).every(Boolean);
  }

  async #delete(step: StepOf<"delete">): Promise<void> {
    await this.#options.beforePodsGo?.(step.target);
    await deleteAndWait(this.#context, step.target, this.#options.graceSeconds);
    this.#deletedKeys.add(keyOfStep(step));
    if (!isOmittedFromOutput(step.target.object))
      await this.#context.report({ type: "object", object: refOf(step.target), action: "deleted" });
  }

  /**
   * Runs a "close" step. A Service or an Ingress is normally updated in two steps: "close" removes the old ports or
   * routes, and a later "apply" adds the new ones once the workloads behind them have been updated. If those workloads
   * are already up to date, there is nothing to wait for, so this method runs the "apply" step now instead.
   */
  async #restrictExposure(step: StepOf<"close">): Promise<void> {
    const applies = this.#checkedPlan.plan.steps.filter((one) => one.type === "apply");
    const finalApply = applies.find((one) => keyOfStep(one) === keyOfStep(step));
    const areWorkloadsUpToDate = finalApply?.exposedWorkloads?.every((workload) =>
      isUpToDate(this.#checkedPlan, workload),
    );
    if (finalApply !== undefined && areWorkloadsUpToDate && (await this.#runOnce(finalApply))) return;
    await this.#write(step.manifest, { isNew: false });
  }

  #upgradeOf(step: Step): Upgrade | undefined {
    const { kind, name } = targetOf(step);
    const isWorkload = step.type === "apply" && kind.kind === "Deployment";
    return isWorkload ? this.#checkedPlan.plan.upgrades?.find(({ workload }) => workload === name) : undefined;
  }

  async #upgrade(step: StepOf<"apply">, upgrade: Upgrade): Promise<void> {
    const { manifest } = step;
    this.#checkPrerequisites(manifest);
    await this.#options.beforePodsGo?.(manifest);
    this.#isUpgrading = true;
    const uid = await upgradeDatabase(
      this.#context,
      this.#checkedPlan,
      manifest,
      upgrade,
      this.#judge,
      this.#options,
    ).finally(() => {
      this.#isUpgrading = false;
    });
    this.#appliedUids.set(keyOfStep(step), uid);
    await this.#context.report({ type: "object", object: refOf(manifest), action: "configured" });
  }

  async #apply(step: StepOf<"apply">): Promise<void> {
    const context = this.#context;
    const { manifest } = step;
    const { observed, decisions } = this.#checkedPlan;
    const { action, replacesPods, mustRestart, deletesExitedPods, isRerun } = decisions.get(step) ?? {
      action: "change",
    };
    const live = liveObject(observed, manifest);
    const hasPods = podTemplateOf(manifest.object) !== undefined;
    if (hasPods && action !== "unchanged") this.#checkPrerequisites(manifest);
    if (hasPods) await this.#awaitDependencies(manifest);
    for (const workload of step.exposedWorkloads ?? []) {
      if (this.#failedManifests.includes(workload))
        throw new Error(
          manifest.kind.kind === "Secret"
            ? `it was not applied, because ${workload.name} was not updated. The previous password stays in force`
            : `it was not applied, because it would publish the previous version of ${workload.name}`,
        );
      await waitForRollout(context, workload, this.#findFault, this.#options.readyTimeoutMs);
    }
    if (live !== undefined) await flushBeforeOtherData(context, { ...manifest, object: live }, manifest.object);
    if (replacesPods || action === "replace") await this.#options.beforePodsGo?.(manifest);
    if (hasPods && action !== "unchanged") await this.#oldWriters.stopToFill(manifest, this.#options.releaseNumber?.());
    if (isReleaseCommand(manifest.object) && action !== "unchanged") await this.#options.beforeCommand?.(manifest);
    if (hasPods && action !== "unchanged") await this.#oldWriters.stopFor(manifest);
    if (action === "replace" && live !== undefined && !this.#deletedKeys.has(keyOfStep(step))) {
      const old = { ...manifest, object: live };
      if (this.#checkedPlan.isComposeProject && manifest.kind.kind === "Job" && isStepRunning(observed, old))
        await context.report({ type: "progress", text: `stopping the unfinished run of ${old.name} to replace it` });
      await deleteAndWait(context, old, this.#options.graceSeconds);
    }
    if (hasPods && action !== "unchanged") await waitForOldVolumeWriters(context, manifest, live);
    if (decisions.get(step)?.replacesPods && stopsFirst(manifest))
      await holdRequests(context, this.#checkedPlan, manifest);
    const applied =
      action === "unchanged" && live !== undefined && this.#options.write === undefined
        ? ({ object: live, before: live, operation: "unchanged" } as const)
        : await this.#write(manifest, { isNew: action === "create" || action === "replace" });
    this.#appliedUids.set(keyOfStep(step), applied.object.metadata?.uid);
    const wasResumedOrRestarted = await this.#resumeOrRestart(manifest, applied, mustRestart === true);
    if (deletesExitedPods) for (const pod of podsToRerun(observed, live ?? {})) await deleteAndWait(context, pod);
    await context.report({
      type: "object",
      object: refOf(manifest),
      action: wasResumedOrRestarted || deletesExitedPods || isRerun ? "configured" : operationOf(applied),
      ...(isRerun && { isRerun }),
    });
    const hasTimeLimit = podTemplateOf(applied.object)?.spec.activeDeadlineSeconds !== undefined;
    if (isReleaseCommand(manifest.object) && hasTimeLimit && !isFinished(applied.object))
      await followReleaseCommand(context, { ...manifest, object: applied.object });
    if (manifest.kind.kind === "CustomResourceDefinition") await waitUntilEstablished(context, manifest);
  }

  /** The object's own step leaves the ports open, so it must not run afterwards. */
  async #closePorts(closer: Manifest): Promise<void> {
    const key = keyOf(refOf(closer));
    const ownStep = this.#checkedPlan.plan.steps.find((step) => step.type === "apply" && keyOfStep(step) === key);
    if (ownStep !== undefined && !(await this.#runOnce(ownStep)))
      throw new Error(`it was not applied, because the ${closer.kind.kind} ${closer.name} could not be applied`);
    await this.#write(closer, { isNew: false });
  }

  async #write(manifest: Manifest, { isNew }: { readonly isNew: boolean }): Promise<ApplyObjectResult> {
    const { api, manager } = this.#context;
    const { plan, observed } = this.#checkedPlan;
    for (const closer of manifest.portClosers ?? []) await this.#closePorts(closer);
    const live = isNew ? undefined : liveObject(observed, manifest);
    const annotations = { ...manifest.addedAnnotations, ...appliedByAnnotationToAdd(plan.record?.id, manifest, live) };
    // Ignore the server's warnings, because the preview has already reported them.
    const options = { manager, annotations, resetsEnvSources: true, prunesStringData: true, warn: () => undefined };
    // Use create instead of apply, so that the request fails if another project has just taken this name. The deploy
    // lock cannot prevent that race, because each project has its own lock.
    if (isNew && this.#checkedPlan.isComposeProject) {
      const complete = (body: AnyObject) => withTimeLimit(body, this.#options.readyTimeoutMs);
      const created =
        (this.#options.write === undefined ||
          manifest.addedAnnotations !== undefined ||
          isReleaseCommand(manifest.object)) &&
        (await createObject(api, manifest, options, complete).catch((error: unknown) =>
          isAlreadyExists(error) ? undefined : Promise.reject(error),
        ));
      // The caller's own write finds the object, and would report it as unchanged.
      if (created) return { object: (await this.#options.write?.(manifest))?.object ?? created, operation: "created" };
      const existingObject = await findObject(api, resourcePath(manifest.kind, manifest.namespace, manifest.name));
      const projectOf = ({ metadata }: AnyObject) => metadata?.labels?.[composeProjectLabel];
      if (existingObject !== undefined && projectOf(existingObject) !== projectOf(manifest.object))
        throw new Error("another deployment has just created it. Deploy the project in a separate namespace");
    }
    // The caller's own write knows only the object.
    if (live !== undefined && this.#options.write !== undefined && manifest.addedAnnotations !== undefined)
      await api.json({
        method: "PATCH",
        path: resourcePath(manifest.kind, manifest.namespace, manifest.name),
        contentType: "application/merge-patch+json",
        body: { metadata: { annotations: manifest.addedAnnotations } },
      });
    return this.#options.write?.(manifest) ?? applyObject(this.#context, manifest, options);
  }

  /**
   * Throws if it is unsafe to create the workload's pods. There are two cases:
   * - An object that the pods rely on, such as a Secret or a NetworkPolicy, could not be applied.
   * - An old object could not be deleted.
   */
  #checkPrerequisites({ object }: Manifest): void {
    const isNeeded = (other: AnyObject) =>
      referencesObject(object, other) || (other.kind !== "Service" && selects(other, object));
    const failedPrerequisite = this.#failedManifests.find((one) => isNeeded(one.object));
    const cause = failedPrerequisite ?? this.#undeletedObject;
    if (cause !== undefined)
      throw new Error(
        `it was not applied, because the ${cause.kind.kind} ${cause.name} could not be ${failedPrerequisite ? "applied" : "deleted"}`,
      );
  }

  async #awaitDependencies(manifest: Manifest): Promise<void> {
    const { name } = manifest;
    const dependencyResult = await waitForDependencies(
      this.#context,
      manifest,
      this.#manifests,
      this.#failedServices,
      this.#options.readyTimeoutMs,
      this.#findFault,
    );
    if (dependencyResult === "met") return;
    // Mark the dependency as failed too, so that its other dependents do not wait for it again.
    for (const service of [name, dependencyResult.failedService]) this.#failedServices.set(service, dependencyResult);
    throw new DependencyError(dependencyResult);
  }

  /**
   * Resumes a stopped service, or restarts the pods of an unchanged service if `mustRestart` is set. Returns whether it
   * did either.
   */
  async #resumeOrRestart(
    manifest: Manifest,
    { before, object }: ApplyObjectResult,
    mustRestart: boolean,
  ): Promise<boolean> {
    const { clock } = this.#context;
    const isPodTemplateUnchanged = equalJson(fieldOf(before, "spec", "template"), fieldOf(object, "spec", "template"));
    const patches = [
      mustRestart && isPodTemplateUnchanged ? { spec: { template: restartTemplatePatch(clock) } } : undefined,
      this.#checkedPlan.isComposeProject ? resumeChangeFor(object)?.patch : undefined,
    ].filter((body) => body !== undefined);
    for (const body of patches) await patchWorkload(this.#context, manifest, body);
    return patches.length > 0;
  }

  async #saveRecord(): Promise<DeploymentRecord | undefined> {
    const { api } = this.#context;
    const { plan, observed } = this.#checkedPlan;
    const pending = new Set(plan.steps.filter((step) => !this.#succeeded.has(step)).map(keyOfStep));
    const record = recordForProgress(observed.record, plan.record, {
      applied: this.#appliedUids,
      deleted: this.#deletedKeys,
      pending,
    });
    if (record === undefined) {
      if (observed.record !== undefined) await deleteRecord(api, observed.record.id);
    } else if (this.#mayWriteRecord && !(await writeRecord(api, record))) {
      this.#mayWriteRecord = false;
      const text = `later deploys can check less, because the record of ${record.id.name} is not saved. That needs the right to write ConfigMaps in the namespace ${record.id.namespace}`;
      await this.#context.report({ type: "note", code: "RecordNotSaved", text });
    }
    return record;
  }
}

/**
 * Returns the operation to report. This is "unchanged" if the server normalized the patch into a no-op, as happens with
 * `stringData` or `cpu: 0.5`.
 */
function operationOf({ operation, before, object }: ApplyObjectResult): ApplyObjectResult["operation"] {
  const isSame = before !== undefined && before.metadata?.resourceVersion === object.metadata?.resourceVersion;
  return isSame ? "unchanged" : operation;
}

/** Whether the object holds registry credentials, which must be applied before the new images are pulled. */
function isNeededToPull({ kind, object }: Manifest, pulls: readonly StepOf<"pull">[]): boolean {
  if (kind.kind === "ServiceAccount") return pulls.some(({ manifest }) => referencesObject(manifest.object, object));
  return pulls.length > 0 && kind.kind === "Secret" && String(object.type).startsWith("kubernetes.io/docker");
}

/**
 * Groups the steps that run concurrently. Consecutive deletions form one group, in which each deletion waits only for
 * the objects in its `after` field. Every other step is a group by itself.
 */
function groupSteps(steps: readonly Step[]): Step[][] {
  const groups: Step[][] = [];
  for (const step of steps) {
    const last = groups.at(-1);
    if (step.type === "delete" && last?.[0]?.type === "delete") last.push(step);
    else groups.push([step]);
  }
  return groups;
}
