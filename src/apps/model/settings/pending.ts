/**
 * The settings of a `wherry deploy` that has failed in its build or its rehearsal, or was rolled back automatically.
 * The next `wherry deploy` of a directory starts from them. See DESIGN.md.
 */

import type { RestClient } from "../../../client/rest/api_connection.ts";
import { equalJson } from "../../../lib/json/fields.ts";
import { isRecord } from "../../../lib/record.ts";
import { type Note, noteOf } from "../../../wherry_api/deploy/note.ts";
import { consoleNames, either } from "../../../wherry_api/deploy/wording.ts";
import type { DeployContext } from "../api/context.ts";
import { ownUserNames } from "../record/current_user.ts";
import type { DeploymentId } from "../record/record.ts";
import { ignoreForbiddenOrNotFound } from "../record/store.ts";
import { readPendingSettings, writePendingSettings } from "../releases/content.ts";
import { readReleases, updateRelease, updateReleases } from "../releases/ledger.ts";
import { appliedReleases, type Release } from "../releases/release.ts";
import { type ProjectRef, readSettings, settingsOfRelease } from "./saved.ts";
import { changedSettings, SavedSettings } from "./schema.ts";
import { settingTable } from "./table.ts";

export interface PendingSettings {
  readonly settings: SavedSettings;
  /** What happened to the deploy, as a relative clause. */
  readonly fate: string;
  /** False if another user has made that deploy. The next one does not repeat it then. */
  readonly isOwn: boolean;
}

const idOf = ({ name, namespace }: ProjectRef) => ({ type: "compose", name, namespace }) as const;

export async function findPendingSettings(api: RestClient, project: ProjectRef): Promise<PendingSettings | undefined> {
  const find = async () => {
    const marked = (await readReleases(api, idOf(project))).find((one) => one.hasPendingSettings);
    if (marked === undefined) return undefined;
    const stored = SavedSettings.safeParse(await readPendingSettings(api, idOf(project), marked.number)).data;
    // A rehearsal is no release, so its user is not known.
    if (stored && !marked.isFailedBuild) return { settings: stored, fate: "whose rehearsal failed", isOwn: true };
    const isOwn = (await ownUserNames(api)).includes(marked.user);
    if (stored) return { settings: stored, fate: "whose build failed", isOwn };
    const settings = await settingsOfRelease(api, project, marked.number);
    if (settings === undefined) return undefined;
    // The failed files chose the domain's service, and the corrected ones may not have it.
    const saved = await readSettings(api, project);
    const hostService = settings.host === saved?.host ? saved?.hostService : undefined;
    return { settings: { ...settings, hostService }, fate: "which was rolled back", isOwn };
  };
  return find().catch(ignoreForbiddenOrNotFound);
}

/** A failed rehearsal is no release, so the current release holds its settings. */
export async function keepRehearsedSettings(api: RestClient, project: ProjectRef, settings: SavedSettings) {
  const id = idOf(project);
  const [current] = appliedReleases(await readReleases(api, id));
  if (current === undefined) return;
  await writePendingSettings(api, id, current.number, settings);
  await markOnly(api, id, current.number);
}

const markOnly = (api: RestClient, id: DeploymentId, number: number | undefined) =>
  updateReleases(api, id, (all) =>
    all.map((one) => ({ ...one, hasPendingSettings: one.number === number || undefined })),
  );

/**
 * Call this before a deploy changes anything. A deploy that nobody watches leaves the settings pending, because its
 * note would not be read. Any other one ends that, and names them unless it has started from them (`wereOffered`).
 */
export async function settlePendingSettings(
  { api, report }: DeployContext,
  id: DeploymentId,
  releases: readonly Release[],
  { via, isAutomatic }: Pick<Release, "via" | "isAutomatic">,
  wereOffered: boolean,
): Promise<void> {
  const [current] = appliedReleases(releases);
  if (isAutomatic && current?.via === "cli" && current.restores === undefined && !current.isVariableChange)
    await updateRelease(api, id, current.number, { hasPendingSettings: true });
  if (isAutomatic || via === "auto-update" || !releases.some((one) => one.hasPendingSettings)) return;
  const pending = await findPendingSettings(api, id);
  const flags =
    pending && !(wereOffered && pending.isOwn) ? differingFlags(await readSettings(api, id), pending.settings) : [];
  await markOnly(api, id, undefined);
  if (flags.length === 0) return;
  await report(droppedSettingsNote(`${pending?.fate}`, flags));
}

const fieldNames: Readonly<Record<string, string>> = { ...consoleNames, "--file": "the list of files" };

export function droppedSettingsNote(fate: string, flags: readonly string[]): Note {
  const fields = flags.map((one) => one.replace(/^\S+/, (flag) => fieldNames[flag] ?? flag));
  const changes = either(flags.join(", "), fields.join(", "));
  const advice = either("give the flags again", "make the changes again");
  return noteOf`PendingSettingsDropped: the last wherry deploy, ${fate}, changed ${changes}. That is not applied: ${advice} if you need them`;
}

/** Names the flags and variables in which the settings differ, without their values. */
export function differingFlags(saved: SavedSettings | undefined, pending: SavedSettings): string[] {
  const flags = changedSettings(saved ?? {}, pending).flatMap((name) => {
    const { flag } = settingTable[name];
    const before = saved?.[name] ?? {};
    const after = pending[name] ?? {};
    if (!isRecord(before) || !isRecord(after)) return flag;
    const keys = Object.keys({ ...before, ...after }).filter((key) => before[key] !== after[key]);
    return keys.map((key) => (name === "variables" ? `the variable ${key}` : `${flag} ${key}`));
  });
  return equalJson(saved?.files, pending.files) ? flags : [...flags, "--file"];
}
