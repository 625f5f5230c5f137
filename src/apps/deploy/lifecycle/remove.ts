/** Removes a Compose project or individual apps, for `compose down`, `delete -f` and the web console. */

import { type Note, noteOf, textsOf } from "../../../wherry_api/deploy/note.ts";
import type { TrashAppRequest } from "../../../wherry_api/storage/app_trash.ts";
import { type ApplyResult, requireApproved, withErrorCollection } from "../../apply/apply.ts";
import { endPauses } from "../../apply/databases/pause.ts";
import { Execution } from "../../apply/execute/execute.ts";
import { withLock } from "../../apply/workloads/lock.ts";
import { type CheckedPlan, checkPlan } from "../../check/dry_run.ts";
import { observeRemoval } from "../../check/observe/observe.ts";
import { copyAdvice } from "../../check/outside_data/advice.ts";
import { askForData, dataNotes } from "../../check/outside_data/notes.ts";
import type { Preview, PreviewOptions } from "../../check/preview.ts";
import { objectName } from "../../compose/project/names.ts";
import { judge } from "../../judge/trial/apply_bundle.ts";
import { recordPodStates } from "../../judge/trial/before_stop.ts";
import { deleteGeneratedValues } from "../../load/generated_values.ts";
import type { DeployContext } from "../../model/api/context.ts";
import { keyOf, refOf } from "../../model/objects/manifest.ts";
import { podTemplateOf } from "../../model/objects/usage.ts";
import type { DeploymentId, RecordedMount } from "../../model/record/record.ts";
import { generatedValuesSecret, savedSettingsSecretName } from "../../model/record/secret_names.ts";
import { recordName } from "../../model/record/store.ts";
import { deleteReleases } from "../../model/releases/content.ts";
import type { RemovalRequest } from "../../plan/facts/plan.ts";
import { keepingDefinitionOfData, planRemoval } from "../../plan/removal.ts";
import { endAccess, withoutInvitations } from "./end_access.ts";
import { trashApp, trashedAppNote, untrashedAppNote } from "./trash_app.ts";

export type RemovalOptions = Pick<PreviewOptions, "digest" | "graceSeconds">;

export interface RemovalResult extends Omit<ApplyResult, "isComplete"> {
  /** Whether `wherry undelete app` can bring the app back. */
  readonly isInTrash: boolean;
}

export async function previewRemoval(context: DeployContext, request: RemovalRequest): Promise<Preview> {
  const [{ preview }, onData] = await Promise.all([checkRemoval(context, request, {}), notesOnData(context, request)]);
  return {
    ...preview,
    notes: [...preview.notes, ...textsOf(onData)],
    codedNotes: [...(preview.codedNotes ?? []), ...onData],
  };
}

/** Performs the removal. Throws DeployError, and changes nothing, if the preview has problems. */
export async function applyRemoval(
  baseContext: DeployContext,
  given: RemovalRequest,
  options: RemovalOptions = {},
): Promise<RemovalResult> {
  const { context, errors } = withErrorCollection(baseContext);
  const { namespace, project: name } = given;
  const app = name === undefined ? undefined : { namespace, name };
  const dataLeft = notesOnData(context, given);
  return withLock(context, app, async (lockedContext) => {
    if (name !== undefined) await endPauses(lockedContext, { namespace, name });
    const { request, ...checked } = await checkRemoval(lockedContext, given, options);
    const checkedPlan = requireApproved(checked, options.digest);
    for (const note of checkedPlan.preview.codedNotes ?? []) await context.report(note);
    for (const note of await dataLeft) await context.report(note);
    const removed = fullyRemovedDeployments(checkedPlan, request);
    const apps = request.forgets ? removed.map((id) => id.name) : [];
    const forgotten = forgottenApp(checkedPlan, request, removed);
    const isInTrash = forgotten !== undefined && (await trashApp(lockedContext, forgotten));
    return withoutInvitations(context, { namespace, apps }, async () => {
      if (name !== undefined && checkedPlan.plan.record !== undefined)
        await recordPodStates(lockedContext, checkedPlan.plan.record.id);
      const execution = new Execution(lockedContext, checkedPlan, judge, options);
      await execution.prepare();
      const record = await execution.run();
      // `request.forgets` means that the removal is permanent: it also deletes the project's saved files, variables and
      // deployment record.
      const isFullyRemoved = request.forgets && !request.workloads && record === undefined && errors.length === 0;
      if (name !== undefined && isFullyRemoved && !mayLeaveDataBehind(checkedPlan))
        await deleteGeneratedValues(lockedContext.api, { namespace, name });
      if (errors.length === 0) for (const id of removed) await deleteReleases(lockedContext.api, id);
      if (isFullyRemoved) await endAccess(lockedContext, namespace, checkedPlan);
      if (forgotten !== undefined) await context.report(isInTrash ? trashedAppNote(forgotten) : untrashedAppNote);
      return { isOk: errors.length === 0, errors, preview: checkedPlan.preview, record, isInTrash };
    });
  });
}

/**
 * Names the data that the app has outside its volumes. The owner must know before agreeing, so this waits for the
 * nodes.
 */
async function notesOnData(
  { api }: DeployContext,
  { namespace, project: name, workloads }: RemovalRequest,
): Promise<Note[]> {
  const data = await askForData(api, name === undefined || workloads ? undefined : { namespace, name }, 2000);
  if (data === undefined) return [];
  const lost = data.apps.flatMap((one) =>
    one.notices.flatMap((notice) => (notice.code === "DataToRestore" ? [] : { ...notice, ...copyAdvice(one) })),
  );
  return dataNotes(data, lost);
}

/** Describes the app that the request removes permanently, if it does. */
function forgottenApp(
  checkedPlan: CheckedPlan,
  { namespace, project, workloads, forgets }: RemovalRequest,
  removed: readonly DeploymentId[],
): TrashAppRequest | undefined {
  const name = removed[0]?.name ?? (project === undefined ? workloads?.[0]?.name : undefined);
  const deleted = checkedPlan.plan.steps.flatMap((step) => (step.type === "delete" ? refOf(step.target) : []));
  if (!forgets || name === undefined || deleted.length === 0) return undefined;
  const objects = deleted.map((one) => ({ kind: one.kind, name: one.name }));
  if (project !== undefined && !mayLeaveDataBehind(checkedPlan))
    objects.push({ kind: "Secret", name: generatedValuesSecret(objectName(project)) });
  return { namespace, name, objects, records: removed.map(recordName) };
}

/**
 * Returns the projects and apps that this request removes completely. The caller must also delete their releases (the
 * deploy history), because each release contains a copy of the deployed files and variables.
 */
function fullyRemovedDeployments({ plan, observed }: CheckedPlan, request: RemovalRequest): DeploymentId[] {
  const { namespace, project, forgets, workloads, keepsServicesAndConfig, keepsReleases } = request;
  if (keepsReleases) return [];
  if (project !== undefined) {
    // A record can also stay only to remember the names of the variables.
    const { services = [], objects = [] } = plan.record ?? {};
    const isEmpty =
      services.every(({ mounts }) => mounts.length === 0) &&
      objects.every(({ kind, name }) => kind === "Secret" && name === savedSettingsSecretName(objectName(project)));
    const isFullyRemoved = (isEmpty && !keepsServicesAndConfig) || (forgets && workloads === undefined);
    return isFullyRemoved ? [{ type: "compose", name: project, namespace }] : [];
  }
  const deleted = plan.steps.flatMap((step) => (step.type === "delete" ? keyOf(refOf(step.target)) : []));
  const running = observed.objects.filter(({ object }) => podTemplateOf(object)).map((one) => keyOf(refOf(one)));
  return observed.otherRecords.flatMap(({ id, objects }) => {
    const own = objects.map(keyOf).filter((key) => running.includes(key));
    const isRemoved = own.length > 0 && own.every((key) => deleted.includes(key));
    return forgets && isRemoved && id.type === "manifests" && id.namespace === namespace ? id : [];
  });
}

/**
 * Whether data may outlive the project, in a host directory or in the volume trash. If so, the caller keeps the values
 * that Wherry generated for the project's variables. For example, a remaining database can only be opened with its
 * generated password.
 */
function mayLeaveDataBehind({ observed: { record } }: CheckedPlan): boolean {
  // If there is no deployment record, assume that data remains: an earlier removal deleted the record and deliberately
  // kept the generated values.
  if (record === undefined) return true;
  // Two types of mount hold no data: "copy" is a read-only copy of files, and "none" is a file that is not mounted.
  const holdsData = ({ backing }: RecordedMount) => backing.type !== "copy" && backing.type !== "none";
  const { objects, services } = record;
  return (
    objects.some(({ kind }) => kind === "PersistentVolumeClaim") ||
    services.some(({ mounts }) => mounts.some(holdsData))
  );
}

async function checkRemoval(
  context: DeployContext,
  given: RemovalRequest,
  options: RemovalOptions,
): Promise<CheckedPlan & { readonly request: RemovalRequest }> {
  const { namespace, allow } = given;
  const observed = await observeRemoval(context.api, given);
  const request = keepingDefinitionOfData(observed, given);
  const project = request.project && objectName(request.project);
  const planned = planRemoval(observed, request);
  const notes =
    request === given
      ? []
      : [noteOf`SettingsStay: the app's variables, passwords and releases stay, because its volumes do`];
  const plan = { ...planned, notes: [...planned.notes, ...notes] };
  return { ...(await checkPlan(context, { observed, plan, namespace, project }, { ...options, allow })), request };
}
