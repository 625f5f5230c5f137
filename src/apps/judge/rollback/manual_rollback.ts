/** A rollback that a user requests, with `wherry rollback` or in the console. */

import type { RestClient } from "../../../client/rest/api_connection.ts";
import { noteOf } from "../../../wherry_api/deploy/note.ts";
import type { ApplyResult } from "../../apply/apply.ts";
import type { ReleaseOrigin } from "../../apply/releases/recorder.ts";
import { type Preview, type PreviewOptions, preview, withEdits } from "../../check/preview.ts";
import { throwIfImportInProgress } from "../../load/project/import_record.ts";
import type { DeployContext } from "../../model/api/context.ts";
import { refOf } from "../../model/objects/manifest.ts";
import { requireNoDataRollback } from "../../model/record/marks.ts";
import type { DeploymentRecord, RecordedObject } from "../../model/record/record.ts";
import { readRecord } from "../../model/record/store.ts";
import { kindAndName } from "../../model/releases/scope.ts";
import { readDefinitionInForce } from "../../model/settings/in_force.ts";
import { describeBreakingChange } from "../schema/look.ts";
import type { Conclusion } from "../trial/conclusion.ts";
import { defaultTrialTimeoutMs, runTrial } from "./follow_trial.ts";
import { variablesChangedByOthers } from "./restored_variables.ts";
import { applyRollback, prepareRollback, type Rollback, type RollbackRequest } from "./rollback.ts";

/** The Git source that deploys an app. */
export interface OwningSource {
  readonly name: string;
  /** The objects that the source has applied. */
  readonly objects: readonly RecordedObject[];
  pause(): Promise<void>;
}

/** Returns undefined if no source owns the app. Throws DeployError if the owner cannot be verified. */
export type FindOwningSource = (api: RestClient, record: DeploymentRecord) => Promise<OwningSource | undefined>;

type PlanChoices = Pick<PreviewOptions, "allow" | "prunes" | "howToPrune" | "isConsole" | "digest" | "replacesData">;

export interface ManualRollbackRequest
  extends PlanChoices,
    Pick<RollbackRequest, "number" | "runsJobs" | "usesTags" | "directories"> {
  readonly record: DeploymentRecord;
  readonly findSource: FindOwningSource;
}

export interface ManualRollback {
  readonly rollback: Rollback;
  readonly source: OwningSource | undefined;
  readonly options: PreviewOptions;
}

export interface RunOptions {
  readonly origin: Pick<ReleaseOrigin, "via" | "user">;
  /** How long to wait for the pods; 0 does not wait (default: five minutes). */
  readonly timeoutMs?: number | undefined;
  /** Called after the checks have passed and the source is paused, before anything is applied. */
  readonly onPreviewed?: ((preview: Preview) => Promise<void>) | undefined;
  /** Set by a rollback with data. Called once the release is applied completely. */
  readonly finishDataRollback?: (() => Promise<void>) | undefined;
}

/** Plans the rollback without changing anything. Throws DeployError if the release cannot be restored. */
export async function planManualRollback(
  context: DeployContext,
  { record, findSource, number, runsJobs, usesTags, directories, ...choices }: ManualRollbackRequest,
): Promise<ManualRollback> {
  const { id, owner } = record;
  const { allow } = choices;
  const source = await findSource(context.api, record);
  if (id.type === "compose") await throwIfImportInProgress(context.api, id);
  const rollback = await prepareRollback(context, { id, owner, number, runsJobs, usesTags, directories, allow });
  if (context.protectionError !== undefined) {
    const names = await variablesChangedByOthers(context.api, id, rollback.release.number);
    if (names.length > 0)
      throw context.protectionError(`this would undo another user's change of the variables ${names.join(", ")}`);
  }
  const { undoesFailedRelease } = rollback;
  return { rollback, source, options: { ...choices, undoesFailedRelease, previous: source?.objects } };
}

export async function previewManualRollback(
  context: DeployContext,
  { rollback, options }: ManualRollback,
): Promise<Preview> {
  const { bundle } = rollback;
  const planned = await preview(context, bundle, { ...options, ...rollback.options });
  return withEdits(context.api, bundle, planned, readDefinitionInForce);
}

/** The rollback was applied as `release`, and has failed its trial. */
export class NotServingError extends Error {
  readonly release: number | undefined;
  readonly conclusion: Extract<Conclusion, { outcome: "failed" }>;

  constructor(release: number | undefined, conclusion: NotServingError["conclusion"]) {
    super(`the release was applied, but it does not serve. ${conclusion.message}`);
    this.release = release;
    this.conclusion = conclusion;
  }
}

async function noteSchemaChange(context: DeployContext, { id, release }: Rollback): Promise<void> {
  const services = (await readRecord(context.api, id))?.services ?? [];
  const change = await describeBreakingChange(context, id, release.number, services);
  if (change === undefined) return;
  await context.report(
    noteOf`SchemaChanged: ${change}, so the data may not fit release ${release.number}. This rollback leaves the data as it is`,
  );
}

/**
 * Pauses the Git source, applies the chosen release and waits for its pods. The rollback is recorded as a new release.
 * If a workload is not ready in time, marks that new release as failed and throws.
 */
export async function runManualRollback(
  context: DeployContext,
  { rollback, source, options }: ManualRollback,
  { origin, timeoutMs, onPreviewed, finishDataRollback }: RunOptions,
): Promise<ApplyResult> {
  if (finishDataRollback === undefined) {
    await requireNoDataRollback(context, rollback.id, options.allow);
    await noteSchemaChange(context, rollback);
  }
  const result = await applyRollback(context, rollback, origin, {
    ...options,
    readyTimeoutMs: timeoutMs || undefined,
    onPreviewed: async (checkedPreview) => {
      if (source !== undefined) await pauseSource(context, source);
      await onPreviewed?.(checkedPreview);
    },
  });
  if (result.isComplete) await finishDataRollback?.();
  await reportOrphans(context, result.preview);
  if (!result.isOk || timeoutMs === 0) return result;
  const { id, bundle } = rollback;
  const objects = bundle.manifests.filter(rollback.options.only).map(refOf);
  const request = {
    id,
    release: result.release,
    objects,
    timeoutMs: timeoutMs ?? defaultTrialTimeoutMs,
    rollsBack: false,
  };
  const { conclusion } = await runTrial(context, request, origin);
  if (conclusion.outcome === "failed") throw new NotServingError(result.release, conclusion);
  for (const text of conclusion.warnings) await context.report({ type: "note", code: "TrialWarning", text });
  return result;
}

export async function pauseSource({ report }: DeployContext, source: OwningSource): Promise<void> {
  await source.pause();
  await report(
    noteOf`SourcePaused: the source ${source.name} is paused, so pushes are not deployed. To deploy the newest commit, run: wherry source resume ${source.name}`,
  );
}

async function reportOrphans({ report }: DeployContext, { changes, kept }: Preview): Promise<void> {
  for (const { object } of changes.filter(({ action }) => action === "orphan")) {
    const reason = kept.find((one) => kindAndName(one.object) === kindAndName(object))?.reason;
    await report(noteOf`ObjectKept: ${kindAndName(object)} is not in the release. It is kept, because ${reason}`);
  }
}
