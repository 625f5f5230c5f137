/**
 * Checks the commit that a Git source last applied: whether its workloads are healthy, and whether the cluster has
 * drifted from it. Rolls back a failing commit.
 */

import { rfc3339 } from "../../../env/clock.ts";
import { appCommand, wherryCommand } from "../../../health/diagnosis/command_text.ts";
import { equalJson } from "../../../lib/json/fields.ts";
import { SecretMasker } from "../../../lib/secret_masker.ts";
import { lastLogLines } from "../../apply/workloads/last_log_lines.ts";
import { preview } from "../../check/preview.ts";
import { rollBackTrial } from "../../judge/rollback/automatic_rollback.ts";
import { readOutsideCause, refuseSecondRollback } from "../../judge/rollback/visitor_rollback.ts";
import { applyBundle } from "../../judge/trial/apply_bundle.ts";
import { advanceTrial, unattendedTimeoutMs } from "../../judge/trial/driver.ts";
import { firstStartAdvice } from "../../judge/trial/first_start.ts";
import { graceText, includesRef } from "../../judge/trial/rules.ts";
import { readStoredValues } from "../../load/generated_values.ts";
import type { DeployEvent } from "../../model/api/context.ts";
import { keyOf, pickObjectRefFields } from "../../model/objects/manifest.ts";
import type { LiveWorkload } from "../../model/readiness/workloads.ts";
import { changedSettingsOf } from "../../model/releases/change_summary.ts";
import { readReleases } from "../../model/releases/ledger.ts";
import { savedLogsHint } from "../../model/releases/release.ts";
import { requireNoProblems } from "../commit/commit_check.ts";
import { driftOf } from "../commit/drift.ts";
import { checkExpiringJobs, failuresOfDeletedWorkloads } from "../commit/expiring_jobs.ts";
import { type AttemptContext, createAttemptContext, failureOf } from "../commit/load_commit.ts";
import { matchesAppliedCommit } from "../definition/commit_match.ts";
import { appliedObjects, inventoryAfterRollback } from "../definition/inventory.ts";
import type { Failure, Trial } from "../definition/source.ts";
import { issueText } from "../definition/source_text.ts";
import type { StoredSource } from "../definition/stored_source.ts";
import { SourceError } from "../git/source_error.ts";
import { appendToSourceLog } from "./apply_log.ts";
import type { SyncState } from "./sync_state.ts";

/** Judges the applied commit, and rolls it back if it has failed its trial. */
export async function checkWorkloads(
  state: SyncState,
  source: StoredSource,
  poll: AttemptContext,
): Promise<readonly LiveWorkload[]> {
  const { definition } = source;
  const { applied, unfinished, deployment: id, trialUser: user } = state.status;
  const attempt = user === undefined ? poll : createAttemptContext(state.context, { user }, poll.signal);
  let trial = unfinished === undefined ? state.status.trial : undefined;
  const judgement = await advanceTrial(attempt, {
    id,
    trial,
    objects: appliedObjects(state.status),
    timeoutMs: unattendedTimeoutMs,
    appliedAtMs: applied === undefined ? 0 : Date.parse(applied.at),
    crashes: state.crashes,
    findMoreIssues: (workloads) => findJobIssues(state, attempt, workloads),
    runsAsReleased: async (workloads) => {
      if (trial?.failure !== undefined) await measureDrift(state, source, poll, workloads);
      return matchesAppliedCommit(state.status);
    },
  });
  const { own, others, closedPorts, workloads } = judgement;
  const [issue] = own;
  const advice =
    trial && issue?.isFailing ? await firstStartAdvice(attempt, state.status.deployment, trial, issue) : "";
  // A sync does not wait for a published port. The trial does.
  const silent = closedPorts.map(({ object }) => object);
  const awaited = own.filter(
    ({ object, code, isFailing }) => isFailing || code !== "WrongPort" || !includesRef(silent, object),
  );
  const issues = [...awaited, ...others]
    .slice(0, 100)
    .map((one) => ({ ...one, message: one.message + graceText(one) + (one === issue ? advice : "") }));
  state.update({ rollouts: issues.length === 0 ? undefined : issues });
  await addOutsideCause(state, attempt);
  if (trial === undefined) return workloads;
  state.update({ warnings: judgement.warnings.length === 0 ? undefined : judgement.warnings.slice(0, 10) });
  const report = (event: DeployEvent) => void ("text" in event && appendToSourceLog(state, `${event.text}\n`));
  if (issue?.isFailing === false) await state.earlyReport?.look({ ...attempt, report }, workloads);
  if (issue?.isFailing && trial.failure === undefined) {
    const message = issueText(issue, state.status, definition.namespace);
    const { variables } = await readValuesToMask(state, source, attempt);
    trial = { ...trial, failure: { message, logLines: await lastLogLines(attempt, issue.object, variables) } };
    // If the leader changes during the rollback, the next leader finds the failure and finishes the rollback.
    state.update({ trial });
    await state.store(source);
  }
  const { failure } = trial;
  if (failure !== undefined && failure.notRolledBack === undefined && definition.spec.autoRollback)
    await rollBack(state, source, attempt, trial, failure);
  else if (judgement.state === "passed") state.update({ trial: undefined });
  return workloads;
}

/** Whether a path still fails after its rollback is known only some time later. */
async function addOutsideCause(state: SyncState, attempt: AttemptContext): Promise<void> {
  const { applied, deployment: id } = state.status;
  if (id === undefined || applied?.error?.reason !== "RolledBack") return;
  const { text } = await readOutsideCause(attempt, id);
  if (text === undefined || applied.error.message.includes(text)) return;
  const error = { ...applied.error, message: `${applied.error.message}\n${text}` };
  if (equalJson(state.failure, applied.error)) state.failure = error;
  state.update({ applied: { ...applied, error } });
}

async function findJobIssues(state: SyncState, { api, clock }: AttemptContext, workloads: readonly LiveWorkload[]) {
  const failures = failuresOfDeletedWorkloads(state.status.rollouts, workloads);
  const unresolvedJobs = (state.status.awaitedJobs ?? []).filter(
    ({ object }) => !failures.some((one) => keyOf(one.object) === keyOf(object)),
  );
  const { awaited, rollouts } = await checkExpiringJobs(api, unresolvedJobs, workloads, clock.now());
  state.update({ awaitedJobs: awaited.length === 0 ? undefined : awaited });
  return [...failures, ...rollouts];
}

/**
 * Returns the secret values that must be masked in messages and logs. For a Compose project, first loads the generated
 * passwords from their Secret, because a new leader may not have them in memory.
 */
async function readValuesToMask(state: SyncState, source: StoredSource, { api }: AttemptContext) {
  const { deployment } = state.status;
  if (deployment?.type === "compose") state.addGeneratedValues(await readStoredValues(api, deployment));
  return state.valuesToMask(source);
}

async function rollBack(
  state: SyncState,
  source: StoredSource,
  attempt: AttemptContext,
  trial: Trial,
  failure: NonNullable<Trial["failure"]>,
) {
  const { name, definition } = source;
  const { applied, objects, deployment: id } = state.status;
  if (applied === undefined || id === undefined) return;
  const secrets = await readValuesToMask(state, source, attempt);
  const refusal = await refuseSecondRollback(attempt, id);
  const outcome =
    refusal ??
    (await rollBackTrial(attempt, {
      id,
      trial,
      owner: { type: "source", name },
      options: state.previewOptions(source),
      origin: { via: "git", user: definition.user.name, source: name },
      belongsToTrial: (release) => release.source === name,
    }));
  attempt.signal.throwIfAborted();
  if ("obstacle" in outcome) {
    const whyNotRolledBack = SecretMasker.forMessages(secrets.variables).mask(outcome.obstacle).slice(0, 1000);
    return state.update({
      trial: { ...trial, migration: outcome.migration, failure: { ...failure, notRolledBack: whyNotRolledBack } },
    });
  }
  const { result, release } = outcome;
  const { changes } = result.preview;
  // The rollback is done, so its outcome must be stored even if this read fails.
  const releases = await readReleases(attempt.api, id).catch(() => []);
  const releaseOf = (number: number | undefined) => releases.find((one) => one.number === number);
  const settings = changedSettingsOf(releaseOf(trial.release), releaseOf(release));
  const subject = settings.length === 0 ? "it" : `the change of ${settings.join(", ")}`;
  const advice =
    settings.length === 0
      ? "Push a fix, or try the commit again"
      : `The commit itself has not changed. Change ${settings.join(", ")} back, because later commits get the saved settings too. Or try them again`;
  const message = [
    result.isComplete
      ? `${subject} was rolled back to release ${release}, because ${failure.message}`
      : `${failure.message}, and the rollback to release ${release} failed too:`,
    ...result.errors.map(({ text }) => text),
    ...(trial.release === undefined ? [] : [savedLogsHint(id, trial.release)]),
    `Data was left as it is. ${advice} with: wherry source sync ${name}`,
  ].join("\n");
  const error = {
    ...failureOf(new SourceError("RolledBack", message), secrets, applied.commit),
    logLines: failure.logLines,
    ...(settings.length > 0 && { changedSettings: settings }),
  };
  // Report the rollback, unless that would overwrite the error of a newer, rejected commit.
  if (state.failure === undefined || state.failure === applied.error) state.failure = error;
  state.appliedCommit = undefined;
  state.update({
    // If this commit interrupted the previous commit's trial, resume that trial.
    trial: result.trial?.fallback === undefined ? undefined : result.trial,
    rollouts: undefined,
    drift: [],
    objects: inventoryAfterRollback(objects, changes, result.record?.objects ?? []),
    removed: changes.flatMap(({ object, action }) => (action === "orphan" ? pickObjectRefFields(object) : [])),
    // Keep the rolled-back commit in `applied`, so that later polls do not deploy it again.
    applied: { ...applied, at: rfc3339(state.context.clock.now()), error },
  });
  state.context.log.warn("rolled back a commit", { source: name, commit: applied.commit.id, release });
}

/**
 * If `error` is about the applied commit and that commit failed its trial, adds two details to the error: the failing
 * container's log lines, and the reason why the commit was not rolled back (`notRolledBack`).
 */
export function withTrialFailure(state: SyncState, error: Failure): Failure {
  const { trial, applied } = state.status;
  if (trial?.failure === undefined || error.commit?.id !== applied?.commit.id) return error;
  const { logLines, notRolledBack } = trial.failure;
  return { ...error, logLines, notRolledBack };
}

export function failureIfDegraded(state: SyncState, source: StoredSource): Failure | undefined {
  const { definition } = source;
  const failing = state.status.rollouts?.filter(({ isFailing }) => isFailing) ?? [];
  const [first] = failing;
  if (first === undefined) return undefined;
  const lines = failing.map((one) => issueText(one, state.status, definition.namespace));
  const { kind, name, namespace } = first.object;
  const { deployment: id } = state.status;
  const why =
    id?.type === "compose" ? appCommand("why", id) : wherryCommand(["why", `${kind.toLowerCase()}/${name}`], namespace);
  const whyHint = `For the cause, run: ${why}`;
  const error = new SourceError("Degraded", [...lines.slice(0, 10), whyHint].join("\n"));
  return failureOf(error, state.valuesToMask(source), state.status.applied?.commit);
}

/**
 * Records how the cluster differs from the applied commit.
 *
 * Also performs delayed pruning. If an object was removed from Git but old pods still use it, applying the commit does
 * not delete it. This function deletes the object once it is no longer in use.
 */
export async function measureDrift(
  state: SyncState,
  source: StoredSource,
  attempt: AttemptContext,
  workloads: readonly LiveWorkload[],
): Promise<void> {
  if (state.appliedCommit === undefined) return state.update({ drift: [], isDriftUnknown: true });
  const { bundle } = state.appliedCommit;
  const options = state.previewOptions(source);
  let previewResult = await preview(attempt, bundle, options);
  const removed = new Set(state.status.removed.map(keyOf));
  const canPrune = previewResult.changes.some(
    ({ object, action }) => action === "delete" && removed.has(keyOf(object)),
  );
  const isSettled = (state.failure ?? state.status.rollouts) === undefined && previewResult.problems.length === 0;
  if (canPrune && isSettled && options.prunes) {
    // Select no manifests, so that this call only prunes.
    await applyBundle(attempt, bundle, { ...options, only: () => false });
    previewResult = await preview(attempt, bundle, options);
  }
  state.update({ ...driftOf(source.name, bundle, previewResult.changes, workloads), isDriftUnknown: undefined });
  requireNoProblems(previewResult);
}
