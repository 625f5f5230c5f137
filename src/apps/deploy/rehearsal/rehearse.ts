/** Tries a deploy on a fork of the app. See DESIGN.md. */

import { ConnectionFailed } from "../../../client/rest/errors.ts";
import { describeError } from "../../../env/log.ts";
import { ingressKind } from "../../../kinds/networking/ingress.ts";
import { humanDuration } from "../../../lib/duration.ts";
import { equalJson } from "../../../lib/json/fields.ts";
import { fieldOf } from "../../../lib/record.ts";
import { pauseOf } from "../../../wherry_api/deploy/databases.ts";
import { noteOf } from "../../../wherry_api/deploy/note.ts";
import type { CreatedFork } from "../../../wherry_api/storage/fork_api.ts";
import { egressAdvice, egressCaveat } from "../../../wherry_api/storage/fork_egress.ts";
import type { ApplyBundleOptions, ApprovedPlan } from "../../apply/apply.ts";
import { endPauses } from "../../apply/databases/pause.ts";
import { snapshotOf } from "../../apply/releases/snapshot.ts";
import { lastLogLines } from "../../apply/workloads/last_log_lines.ts";
import { withLock } from "../../apply/workloads/lock.ts";
import type { CheckedPlan } from "../../check/dry_run.ts";
import { defaultTrialTimeoutMs } from "../../judge/rollback/follow_trial.ts";
import { applyBundle } from "../../judge/trial/apply_bundle.ts";
import { failureDetails } from "../../judge/trial/conclusion.ts";
import { judgeCopy } from "../../judge/trial/copy.ts";
import { changedObjects } from "../../judge/trial/open.ts";
import { failureText, includesRef } from "../../judge/trial/rules.ts";
import { ForkInterrupted } from "../../load/fork/client.ts";
import { type DeployContext, DeployError, HazardError } from "../../model/api/context.ts";
import { type Bundle, deployCommandOf, deploymentIdOf } from "../../model/bundle.ts";
import { serviceTypeOf } from "../../model/objects/fields.ts";
import { type Manifest, type ObjectRef, refOf } from "../../model/objects/manifest.ts";
import { isTopLevelWorkload } from "../../model/objects/workloads.ts";
import { noBaseline } from "../../model/readiness/baseline.ts";
import type { DeploymentId } from "../../model/record/record.ts";
import { type ReleaseContent, readContent } from "../../model/releases/content.ts";
import { readAppliedReleases } from "../../model/releases/ledger.ts";
import type { Release } from "../../model/releases/release.ts";
import { kindAndName } from "../../model/releases/scope.ts";
import { undoCommandOf } from "../../model/releases/undo_command.ts";
import { settingsLabel } from "../../model/settings/saved.ts";
import { hasData, keepsPaths } from "../../plan/facts/app_data.ts";
import { checkData, hasCheckCommand, withoutFailingChecks } from "./data_check.ts";
import { createStandIns, forkNameFor, withFork } from "./fork.ts";
import { baselineForFork, findFailing } from "./judge.ts";
import { bundleForFork, independentOf, type StandIn, standInsFor, whyNotRehearsable } from "./plan.ts";
import { isRestorable, requireConsistentBackup, untriedVolumes } from "./undo.ts";

/** The new version has failed in the fork, or no fork could be made. Nothing was deployed. */
export class RehearsalError extends Error {
  override readonly name = "RehearsalError";
  /** Undefined if the new version was not tried. */
  readonly failure: { readonly message: string; readonly logLines: readonly string[] } | undefined;
  readonly clause: string;

  constructor(message: string, failure?: RehearsalError["failure"], clause = message) {
    super(message);
    this.failure = failure;
    this.clause = clause;
  }
}

export interface Rehearsed extends Pick<Release, "backup" | "backupOf"> {
  /** The command that undoes the deploy with its data, if there is one. */
  readonly undoCommand: string | undefined;
  /** Throws if another deploy has replaced the version on which this one was tried. */
  requireCurrent(): Promise<void>;
}

export interface RehearsalPolicy {
  readonly allowEgress: readonly string[];
  /** The owner has permanently accepted that a deploy cannot be undone with its data. */
  readonly allowsNoUndo: boolean;
  /** Nobody has asked for this rehearsal, so only a fault of the new version stops the deploy. */
  readonly isOptional: boolean;
}

interface Subject extends RehearsalPolicy {
  readonly id: DeploymentId;
  readonly bundle: Bundle;
  readonly options: ApplyBundleOptions;
  readonly checked: CheckedPlan;
  /** Gets how long each major upgrade has stopped the fork. */
  readonly stopsMs: number[];
}

const reportProgress = (context: DeployContext, text: string) =>
  context.report({ type: "progress", text, isRehearsal: true });

const withDomains = (standIns: readonly StandIn[], text: string) =>
  standIns.reduce((all, { host, domain }) => all.replaceAll(host, domain), text);

/** Returns undefined if nothing was rehearsed. Throws RehearsalError unless the new version serves. */
export async function rehearse(
  context: DeployContext,
  id: DeploymentId,
  checked: ApprovedPlan,
  policy: RehearsalPolicy,
): Promise<Rehearsed | undefined> {
  const { bundle, options, observed } = checked;
  const say = (text: string) => reportProgress(context, text);
  const isStateful = hasData(observed, bundle);
  const isDeployed = observed.objects.some(
    (one) => isTopLevelWorkload(one) && observed.record?.services.some(({ workload }) => workload === one.name),
  );
  if (observed.record === undefined || !(isDeployed || (isStateful && observed.record.services.length > 0)))
    return void (await say(`${id.name} is new, so there is nothing to rehearse on. Its next deploy is rehearsed`));
  // An interrupted upgrade has stopped the app, and its undo would delete a volume during the fork's backup.
  if (observed.objects.some(({ object }) => pauseOf(object)))
    await withLock(context, id, (locked) => endPauses(locked, id, defaultTrialTimeoutMs), { takesOver: false });
  const [current] = await readAppliedReleases(context, id);
  const subject: Subject = { ...policy, id, bundle, options, checked, stopsMs: [] };
  if (await isSameVersion(context, subject, current)) return undefined;
  const unchanged = policy.allowEgress.length === 0 ? "nothing was changed" : "nothing was deployed";
  const attempt = () => tryOnFork(context, subject, isStateful);
  const isUpgrade = Boolean(checked.plan.upgrades?.length);
  const fork = await ((isUpgrade ? context.runUninterrupted?.(attempt) : undefined) ?? attempt()).catch(
    async (error: unknown) => {
      context.signal?.throwIfAborted();
      if (error instanceof RehearsalError || (error instanceof HazardError && !policy.isOptional)) throw error;
      const cause = `${id.name} cannot be rehearsed: ${describeError(error)}`;
      // A lost connection does not show that the app cannot be rehearsed.
      if (policy.isOptional && !(error instanceof ForkInterrupted || error instanceof ConnectionFailed))
        return void (await context.report(
          noteOf`DeployedUntried: the new image is deployed untried, because ${cause}`,
        ));
      const hint = context.unattended
        ? ""
        : `\nTo deploy without a rehearsal this once, use ${deployCommandOf(bundle)} --skip-rehearsal`;
      throw new RehearsalError(`${unchanged}, because ${cause}${hint}`, undefined, cause);
    },
  );
  if (fork === undefined) return undefined;
  const { backup } = fork;
  const canUndo =
    backup !== undefined &&
    !isUpgrade &&
    keepsPaths(observed, bundle) &&
    untriedVolumes(fork, bundle).length === 0 &&
    (await isRestorable(context, id, current, fork));
  const undoCommand = canUndo ? undoCommandOf(id, backup) : undefined;
  const undo = canUndo ? `. To undo that with its data, run: ${undoCommand}` : "";
  if (isUpgrade) await announceStop(context, subject);
  await say(`The rehearsal has passed. Deploying ${id.name}${undo}`);
  return {
    undoCommand,
    ...(backup !== undefined && { backup, backupOf: current?.number }),
    async requireCurrent() {
      const [newest, previous] = await readAppliedReleases(context, id);
      // The server rolls an interrupted deploy back, often while its owner repeats it.
      const isCleanup = newest?.isAutomatic && previous?.number === current?.number && current?.outcome !== "deployed";
      if (newest?.number !== current?.number && !isCleanup)
        throw new DeployError(
          { outcome: unchanged, because: `${id.name} was deployed during the rehearsal. Try again` },
          "Conflict",
        );
    },
  };
}

/** Throws DeployError if the owner would rather stop the app at another time. */
async function announceStop(context: DeployContext, { id, stopsMs }: Subject): Promise<void> {
  const stopMs = stopsMs.reduce((sum, one) => sum + one, 0);
  const message = `going by the rehearsal, the upgrade will stop ${id.name} for about ${humanDuration(stopMs)}`;
  const remedy = "Visitors get a 503 meanwhile, so choose a quiet time";
  if (!context.isInteractive) await context.report({ type: "note", code: "UpgradeStopsApp", text: message });
  else if (!(await context.confirm?.([{ id: "in-use:upgrade", kind: "in-use", message, remedy }])))
    throw new DeployError(`${id.name} was not upgraded. Its rehearsal has passed, so deploy it again when it may stop`);
}

/** Whether the deploy at most starts the current release again, as after `compose stop` or `compose down`. */
async function isSameVersion(context: DeployContext, subject: Subject, current: Release | undefined): Promise<boolean> {
  const { id, bundle, options, checked } = subject;
  if (bundle.hasNewImages || checked.preview.changes.some(({ rerun }) => rerun === "hostFiles")) return false;
  const comparable = ({ objects }: ReleaseContent): unknown =>
    JSON.parse(JSON.stringify(objects.filter((one) => !fieldOf(one, "metadata", "labels", settingsLabel))));
  if (!checked.changesNothing) {
    const stored = current?.outcome === "deployed" && (await readContent(context.api, id, current.number));
    const next = snapshotOf(bundle, checked.observed, options.only).content;
    if (!stored || !equalJson(comparable(stored), comparable(next))) return false;
  }
  for (const one of bundle.manifests.filter(isTopLevelWorkload))
    if (options.only?.(one) !== false && (await options.mustRecreate?.(one))) return false;
  return true;
}

async function tryOnFork(context: DeployContext, subject: Subject, isStateful: boolean): Promise<CreatedFork> {
  const { id, bundle, options, checked, allowEgress } = subject;
  const obstacle = whyNotRehearsable(checked.observed, bundle);
  if (obstacle !== undefined) throw new Error(obstacle);
  const name = forkNameFor(id, context.clock.now());
  const standIns = standInsFor(checked.observed, bundle, name);
  const forkContext: DeployContext = {
    api: context.api,
    clock: context.clock,
    signal: context.signal,
    onInterrupt: context.onInterrupt,
    unattended: context.unattended,
    isTemporary: true,
    ...(context.manager !== undefined && { manager: context.manager }),
    report: (event) => {
      if (event.type !== "progress") return;
      const text = `  ${withDomains(standIns, event.text)}`;
      const isAppsOwn = event.isOutput ?? event.isEvidence;
      return context.report({ type: "progress", text, isRehearsal: true, ...(isAppsOwn && { isEvidence: true }) });
    },
  };
  await reportProgress(context, `Rehearsing on a copy of ${id.name}, in the fork ${name}`);
  const request = { id, name, isStateful, allowEgress, hosts: standIns.map(({ host }) => host) };
  return withFork(forkContext, request, async (fork) => {
    if (!subject.isOptional && !subject.allowsNoUndo)
      await requireConsistentBackup(context, fork, bundle, options.allow, Boolean(checked.plan.upgrades?.length));
    const failure = await deployAndJudge(forkContext, subject, name, standIns);
    if (failure === undefined) return fork;
    const message = withDomains(standIns, failure.message);
    const lines = [
      `the rehearsal of ${id.name} has failed: ${message}`,
      ...failureDetails({ outcome: "failed", ...failure }),
      allowEgress.length === 0
        ? "Production was not changed, and the copy could reach nothing outside itself."
        : `The new version was not deployed, but ${egressCaveat(allowEgress)}.`,
      `If ${id.name} needs another host to start, use ${egressAdvice}. To deploy it untried this once, use ${deployCommandOf(bundle)} --skip-rehearsal`,
    ];
    throw new RehearsalError(lines.join("\n"), { ...failure, message });
  });
}

/** Returns the failure, if there is one. */
async function deployAndJudge(context: DeployContext, subject: Subject, fork: string, standIns: readonly StandIn[]) {
  const { options, checked } = subject;
  const { changes, hazards } = checked.preview;
  const bundle = bundleForFork(subject.bundle, fork);
  const inFork = (ref: ObjectRef): ObjectRef => ({ ...ref, namespace: fork });
  const skipped = subject.bundle.manifests.filter((one) => options.only?.(one) === false).map(refOf);
  const only = (one: Manifest) => !skipped.map(kindAndName).includes(kindAndName(refOf(one)));
  // Production's hazards are confirmed. A further one for data would mean that the fork runs on other data.
  const confirm: DeployContext["confirm"] = async (open) =>
    open.every(({ id, kind }) => kind !== "data" && !id.startsWith("owner:original:"));
  const { prunes, refreshesServices, readyTimeoutMs: timeoutMs = defaultTrialTimeoutMs } = options;
  const changed = changedObjects(checked).map(inFork);
  const workloads = bundle.manifests.filter(isTopLevelWorkload);
  const changedNames = changed.map(({ name }) => name);
  const independent = changed.length > 0 ? independentOf(changedNames, workloads).map(refOf) : [];
  const baseline = await baselineForFork(context, subject.id, subject.bundle.manifests.map(refOf), standIns, checked);
  const variables = { ...bundle.generated, ...bundle.definition?.settings.variables };
  const routes = standIns.map(({ ingress }) =>
    refOf({ kind: ingressKind, namespace: fork, name: ingress.metadata?.name ?? "" }),
  );
  // The stand-ins are those of the new version, so the running one is asked only if its routes are the same.
  const asksBefore = subject.isOptional && !changed.some(({ kind }) => kind === "Ingress" || kind === "Service");
  if (asksBefore) await createStandIns(context, fork, standIns);
  const created = changes.flatMap(({ object, action }) => (action === "create" ? inFork(object) : []));
  const running = workloads.map(refOf).filter((one) => !includesRef(created, one));
  const before = subject.isOptional
    ? {
        objects: [...running, ...(asksBefore ? routes : [])],
        changed: running.filter((one) => includesRef(changed, one)),
        baseline,
      }
    : { objects: running, changed: [], baseline: noBaseline };
  const waitsForRunning =
    subject.isOptional ||
    independent.length > 0 ||
    workloads.some(hasCheckCommand) ||
    Boolean(checked.plan.upgrades?.length);
  const failedBefore = waitsForRunning ? await findFailing(context, before, timeoutMs) : [];
  const failing = failedBefore.flatMap(({ object, isFailing }) => (isFailing ? object : []));
  const isExcused = (object: ObjectRef) => includesRef(independent, object) && includesRef(failing, object);
  const broken = subject.isOptional && failedBefore.find(({ object }) => !isExcused(object));
  if (broken) throw new Error(`its running version fails in a copy too: ${withDomains(standIns, failureText(broken))}`);
  const judged = workloads.filter((one) => !isExcused(refOf(one)));
  const dataCheck = await withoutFailingChecks(context, { fork, timeoutMs, variables, workloads: judged });
  await context.report({ type: "progress", text: "deploying the new version into the copy" });
  const { errors, isComplete, preview } = await applyBundle({ ...context, confirm, onInterrupt: undefined }, bundle, {
    only,
    prunes,
    refreshesServices,
    readyTimeoutMs: options.readyTimeoutMs,
    allow: hazards.map(({ id }) => id),
    onUpgraded: (stopMs) => subject.stopsMs.push(stopMs),
  });
  if (isComplete && !asksBefore) await createStandIns(context, fork, standIns);
  const applied = preview.changes.flatMap(({ object, action }) => (/^(orphan|delete)$/.test(action) ? [] : object));
  const { own, others, lostNode } = await judgeCopy(context, {
    baseline,
    objects: [...applied, ...routes],
    // If only a tag or a ConfigMap has changed, any service may be affected.
    changed: changed.length > 0 ? changed : applied,
    published: bundle.manifests.flatMap(({ name, object }) =>
      /^(LoadBalancer|NodePort)$/.test(String(serviceTypeOf(object))) ? name : [],
    ),
    ...(isComplete ? { timeoutMs } : { timeoutMs: 0, servesForMs: 0 }),
  });
  // This is no verdict on the new version.
  if (lostNode !== undefined) throw new Error(failureText(lostNode));
  const issues = [...own, ...others.filter(({ object }) => !isComplete || !isExcused(object))];
  const issue = issues.find(({ isFinal }) => isFinal) ?? issues[0];
  if (isComplete && issue === undefined) {
    for (const other of others)
      await context.report({
        type: "progress",
        text: `not judged, because it failed before the update too: ${failureText(other, deploymentIdOf(bundle))}`,
      });
    return checkData(context, dataCheck);
  }
  const isUnchanged = isComplete && issue !== undefined && others.includes(issue);
  const note = isUnchanged ? ". The update does not change it, but may have broken it" : "";
  return {
    message:
      issue && (isComplete || issue.isFinal)
        ? failureText(issue, deploymentIdOf(bundle)) + note
        : (errors[0]?.text ?? "it was not applied"),
    logLines: issue ? await lastLogLines(context, issue.object, variables, 40) : [],
  };
}
