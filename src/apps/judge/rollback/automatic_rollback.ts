/** Rolls back a release that has failed its trial, unless it may have migrated data. */

import { appCommand } from "../../../health/diagnosis/command_text.ts";
import { isForbidden } from "../../../kinds/meta/status_error.ts";
import { noteOf } from "../../../wherry_api/deploy/note.ts";
import type { ApplyResult } from "../../apply/apply.ts";
import type { ReleaseOrigin } from "../../apply/releases/recorder.ts";
import { LockLostError } from "../../apply/workloads/lock.ts";
import { type PreviewOptions, preview } from "../../check/preview.ts";
import { type DeployContext, DeployError, HazardError } from "../../model/api/context.ts";
import { describeRbacDenial } from "../../model/api/failure_text.ts";
import { keyOf, type Manifest, refOf } from "../../model/objects/manifest.ts";
import type { DeploymentId, Owner } from "../../model/record/record.ts";
import { readAppliedReleases } from "../../model/releases/ledger.ts";
import type { Trial } from "../../model/releases/open_trial.ts";
import { listWorkloads } from "../../model/releases/pods.ts";
import type { Release } from "../../model/releases/release.ts";
import { readDefinition } from "../../model/settings/stored_definition.ts";
import { wayBackWithData } from "../schema/way_back.ts";
import { describeMigrationSign, findSchemaChange } from "../trial/evidence.ts";
import { findPendingOneShotStep } from "../trial/migration.ts";
import { discardFilledCopies } from "./filled_copies.ts";
import { applyRollback, prepareRollback, type Rollback } from "./rollback.ts";
import { listStopIds } from "./stops.ts";

export type RollbackOutcome =
  | { readonly result: ApplyResult; readonly release: number }
  /**
   * No rollback took place. `obstacle` is the reason, worded to follow "because". `migration` describes a sign of a
   * migration, which lasts for the rest of the trial.
   */
  | { readonly obstacle: string; readonly migration?: string | undefined };

export const noFallback = { obstacle: "no earlier release is known to work" } as const;

export interface FailedTrial {
  readonly id: DeploymentId;
  readonly owner: Owner;
  readonly trial: Trial;
  readonly origin: Pick<ReleaseOrigin, "via" | "user" | "source">;
  /** Whether a release belongs to the trial. Only such a release is rolled back. */
  belongsToTrial(release: Release): boolean;
  readonly options: PreviewOptions;
}

/**
 * Restores the trial's fallback, which is a previous release that is known to work. If that is not possible, returns
 * the reason. Throws only for errors that are worth retrying.
 */
export async function rollBackTrial(context: DeployContext, failed: FailedTrial): Promise<RollbackOutcome> {
  const outcome = await restoreFallback(context, failed);
  await discardFilledCopies(context, failed.id);
  return outcome;
}

async function restoreFallback(
  context: DeployContext,
  { id, owner, trial, origin, belongsToTrial, options }: FailedTrial,
): Promise<RollbackOutcome> {
  const releases = await readAppliedReleases(context, id);
  const fallback = releases.find(({ number }) => number === trial.fallback);
  if (fallback?.outcome !== "deployed") return noFallback;
  // A rollback is listed under the number of the release whose contents it has.
  const { restores: number = fallback.number } = fallback;
  const requireTrialIsCurrent = ([current]: readonly Release[]) => {
    if (current === undefined || !belongsToTrial(current)) throw new DeployError("another deploy has replaced it");
  };
  try {
    requireTrialIsCurrent(releases);
    const change = await findSchemaChange(context, id, trial, releases);
    const migration = await describeMigrationSign(context, id, trial, releases);
    if (change !== undefined) {
      const damage = `${change.text}, so the data no longer fits release ${number}`;
      const wayBack = wayBackWithData(id, fallback, releases);
      if (change.forbidsRollback || migration !== undefined) return { obstacle: `${damage}. ${wayBack}`, migration };
      await context.report(noteOf`SchemaChanged: ${damage}, which still runs. ${wayBack}`);
    }
    if (migration !== undefined)
      return { obstacle: `${migration}, so the data may no longer fit release ${number}`, migration };
    const step = findPendingOneShotStep(trial, fallback, (await listWorkloads(context.api, id.namespace)).objects);
    if (step !== undefined) return { obstacle: `the one-shot step ${step} may still run` };
    // Restore the fallback release's exact images only for the workloads on trial. Another workload may run a newer
    // image under the same tag, and pinning it to the old image would needlessly replace its pods.
    const shouldPinAndRestart = (manifest: Manifest) =>
      trial.workloads.some((one) => keyOf(one) === keyOf(refOf(manifest)));
    const rollback = await prepareRollback(context, { id, owner, number: fallback.number, shouldPinAndRestart });
    if ((await listStopIds(context.api, rollback.bundle)).length > 0) return { obstacle: "a service was stopped" };
    // A newer deploy may have run since the first check, so check again once this rollback holds the deploy lock.
    const onChecked = async () => {
      requireTrialIsCurrent(await readAppliedReleases(context, id));
      await context.report({ type: "progress", text: `rolling back to release ${number}` });
    };
    // If the fallback fails with a file that it never had, that says nothing about it, and no other release helps.
    const resumes = rollback.hasChangedServerFiles ? undefined : fallback.trial;
    const automatic = { ...origin, isAutomatic: true, resumes };
    const applyOptions = { ...options, onChecked, undoesFailedRelease: true, isAutomaticRollback: true };
    try {
      return { result: await applyRollback(context, rollback, automatic, applyOptions), release: number };
    } catch (error) {
      const lost = error instanceof HazardError ? error.hazards.filter(({ kind }) => kind === "restriction") : [];
      if (lost.length === 0) throw error;
      const advice = await howToUndo(context, rollback, options);
      return { obstacle: `in release ${number}, ${lost.map(({ message }) => message).join(", and ")}. ${advice}` };
    }
  } catch (error) {
    if (error instanceof LockLostError) return { obstacle: "another command has interrupted the rollback" };
    if (isForbidden(error)) return { obstacle: describeRbacDenial(error) ?? "the deploying user lacks a right" };
    if (!(error instanceof DeployError)) throw error;
    return { obstacle: error.clause };
  }
}

/** Tells the owner how to recover without a rollback, which would remove a protection. */
async function howToUndo(context: DeployContext, rollback: Rollback, options: PreviewOptions): Promise<string> {
  const { id, bundle } = rollback;
  const advice = "To keep the protection, undo the change that failed and deploy again";
  const current = (await readDefinition(context.api, id))?.settings.variables ?? {};
  const added = Object.keys(current).filter(
    (name) => !Object.hasOwn(bundle.definition?.settings.variables ?? {}, name),
  );
  if (added.length === 0 || bundle.owner?.type === "source") return advice;
  // Removing a variable that the files use needs the confirmation that a deploy of these objects would.
  const { hazards } = await preview(context, { ...bundle, copyOf: undefined }, { ...options, ...rollback.options });
  const allow = hazards.flatMap((one) => (one.kind === "blank" ? ["--allow", one.id] : []));
  const command = appCommand("env", id, ...added.map((name) => `${name}-`), ...allow);
  return `${advice}. To remove the new variables, run "${command}"`;
}
