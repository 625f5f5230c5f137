/** Decides which of a checkout's untracked paths enter a build. This module does no I/O. See ../DESIGN.md. */
import { posix } from "node:path";

/** An untracked env file, an ignored file, or a directory that is ignored as a whole. */
export interface UntrackedPath {
  /** Relative to the project's directory. */
  readonly path: string;
  readonly isEnvFile: boolean;
}

/** A coding agent is a colleague, whatever its credential is. */
export type Deployer = "owner" | "job" | "colleague";

/** By path, whether it enters the build. An answer for a directory also holds for what is in it, except env files. */
export type Answers = ReadonlyMap<string, boolean>;

export interface Situation {
  readonly deployer: Deployer;
  /** What the checkout has, and the build may read. */
  readonly present: readonly UntrackedPath[];
  /** What the last build had and this one would read, but the checkout lacks. */
  readonly missing: readonly UntrackedPath[];
  /** Whether the last build had the path. Undefined if that is unknown. */
  wasInLastBuild(path: string): boolean | undefined;
  /** Whether the Dockerfile has the path as a source, so that the build fails without it. */
  isNamed(path: string): boolean;
  /** Whether the path is among the files that the app has saved, and which are deployed again. */
  isSaved(path: string): boolean;
  /** Whether the last build was a colleague's. Undefined if it was not recorded, and so had every file. */
  readonly wasOfColleague: boolean | undefined;
  /** The answers of this command. */
  readonly given: Answers;
  /** The answers that a colleague has given before, or else the app's. */
  readonly remembered: Answers;
}

/** `admit` is for a path of the owner or a job, and `replace` for a colleague's version of a path. */
export interface Question extends UntrackedPath {
  readonly type: "admit" | "replace" | "missing";
  /** Undefined if it is unknown. */
  readonly wasInLastBuild: boolean | undefined;
}

export interface Decision {
  /** Whether the path enters the build. One with an open question does, as it would if the user agreed. */
  includes(unit: UntrackedPath): boolean;
  readonly questions: readonly Question[];
}

/** Returns the path in `answers` that decides about `unit`. */
export function answeredPath(answers: Answers, { path, isEnvFile }: UntrackedPath): string | undefined {
  for (let one = path; ; one = posix.dirname(one)) {
    if (answers.has(one)) return one;
    if (isEnvFile || one === ".") return undefined;
  }
}

function answerFor(answers: Answers, unit: UntrackedPath): boolean | undefined {
  const path = answeredPath(answers, unit);
  return path === undefined ? undefined : answers.get(path);
}

export function decide(situation: Situation): Decision {
  const { deployer, present, missing, given, remembered, wasOfColleague } = situation;
  const isColleague = deployer === "colleague";
  const presentPaths = new Set(present.map(({ path }) => path));
  /** Undefined if the user must be asked. */
  const verdictOn = (unit: UntrackedPath): boolean | undefined => {
    const answer = answerFor(given, unit);
    if (answer !== undefined) return answer;
    const wasInLastBuild = situation.wasInLastBuild(unit.path);
    const earlier = answerFor(remembered, unit);
    // Saved files give the same build again, so that a change of a variable neither asks nor builds.
    if (situation.isSaved(unit.path)) {
      const isIncludedByDefault = !wasOfColleague && !unit.isEnvFile && earlier !== false;
      return wasOfColleague === undefined || isIncludedByDefault || wasInLastBuild !== false;
    }
    if (!unit.isEnvFile && (deployer === "job" || (deployer === "owner" && earlier !== false))) return true;
    // No step reads it, or it is a cache.
    if (!presentPaths.has(unit.path)) return false;
    // The running build can have a path that was left out before, as after a rollback that repaired the app.
    if (earlier !== undefined) return !earlier && wasInLastBuild ? undefined : earlier;
    return isColleague && wasInLastBuild === false && !situation.isNamed(unit.path) ? false : undefined;
  };
  const isMissed = (unit: UntrackedPath) => (isColleague || unit.isEnvFile) && answerFor(given, unit) !== false;
  const questionOf = (unit: UntrackedPath, type: Question["type"]): Question => ({
    ...unit,
    type,
    wasInLastBuild: situation.wasInLastBuild(unit.path),
  });
  const undecided = present.filter((unit) => verdictOn(unit) === undefined);
  return {
    includes: (unit) => verdictOn(unit) !== false,
    questions: [
      ...undecided.map((unit) => questionOf(unit, isColleague ? "replace" : "admit")),
      ...missing.filter(isMissed).map((unit) => questionOf(unit, "missing")),
    ],
  };
}
