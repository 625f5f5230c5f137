import type { Preview } from "../../../../apps/check/preview.ts";
import type { NewSource, Source, SourceChange, SourceInspection } from "../../../../apps/sources/definition/source.ts";
import { sourceInspectionPath, sourcesPath } from "../../../../apps/sources/definition/sources_path.ts";
import { forConsole } from "../../../../wherry_api/deploy/console_text.ts";
import { ApiFailure, fetchJson, loadCurrentUser } from "../../api.ts";
import { confirmAction } from "../../ui/index.ts";
import { confirmHazards } from "../deploy/hazards.tsx";
import { strings } from "./strings.ts";

export const sourcePath = (...parts: readonly string[]): string =>
  [sourcesPath, ...parts.map(encodeURIComponent)].join("/");

export function sendSourceRequest(method: string, path: readonly string[], body: object = {}): Promise<Source> {
  return fetchJson<Source>(sourcePath(...path), { method, body: JSON.stringify(body) });
}

/** Asks the server what it would deploy from a Git repository. Nothing is stored. */
export async function inspectSource(source: NewSource): Promise<SourceInspection> {
  const options = { method: "POST", body: JSON.stringify(source), isRead: true };
  const inspection = await fetchJson<SourceInspection>(sourceInspectionPath, options);
  const problem = inspection.consoleProblem ?? inspection.problem;
  return { ...inspection, problem: problem && forConsole(problem) };
}

/**
 * Adds or changes a Git source. If the server reports hazards (risks such as data loss), asks the user to confirm them.
 * Returns undefined if the user declines.
 */
export async function saveSource(method: string, path: readonly string[], body: object): Promise<Source | undefined> {
  try {
    return await sendSourceRequest(method, path, body);
  } catch (error) {
    if (!(error instanceof ApiFailure && error.reason === "NeedsApproval")) throw error;
    const hazards = error.causes.map(({ field = "", message }) => ({ id: field, message, remedy: "" }));
    if (!(await confirmHazards(hazards))) return undefined;
    return sendSourceRequest(method, path, { ...body, allow: hazards.map(({ id }) => id) });
  }
}

/** Says what a PATCH would change, with the hazards to confirm. Throws what would reject it. */
export const previewSourceChange = (name: string, change: SourceChange) =>
  fetchJson<Preview>(sourcePath(name), {
    method: "PATCH",
    body: JSON.stringify({ ...change, dryRun: true }),
    isRead: true,
  });

/**
 * A source deploys with the permissions of the user in `source.user`. If someone else is signed in, this function asks
 * them to confirm that the source will use their permissions from now on. Returns `{ takeOver }` to include in the
 * request, or undefined if they decline.
 */
export async function confirmTakeOver({ user }: Source): Promise<{ readonly takeOver: boolean } | undefined> {
  const takeOver = (await loadCurrentUser()) !== user;
  const question = { title: strings.takeOverTitle, text: strings.takeOverText(user), confirmLabel: strings.takeOver };
  return !takeOver || (await confirmAction(question)) ? { takeOver } : undefined;
}
