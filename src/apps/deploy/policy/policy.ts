/** How an app is updated: whether its deploys are rehearsed, and whether it follows its tags on a schedule. */

import type { AnyObject } from "../../../client/rest/object.ts";
import { rfc3339 } from "../../../env/clock.ts";
import { isEverDue, parseSchedule } from "../../../kinds/batch/cron_schedule.ts";
import { equalJson } from "../../../lib/json/fields.ts";
import { type Note, noteOf } from "../../../wherry_api/deploy/note.ts";
import { onlyCli } from "../../../wherry_api/deploy/wording.ts";
import { egressProblem } from "../../../wherry_api/storage/fork_egress.ts";
import { type DeployContext, DeployError } from "../../model/api/context.ts";
import type { Bundle } from "../../model/bundle.ts";
import { deploymentIdOf } from "../../model/bundle.ts";
import { containersOf } from "../../model/objects/workloads.ts";
import { readMarks, updateMarks } from "../../model/record/marks.ts";
import type { DeploymentId } from "../../model/record/record.ts";
import { ignoreForbiddenOrNotFound, readRecord } from "../../model/record/store.ts";
import { readContent } from "../../model/releases/content.ts";
import { readAppliedReleases } from "../../model/releases/ledger.ts";
import type { PlanOptions } from "../../plan/facts/plan.ts";
import type { PolicyChange } from "../protocol/protocol.ts";
import type { RehearsalPolicy } from "../rehearsal/rehearse.ts";
import { isAdministrator } from "../rehearsal/requirements.ts";
import { noUndoHazardId } from "../rehearsal/undo.ts";
import { fixedVersionsText } from "./fixed_versions.ts";
import { changesPulledImage, isBuilt } from "./followed_images.ts";
import { type UpdatedApp, whyNeverUpdated } from "./obstacles.ts";
import { readUpdates, writeUpdates } from "./store.ts";

export interface Policy extends RehearsalPolicy {
  /** Whether this deploy is rehearsed. */
  readonly rehearses: boolean;
  /** What a preview says about it. */
  readonly notes: readonly Note[];
  /** Whether moved tags need a rehearsal. Throws DeployError if the caller may not run it. */
  rehearsesUpdate(bundle: Bundle): Promise<boolean>;
  /** Stores the choices for every entry point. Does nothing if the app has no record. */
  save(): Promise<void>;
}

/** Changes nothing. Throws DeployError if the change is invalid, or if the caller may not deploy with it. */
export async function resolvePolicy(
  context: DeployContext,
  bundle: Bundle,
  change: PolicyChange = {},
  only?: PlanOptions["only"],
): Promise<Policy> {
  const id = deploymentIdOf(bundle);
  if (id !== undefined) return resolveFor(context, id, bundle, change, only);
  if (change.rehearse || change.autoUpdate || change.allowEgress?.length)
    throw new DeployError("manifests need a name to be rehearsed: give them one");
  const none = { rehearses: false, isOptional: false, allowEgress: [], allowsNoUndo: false, notes: [] };
  return { ...none, rehearsesUpdate: async () => false, save: async () => {} };
}

/** Changes the policy of a deployed app, without a deploy. */
export const changePolicy = async (context: DeployContext, id: DeploymentId, change: PolicyChange): Promise<void> =>
  (await resolveFor(context, id, undefined, { ...change, skipRehearsal: true })).save();

const refusal = (cause: string) => new DeployError({ because: cause });

const onlyAdministratorsRehearse = (what: string, { name }: DeploymentId) =>
  `${what} of ${name} are rehearsed, and only administrators can rehearse. Ask one to deploy it, or deploy it untried with --skip-rehearsal`;

async function resolveFor(
  context: DeployContext,
  id: DeploymentId,
  bundle: Bundle | undefined,
  change: PolicyChange,
  only?: PlanOptions["only"],
): Promise<Policy> {
  const { api, clock, unattended } = context;
  const { manifests = [], services = [], builtTags } = bundle ?? {};
  const [{ rehearses: wasOn = false }, saved] = await Promise.all([readMarks(api, id), readUpdates(api, id)]);
  const { rehearse: isOn = wasOn, allowEgress = saved?.allowEgress ?? [], autoUpdate = saved?.schedule } = change;
  const schedule = autoUpdate === false ? undefined : autoUpdate;
  const acceptsNoUndo = Boolean(change.autoUpdate && change.allow?.includes(noUndoHazardId));
  const allowsNoUndo = schedule !== undefined && (acceptsNoUndo || saved?.allowsNoUndo === true);
  const isRequired = (isOn || unattended !== undefined) && !change.skipRehearsal;
  const setsSchedule = schedule !== saved?.schedule || allowsNoUndo !== (saved?.allowsNoUndo ?? false);
  const setsEgress = !equalJson(allowEgress, saved?.allowEgress ?? []);
  const forAdministrators = [
    setsSchedule && "only administrators can change automatic updates",
    setsEgress && "only administrators can change what a rehearsal may reach",
    isOn && !wasOn && "only administrators can turn on rehearsals: they back up the cluster, and create a namespace",
    isRequired && onlyAdministratorsRehearse("deploys", id),
  ].find(Boolean);
  if (forAdministrators && !unattended && !(await isAdministrator(api))) throw refusal(forAdministrators);
  checkPolicyValues(change);
  if (setsEgress && allowEgress.length > 0 && !isOn && schedule === undefined)
    throw refusal("--allow-egress applies only to a rehearsal: add --rehearse or --auto-update");
  const isNewSchedule = setsSchedule && schedule !== undefined;
  const objects =
    isNewSchedule && !bundle ? await readReleasedObjects(context, id) : manifests.map(({ object }) => object);
  const app = { services, objects, builtTags, allowsNoUndo };
  const obstacle = isNewSchedule ? await whyNeverUpdated(api, id, app) : undefined;
  if (obstacle !== undefined) throw refusal(obstacle);
  const applied = manifests.filter((one) => only?.(one) !== false);
  const releases =
    isRequired || schedule === undefined || change.skipRehearsal ? [] : await readAppliedReleases(context, id);
  // The repair of a failed release must not wait for a copy of that release.
  const isEdit =
    releases.length > 0 &&
    releases[0]?.failure === undefined &&
    changesPulledImage({ manifests: applied, builtTags }, releases);
  const isOptional = isEdit && (await isAdministrator(api));
  const rehearses = isRequired || isOptional;
  const note = rehearses
    ? noteOf`Rehearsed: changes to ${id.name} are tried on a copy first${onlyCli(". To skip that once, use --skip-rehearsal")}`
    : isOn
      ? noteOf`RehearsalSkipped: this deploy of ${id.name} is not rehearsed. The next one is`
      : isEdit
        ? noteOf`DeployedUntried: the new image of ${id.name} is deployed untried, because only administrators can rehearse`
        : noteOf`RehearsalsOff: deploys of ${id.name} are no longer rehearsed`;
  // An automatic update may have rejected the image.
  const rehearsesUpdate = async ({ withMovedTag = [] }: Bundle) => {
    if (schedule === undefined || withMovedTag.length === 0 || change.skipRehearsal) return false;
    if (isRequired || (await isAdministrator(api))) return true;
    throw refusal(onlyAdministratorsRehearse("newer images", id));
  };
  const save = async () => {
    if (isOn !== wasOn) await updateMarks(api, id, { rehearses: isOn }).catch(ignoreForbiddenOrNotFound);
    if (!(setsSchedule || setsEgress) || (await readRecord(api, id)) === undefined) return;
    const timing = { schedule, dueAfter: rfc3339(clock.now()), obstacle: undefined };
    // A rehearsal may have failed only for what it could not reach.
    const retry = { tried: undefined, ...(saved?.failure?.production === "unchanged" && { failure: undefined }) };
    await writeUpdates(api, id, {
      allowEgress: [...allowEgress],
      allowsNoUndo: allowsNoUndo || undefined,
      ...(setsEgress && retry),
      ...(setsSchedule && timing),
    });
    if (setsSchedule)
      await context.report({ type: "note", code: "UpdateSchedule", text: scheduleNote(id, schedule, app) });
  };
  const notes = isOn || wasOn || isEdit ? [note] : [];
  return { rehearses, isOptional, allowEgress, allowsNoUndo, notes, rehearsesUpdate, save };
}

async function readReleasedObjects(context: DeployContext, id: DeploymentId): Promise<AnyObject[]> {
  const [current] = await readAppliedReleases(context, id);
  return (current && (await readContent(context.api, id, current.number)))?.objects ?? [];
}

function scheduleNote(
  { name }: DeploymentId,
  schedule: string | undefined,
  { objects, builtTags, allowsNoUndo }: UpdatedApp,
): string {
  if (schedule === undefined) return `${name} is no longer updated automatically`;
  const containers = objects.flatMap(containersOf);
  const built = [...new Set(containers.flatMap((one) => (isBuilt(one.image ?? "", builtTags) ? one.name : [])))];
  const fixed = fixedVersionsText(containers.flatMap(({ image = "" }) => (isBuilt(image, builtTags) ? [] : image)));
  const sentences = [
    `${name} is checked for newer images on the schedule "${schedule}", and each update is rehearsed`,
    allowsNoUndo && "It is updated even if that cannot be undone with its data",
    built.length > 0 &&
      `Automatic updates build nothing, so they cannot update ${built.join(", ")}: use wherry deploy --pull for that`,
    fixed && `Some images are ${fixed}. To follow a line of versions, use a shorter tag`,
  ];
  return sentences.filter(Boolean).join(". ");
}

/** Throws DeployError if a value is malformed. */
export function checkPolicyValues({ autoUpdate, allowEgress }: PolicyChange): void {
  const egress = egressProblem(allowEgress);
  if (egress !== undefined) throw new DeployError(`--allow-egress: ${egress}`);
  if (typeof autoUpdate !== "string") return;
  const parsed = parseSchedule(autoUpdate);
  const problem = typeof parsed === "string" ? parsed : !isEverDue(parsed.times) && "that date does not exist";
  if (problem)
    throw new DeployError(
      `--auto-update ${JSON.stringify(autoUpdate)} is not a valid schedule: ${problem}. Use a cron expression, such as "0 4 * * *" or @weekly`,
    );
}
