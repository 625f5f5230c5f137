/** Chooses what the console offers of an app's saved files, and what a restore from one container does. */
import { type FileSet, isDataFile } from "../../../../wherry_api/storage/app_files.ts";
import type { Decision, RestorePlan } from "../../../../wherry_api/storage/restore_files_api.ts";

/** The stopped containers with data that nothing has got yet. */
export const setsWithData = (sets: readonly FileSet[]): FileSet[] =>
  sets.filter(({ state, files = [] }) => state === "saved" && files.some((one) => isDataFile(one) && !one.isRestored));

export interface ChosenRestore {
  readonly decisions: readonly Decision[];
  /** The paths that the volumes get, also from other containers. */
  readonly paths: readonly string[];
  /** Those of them that have another file now. */
  readonly replaced: readonly string[];
}

/** Where copies differ, the container's is taken. Other containers only add the files that the volumes lack. */
export function restoreFrom({ paths }: RestorePlan, container: string): ChosenRestore {
  const decisions = paths.flatMap(({ service, path, copies, existing }): Decision[] => {
    const copy = copies.find((one) => one.container === container);
    return copy ? [{ service, path, container, replaces: existing !== undefined && !copy.isInVolume }] : [];
  });
  const added = paths.filter(
    ({ copies, needsChoice, existing }) =>
      !needsChoice && !existing && !copies.some((one) => one.container === container),
  );
  return {
    decisions,
    paths: decisions.length === 0 ? [] : [...decisions, ...added].map(({ path }) => path),
    replaced: decisions.flatMap(({ path, replaces }) => (replaces ? path : [])),
  };
}
