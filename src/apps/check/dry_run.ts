/**
 * Checks the steps of a deploy plan with server-side dry runs and access reviews, and determines what each step would
 * change.
 */

import { resourcePath } from "../../client/rest/api_connection.ts";
import { type AnyObject, anyObject, findObject } from "../../client/rest/object.ts";
import { podKind } from "../../kinds/core/pod.ts";
import {
  ignoreAlreadyExists,
  ignoreNotFound,
  isForbidden,
  isNotFound,
  StatusError,
} from "../../kinds/meta/status_error.ts";
import { equalJson } from "../../lib/json/fields.ts";
import { fieldOf } from "../../lib/record.ts";
import { composeEnvironmentLabel } from "../../wherry_api/deploy/compose_label.ts";
import { noteOf, textsOf, uniqueNotes } from "../../wherry_api/deploy/note.ts";
import { type DeployContext, DeployError } from "../model/api/context.ts";
import { describeRbacDenial, failureTexts, unwrapApplyFailure } from "../model/api/failure_text.ts";
import { applyObject, createObject, deleteObject } from "../model/api/objects.ts";
import { type Bundle, implicitNamespace, prerequisiteKinds } from "../model/bundle.ts";
import { type FieldChange, fieldChanges } from "../model/objects/field_diff.ts";
import { type Hazard, hazardText } from "../model/objects/hazard.ts";
import type { LiveObject } from "../model/objects/manifest.ts";
import { keyOf, type Manifest, refOf, type Target } from "../model/objects/manifest.ts";
import { resumeChangeFor } from "../model/objects/stopped.ts";
import { podTemplateOf } from "../model/objects/usage.ts";
import { hasJobFailed } from "../model/objects/workload_status.ts";
import { isComposeWorkloadKind } from "../model/objects/workloads.ts";
import { lastApplied } from "../model/patch/last_applied.ts";
import { appliedByAnnotationToAdd } from "../model/record/membership.ts";
import { hasExited, podsToRerun, rerunOf } from "../plan/facts/exited.ts";
import type { ClusterSnapshot, Plan, Step } from "../plan/facts/plan.ts";
import { objectsWithUids } from "../plan/facts/plan.ts";
import type { Change, Preview, PreviewOptions, ProblemKind } from "../plan/facts/preview_types.ts";
import { protectionChanges } from "../plan/hazards/protection_changes.ts";
import { serviceOutcomes } from "../plan/service_outcomes.ts";
import { digestOf } from "./digest.ts";
import { omitUnchangedVariables } from "./environment_diff.ts";
import { checkOutsideData } from "./outside_data/deploy_hazards.ts";
import { type Fill, stepsToReplace } from "./outside_data/fills.ts";
import { repeatedVersionOf } from "./outside_data/repeated_version.ts";
import { describeMissingPermissions, type Permission, permissionsToMonitorStartup } from "./permissions.ts";
import { comparedWithStoredJobs } from "./stored_jobs.ts";

/** How the executor performs an `apply` step. */
export interface Decision {
  /** "unchanged" needs no write. */
  readonly action: "create" | "change" | "replace" | "unchanged";
  readonly mustRestart?: boolean;
  /** True if the running pods give way to new ones. */
  readonly replacesPods?: boolean;
  /** The earlier ReplicaSet that has the new pod template. Absent in a rollback. */
  readonly repeatedVersion?: LiveObject | undefined;
  /** True if the pods that have exited or lack their image are deleted, so that their controller replaces them. */
  readonly deletesExitedPods?: boolean;
  /** True if the only change is that the exited service runs again. */
  readonly isRerun?: boolean;
}

export interface CheckedPlan {
  readonly observed: ClusterSnapshot;
  readonly plan: Plan;
  readonly preview: Preview;
  readonly decisions: ReadonlyMap<Step, Decision>;
  /** The hazards (risky changes) that the user has not confirmed. */
  readonly unconfirmed: readonly Hazard[];
  /** The new volumes that start with a service's files. */
  readonly fills?: readonly Fill[] | undefined;
  readonly isComposeProject: boolean;
  /** True if no step writes anything. */
  readonly isNoOp: boolean;
  /** True if at most exited services run again. Such a deploy is not a new release. */
  readonly changesNothing: boolean;
}

/** A plan to check, with the cluster state that it was computed from. */
export interface PlanToCheck {
  readonly observed: ClusterSnapshot;
  readonly plan: Plan;
  readonly namespace: string;
  readonly project: string | undefined;
  /** The objects to apply. Undefined if the plan only removes an application. */
  readonly bundle?: Bundle;
}

export const targetOf = (step: Step): Manifest | LiveObject => ("manifest" in step ? step.manifest : step.target);
export const keyOfStep = (step: Step): string => keyOf(refOf(targetOf(step)));

export function liveObject({ objects }: ClusterSnapshot, target: Target): AnyObject | undefined {
  const key = keyOf(refOf(target));
  return objects.find((one) => one.name === target.name && keyOf(refOf(one)) === key)?.object;
}

/**
 * Whether changes to the object are left out of previews and progress messages. This is true for the generated Secrets
 * that hold a Compose service's environment variables.
 */
export const isOmittedFromOutput = (object: AnyObject | undefined): boolean =>
  object?.metadata?.labels?.[composeEnvironmentLabel] !== undefined;

/**
 * Checks the plan and returns its preview. Failed checks are listed in the preview, so this function throws only if the
 * cluster fails to respond or `context.protectionError` applies. It does not call `context.report`.
 */
export async function checkPlan(
  context: DeployContext,
  planToCheck: PlanToCheck,
  options: PreviewOptions,
): Promise<CheckedPlan> {
  const checked = await new DryRun(context, planToCheck, options).run();
  // A plan with problems is refused anyway, and they say more.
  if (context.protectionError === undefined || checked.preview.problems.length > 0) return checked;
  const isRollback = planToCheck.bundle?.copyOf === "release";
  const changes = await protectionChanges(context.api, checked.observed, checked.plan, isRollback);
  if (changes.length > 0) throw context.protectionError(changes.join(", and "));
  return checked;
}

/** The result of checking one step. */
interface StepResult {
  readonly change?: Change;
  readonly decision?: Decision;
  readonly after?: AnyObject;
  readonly problems?: readonly Problem[];
}

type Problem = readonly [text: string, kind: ProblemKind];
const problemsOf = (kind: ProblemKind, texts: readonly string[]) => texts.map((text): Problem => [text, kind]);

const concurrency = 8;

class DryRun {
  readonly #context: DeployContext;
  readonly #planToCheck: PlanToCheck;
  readonly #options: PreviewOptions;
  readonly #warnings = new Set<string>();
  /** The RBAC permissions that the plan needs but that dry runs do not verify. */
  readonly #requiredPermissions: Permission[] = [];
  /** Prerequisites, such as namespaces and CRDs, that do not exist yet because the plan would create them. */
  readonly #pendingPrerequisites: Manifest[] = [];

  constructor(context: DeployContext, planToCheck: PlanToCheck, options: PreviewOptions) {
    this.#context = { ...context, report: (event) => void ("text" in event && this.#warnings.add(event.text)) };
    this.#planToCheck = planToCheck;
    this.#options = options;
  }

  async run(): Promise<CheckedPlan> {
    const { observed, plan: planned, namespace, project, bundle } = this.#planToCheck;
    const namespaceManifest = bundle && implicitNamespace(bundle);
    const isNamespaceMissing = namespaceManifest !== undefined && (await this.#isNamespaceMissing(namespaceManifest));
    const steps: readonly Step[] = isNamespaceMissing
      ? [{ type: "apply", manifest: namespaceManifest }, ...planned.steps]
      : planned.steps;
    const resultsByStep = await this.#checkAll(steps);
    const results = steps.map((step) => resultsByStep.get(step) ?? {});
    // Only the dry runs show which containers are replaced.
    const outside = await checkOutsideData(this.#context, this.#planToCheck, (step) => resultsByStep.get(step));
    const added = outside.hazards.filter(({ id }) => !planned.hazards.some((one) => one.id === id));
    const plan = { ...planned, hazards: [...planned.hazards, ...added], notes: [...planned.notes, ...outside.notes] };
    const applied = plan.steps.flatMap((step) => (step.type === "apply" ? [step.manifest] : []));
    const permissions = [
      ...this.#requiredPermissions,
      ...(project === undefined ? [] : permissionsToMonitorStartup(applied)),
    ];
    const failedChecks = [
      ...results.flatMap((one) => one.problems ?? []),
      ...problemsOf("forbidden", await describeMissingPermissions(this.#context.api, permissions)),
    ];
    const open = plan.hazards.filter(({ id }) => !this.#options.allow?.includes(id));
    const mayAsk = open.length > 0 && plan.problems.length + failedChecks.length === 0;
    const unconfirmed = mayAsk && (await this.#context.confirm?.(open)) ? [] : open;
    const problems = new Map([
      ...problemsOf("invalid", plan.problems),
      ...problemsOf("hazard", unconfirmed.map(hazardText)),
      ...failedChecks,
    ]);
    const changes = await comparedWithStoredJobs(this.#context.api, observed, bundle, this.#changesOf(results));
    const decisions = new Map<Step, Decision>();
    for (const [step, { decision }] of resultsByStep) if (decision !== undefined) decisions.set(step, decision);
    for (const step of stepsToReplace(observed, steps, outside.fills)) decisions.set(step, { action: "replace" });
    const checkedSteps = steps.flatMap((step) => {
      const { change: checked, decision, after } = resultsByStep.get(step) ?? {};
      const isJobToApply = step.type === "apply" && checked?.object.kind === "Job";
      const change = isJobToApply ? changes.find(({ object }) => keyOf(object) === keyOfStep(step)) : checked;
      return change === undefined
        ? []
        : { target: targetOf(step), change, after, replacesPods: decision?.replacesPods };
    });
    const warnings = [...this.#warnings].sort().map((text) => noteOf`ServerWarning: ${text}`);
    const notes = uniqueNotes([...(bundle?.notes ?? []), ...plan.notes, ...warnings]);
    const preview: Preview = {
      namespace,
      project,
      changes,
      services: bundle && serviceOutcomes(observed, plan, bundle, checkedSteps, this.#options.restoresData),
      notes: textsOf(notes),
      codedNotes: notes,
      problems: [...problems.keys()],
      problemKinds: [...problems.values()],
      hazards: plan.hazards,
      kept: plan.kept,
      ...(outside.fills.length > 0 && { filledPaths: outside.fills.map(({ path }) => path) }),
      digest: digestOf(observed, plan, changes),
    };
    const writes = steps.filter((step) => decisions.get(step)?.action !== "unchanged");
    return {
      observed,
      plan,
      preview,
      decisions,
      unconfirmed,
      fills: outside.fills,
      isComposeProject: project !== undefined,
      isNoOp: writes.length === 0,
      changesNothing: writes.every((step) => decisions.get(step)?.isRerun),
    };
  }

  async #checkAll(steps: readonly Step[]): Promise<Map<Step, StepResult>> {
    const resultsByStep = new Map<Step, StepResult>();
    const isPrerequisiteStep = (step: Step) =>
      step.type === "apply" && prerequisiteKinds.includes(step.manifest.kind.kind);
    for (const step of steps.filter(isPrerequisiteStep)) resultsByStep.set(step, await this.#check(step));
    const queue = steps.filter((step) => !isPrerequisiteStep(step));
    const work = async () => {
      for (let step = queue.shift(); step !== undefined; step = queue.shift())
        resultsByStep.set(step, await this.#check(step));
    };
    await Promise.all(Array.from({ length: concurrency }, work)).finally(() => queue.splice(0));
    return resultsByStep;
  }

  /** Returns one change per object. If an object has several steps, the last step's change is used. */
  #changesOf(results: readonly StepResult[]): Change[] {
    const { observed, plan, bundle } = this.#planToCheck;
    const changes = new Map(results.flatMap(({ change }) => (change ? [[keyOf(change.object), change] as const] : [])));
    const hidden = observed.objects.filter(({ object }) => isOmittedFromOutput(object)).map((one) => keyOf(refOf(one)));
    // An "orphan" is an object that is no longer in the files, but stays in the cluster.
    for (const { object } of bundle === undefined ? [] : plan.kept)
      if (!changes.has(keyOf(object)) && !hidden.includes(keyOf(object)))
        changes.set(keyOf(object), { object, action: "orphan", fields: [] });
    return [...changes.values()];
  }

  /** Checks one step. If the API rejects the step, the error is returned as a problem instead of being thrown. */
  async #check(step: Step): Promise<StepResult> {
    try {
      if (step.type === "apply") return await this.#checkApply(step);
      if (step.type === "delete") return await this.#checkDelete(step.target);
      // Two more step types need a check:
      // - "close" removes old ports or routes from a Service or an Ingress, without adding the new ones yet.
      // - "release" removes owner references from a PVC.
      if (step.type === "close") {
        const live = liveObject(this.#planToCheck.observed, step.manifest);
        await applyObject(this.#context, step.manifest, { ...this.#dryRunOptions(step.manifest), live });
      }
      if (step.type === "release")
        for (const owner of [step.target, ...objectsWithUids(this.#planToCheck.observed, step.ownerUids)])
          if (owner === step.target || owner.kind.kind === "StatefulSet") this.#requirePermission("patch", owner);
      return {};
    } catch (failure) {
      const error = unwrapApplyFailure(failure);
      const isRejection = error instanceof StatusError && error.code < 502 && error.code !== 429;
      if (!isRejection && !(error instanceof DeployError)) throw error;
      return {
        problems: problemsOf(isForbidden(error) ? "forbidden" : "invalid", failureTexts(targetOf(step), error)),
      };
    }
  }

  #requirePermission(verb: string, { kind, namespace }: Omit<Target, "name">): void {
    this.#requiredPermissions.push([verb, kind, namespace]);
  }

  /**
   * Whether the namespace is missing. A 403 response is treated as "exists", because a user may have permissions in a
   * namespace without being allowed to read the Namespace object.
   */
  #isNamespaceMissing({ kind, name }: Target): Promise<boolean> {
    return findObject(this.#context.api, resourcePath(kind, undefined, name)).then(
      (found) => found === undefined,
      (error: unknown) => (isForbidden(error) ? false : Promise.reject(error)),
    );
  }

  async #checkDelete(target: LiveObject): Promise<StepResult> {
    const { namespace, object } = target;
    await deleteObject(this.#context.api, target, { isDryRun: true }).catch(ignoreNotFound);
    if (podTemplateOf(object) !== undefined) {
      this.#requirePermission("watch", target);
      if (this.#options.graceSeconds !== undefined) this.#requirePermission("delete", { kind: podKind, namespace });
    }
    return isOmittedFromOutput(object) ? {} : { change: { object: refOf(target), action: "delete", fields: [] } };
  }

  async #checkApply(step: Extract<Step, { type: "apply" }>): Promise<StepResult> {
    const { manifest } = step;
    const { observed, plan } = this.#planToCheck;
    const live = liveObject(observed, manifest);
    const earlierSteps = plan.steps
      .slice(0, Math.max(0, plan.steps.indexOf(step)))
      .filter(
        (one) => one.type !== "pull" && targetOf(one).name === manifest.name && keyOfStep(one) === keyOfStep(step),
      );
    const mustRecreate =
      isComposeWorkloadKind(manifest.kind) && (await this.#options.mustRecreate?.(manifest)) === true;
    const isDeletedByEarlierStep = earlierSteps.some(({ type }) => type === "delete");
    if (live !== undefined && (isDeletedByEarlierStep || this.#mustReplace(manifest, live, mustRecreate)))
      return this.#checkReplacement(manifest, live);
    for (const closer of manifest.portClosers ?? []) {
      const current = liveObject(observed, closer);
      const options = { ...this.#dryRunOptions(closer), annotations: closer.addedAnnotations, live: current };
      if (current !== undefined) await applyObject(this.#context, closer, options);
    }
    const isPrerequisite = prerequisiteKinds.includes(manifest.kind.kind);
    try {
      const options = { ...this.#dryRunOptions(manifest), annotations: manifest.addedAnnotations, live };
      const { before, object } = await applyObject(this.#context, manifest, options);
      if (before !== undefined) {
        const flags = { mustRestart: mustRecreate, mustWrite: earlierSteps.length > 0 };
        return await this.#withRerun(manifest, live, await this.#checkUpdate(manifest, before, object, flags));
      }
    } catch (error) {
      const cause = unwrapApplyFailure(error);
      // Jobs are immutable, so a changed Job is deleted and created again, as in Compose.
      if (live?.kind === "Job" && cause instanceof StatusError && cause.message.includes("field is immutable"))
        return this.#checkReplacement(manifest, live);
      if (!this.#isCausedByPendingPrerequisite(manifest, cause)) {
        // Treat a prerequisite that failed its check as pending. Otherwise every object that needs it would also report
        // a "not found" error.
        if (isPrerequisite) this.#pendingPrerequisites.push(manifest);
        throw error;
      }
    }
    if (isPrerequisite) this.#pendingPrerequisites.push(manifest);
    return resultOf(manifest, "create", fieldChanges(undefined, manifest.object));
  }

  #mustReplace({ kind, object }: Manifest, live: AnyObject, mustRecreate: boolean): boolean {
    // Replace a workload that is still terminating, as after an interrupted deploy or removal.
    if (live.metadata?.deletionTimestamp !== undefined) return podTemplateOf(live) !== undefined;
    if (this.#planToCheck.project === undefined) return false;
    // Replace a failed Job so that it runs again, because the cause of the failure may have been external.
    if (kind.kind === "Job") return mustRecreate || hasJobFailed(live);
    const isHeadless = (service: AnyObject) => fieldOf(service, "spec", "clusterIP") === "None";
    return kind.kind === "Service" && isHeadless(live) !== isHeadless(object);
  }

  async #checkUpdate(
    manifest: Manifest,
    before: AnyObject,
    after: AnyObject,
    flags: { readonly mustRestart: boolean; readonly mustWrite: boolean },
  ): Promise<StepResult> {
    const { observed, project, bundle, plan } = this.#planToCheck;
    if (before.metadata?.deletionTimestamp !== undefined)
      throw new DeployError("it is being deleted. Deploy again after it is gone");
    let fields: readonly FieldChange[] = fieldChanges(before, after);
    // A deploy also resumes Compose services that were stopped.
    const resumeChange = project === undefined ? undefined : resumeChangeFor(after);
    if (project !== undefined)
      fields = await omitUnchangedVariables(this.#context.api, manifest, bundle?.manifests ?? [], fields);
    if (resumeChange !== undefined) fields = [...fields, resumeChange.field];
    const mustRestart = flags.mustRestart && manifest.kind.kind !== "Job";
    if (mustRestart || resumeChange !== undefined) this.#requirePermission("patch", manifest);
    const template = manifest.kind.kind === "CronJob" ? ["spec", "jobTemplate"] : ["spec", "template"];
    const replacesPods = mustRestart || !equalJson(fieldOf(before, ...template), fieldOf(after, ...template));
    const repeatedVersion = bundle?.copyOf === undefined ? repeatedVersionOf(observed, before, after) : undefined;
    const needsAppliedByAnnotation = appliedByAnnotationToAdd(plan.record?.id, manifest, before) !== undefined;
    const mustWrite =
      flags.mustWrite ||
      needsAppliedByAnnotation ||
      fields.length > 0 ||
      !equalJson(lastApplied(before), lastApplied(after));
    return {
      ...resultOf(manifest, fields.length === 0 ? "unchanged" : "change", fields),
      decision: {
        action: mustWrite || mustRestart ? "change" : "unchanged",
        mustRestart,
        replacesPods,
        repeatedVersion,
      },
      after,
    };
  }

  /** Makes a service that has exited or lacks its image run again, unless it gets new pods anyway. */
  async #withRerun(manifest: Manifest, live: AnyObject | undefined, result: StepResult): Promise<StepResult> {
    const { observed, project } = this.#planToCheck;
    const { change, decision } = result;
    if (!this.#options.refreshesServices || project === undefined || !live || !change || !decision) return result;
    const isJob = manifest.kind.kind === "Job";
    const isDue = isJob ? hasExited(observed, live) : podsToRerun(observed, live).length > 0;
    if (decision.replacesPods || !isDue) return result;
    if (isJob) await this.#checkReplacement(manifest, live);
    else this.#requirePermission("delete", { kind: podKind, namespace: manifest.namespace });
    return {
      change: { ...change, rerun: rerunOf(observed, manifest) },
      decision: {
        action: isJob ? "replace" : "change",
        deletesExitedPods: !isJob,
        isRerun: decision.action === "unchanged",
      },
    };
  }

  async #checkReplacement(manifest: Manifest, live: AnyObject): Promise<StepResult> {
    await this.#checkDelete({ ...manifest, object: live });
    await createObject(this.#context.api, manifest, this.#dryRunOptions(manifest)).catch(ignoreAlreadyExists);
    return resultOf(manifest, "replace", fieldChanges(anyObject(lastApplied(live)), manifest.object));
  }

  #dryRunOptions({ kind, name }: Target) {
    return {
      dryRun: "server",
      resetsEnvSources: true,
      prunesStringData: true,
      warn: (text: string) => void this.#warnings.add(`${kind.kind} ${name}: ${text}`),
    } as const;
  }

  /**
   * Whether the dry run failed only because it needs a prerequisite that this plan has yet to create. Ignoring a
   * "namespace not found" error does not hide authorization or validation errors, because the server checks for those
   * first.
   */
  #isCausedByPendingPrerequisite({ kind }: Manifest, error: unknown): boolean {
    if (!(error instanceof StatusError) || describeRbacDenial(error) !== undefined) return false;
    return this.#pendingPrerequisites.some(({ kind: { kind: pendingKind }, name }) => {
      if (pendingKind === "CustomResourceDefinition") return isNotFound(error) && name === kind.custom?.crdName;
      if (pendingKind === "PriorityClass") return error.message.includes(`no PriorityClass with name ${name} `);
      return new RegExp(`\\b${pendingKind}\\S* "${RegExp.escape(name)}" not found`, "i").test(error.message);
    });
  }
}

function resultOf(target: Target, action: Decision["action"], fields: readonly FieldChange[]): StepResult {
  return { change: { object: refOf(target), action, fields }, decision: { action } };
}
