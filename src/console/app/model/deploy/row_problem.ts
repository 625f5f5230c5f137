/** Finds the row that has caused a refusal. The server's answer is only a text, so each edit is left out in turn. */
import { type Entry, editedEntries, type SettingsForm, withoutEdit } from "./settings_form.ts";

export interface RowProblem {
  readonly entry: Entry;
  readonly text: string;
}

export interface RefusedEdit {
  readonly before: SettingsForm;
  readonly after: SettingsForm;
  readonly isDockerfileApp: boolean;
}

/** Returns undefined if no edit has a part in `problem`. `problemOf` previews other settings. */
export async function findRowProblem(
  { before, after, isDockerfileApp }: RefusedEdit,
  problem: string,
  problemOf: (settings: SettingsForm) => Promise<string | undefined>,
): Promise<RowProblem | undefined> {
  const text = problem;
  // If two rows are wrong, leaving out the first one only reveals the second.
  let suspect: RowProblem | undefined;
  for (const entry of editedEntries(before, after)) {
    const remaining = await problemOf(withoutEdit(before, after, entry, isDockerfileApp));
    if (remaining === undefined) return { entry, text };
    if (remaining !== problem) suspect ??= { entry, text };
  }
  return suspect;
}
