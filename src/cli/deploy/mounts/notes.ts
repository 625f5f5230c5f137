/** Tells the deployer what has become of their mounted files. Pure. */

import { isWithin } from "../../../wherry_api/storage/host_paths.ts";
import { allowFlag, nameIn } from "./allow_flags.ts";
import type { Outcome } from "./rules.ts";

/** All paths are absolute. */
export interface MountsReport {
  readonly app: string;
  readonly directory: string;
  readonly outcomes: ReadonlyMap<string, Outcome>;
  /** The directories that stay on the server although their files could not be read, and why. */
  readonly unchecked: ReadonlyMap<string, string>;
  /** The paths that `--allow replace:` names. */
  readonly allowed: readonly string[];
  /** Those of `allowed` that a build has used. */
  readonly allowedForBuilds: readonly string[];
  /** Why Git could not tell which files it tracks. */
  readonly gitProblem: string | undefined;
}

/** The server can have any number of files that the checkout lacks. */
const maxServerNames = 10;

export function mountNotes(report: MountsReport): string[] {
  const { app, directory, outcomes, gitProblem } = report;
  const pathsOf = (outcome: Outcome) => [...outcomes.keys()].filter((path) => outcomes.get(path) === outcome);
  const namesOf = (paths: readonly string[]) => paths.map((path) => nameIn(directory, path)).join(", ");
  const names = (outcome: Outcome) => namesOf(pathsOf(outcome));
  const firstNames = (outcome: Outcome) => {
    const paths = pathsOf(outcome);
    const shown = namesOf(paths.slice(0, maxServerNames));
    return paths.length > maxServerNames ? `${shown} and ${paths.length - maxServerNames} more` : shown;
  };
  const hint = (outcome: Outcome) => {
    const flags = pathsOf(outcome).map((path) => allowFlag(directory, path, "replace"));
    return `To deploy yours, add ${flags.join(" ")}`;
  };
  const texts: Readonly<Record<Outcome, string>> = {
    dropped: `${app} will no longer see the server's ${firstNames("dropped")}, which this checkout lacks`,
    left: `${app} keeps ${firstNames("left")} on the server, which this checkout lacks, because the app may have written it`,
    kept: `${app} keeps its own ${names("kept")}, which Git ignores`,
    withheld: `${app} keeps its own ${names("withheld")}, which Git ignores. ${hint("withheld")}`,
    omitted: `${app} does not get your ${names("omitted")}, which Git ignores. ${hint("omitted")}`,
    data: `${app} keeps its data in ${names("data")} on the server, so this checkout's files there are not deployed`,
    detached: `${app} can write to its ${names("detached")} on the server. If this deploy goes ahead, a read-only copy of this checkout's replaces it. To keep the app's, deploy without yours`,
    replaced: `this deploy replaces the app's ${names("replaced")} with this checkout's`,
    added: `${app} has no ${names("added")} yet, so it gets this checkout's, which Git ignores`,
  };

  const notes = [...report.unchecked].map(
    ([path, cause]) =>
      `your ${nameIn(directory, path)} is not deployed: ${app} keeps the one on the server, which may differ and cannot be read (${cause}). To deploy yours as a copy, which may lack the server's ignored files, add ${allowFlag(directory, path, "copy")}`,
  );
  const occurring = new Set<string>(outcomes.values());
  for (const [outcome, text] of Object.entries(texts)) if (occurring.has(outcome)) notes.push(text);
  const unused = unusedAllowedPaths(report);
  if (unused.length > 0)
    notes.push(
      `--allow replaces nothing at ${namesOf(unused)}, because no file that Git ignores is mounted or built in there`,
    );
  if (gitProblem && ["kept", "withheld", "omitted"].some((outcome) => occurring.has(outcome)))
    notes.push(`a file that .gitignore names is kept even if it is tracked, because Git did not answer: ${gitProblem}`);
  return notes;
}

function unusedAllowedPaths({ outcomes, allowed, allowedForBuilds }: MountsReport): string[] {
  const used = [...outcomes.keys(), ...allowedForBuilds];
  return allowed.filter((path) => !used.some((other) => isWithin(other, path) || isWithin(path, other)));
}
