import type { NewSource, Source, SourceInspection } from "../../../../apps/sources/source.ts";
import { sourceInspectionPath, sourcesPath } from "../../../../apps/sources/sources_path.ts";
import { ApiFailure, fetchJson } from "../../api.ts";
import { confirmHazards } from "../deploy/hazards.tsx";

export const sourcePath = (...parts: readonly string[]): string =>
  [sourcesPath, ...parts.map(encodeURIComponent)].join("/");

export function sendSourceRequest(method: string, path: readonly string[], body: object = {}): Promise<Source> {
  return fetchJson<Source>(sourcePath(...path), { method, body: JSON.stringify(body) });
}

/** Asks the server what it would deploy from a Git repository. Nothing is stored. */
export const inspectSource = (source: NewSource) =>
  fetchJson<SourceInspection>(sourceInspectionPath, { method: "POST", body: JSON.stringify(source), isRead: true });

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
