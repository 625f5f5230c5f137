/** The wording of the questions about untracked files, and the values of `--allow` that answer them. */
import { posix } from "node:path";
import { DeployError } from "../../../model/api/context.ts";
import type { Hazard } from "../../../model/objects/hazard.ts";
import type { Answers, Question } from "./decide.ts";

const withPrefix = "build-with:";
const withoutPrefix = "build-without:";
/** Also deploys a colleague's version of a mounted file. */
export const replacePrefix = "replace:";

/** More files, such as those that a compiler puts beside their sources, are not all named. */
const maxNames = 10;

export interface Answer {
  readonly path: string;
  readonly isIncluded: boolean;
}

/** Returns the paths that a value of `--allow` names, and whether it lets them into the build. */
export function parseAnswer(id: string): Answer[] {
  const prefix = [withPrefix, withoutPrefix, replacePrefix].find((one) => id.startsWith(one));
  if (prefix === undefined) return [];
  const paths = id
    .slice(prefix.length)
    .split(/(?<!\\),/)
    .filter(Boolean);
  return paths.map((path) => ({
    path: posix.normalize(path.replaceAll("\\,", ",")).replace(/\/$/, ""),
    isIncluded: prefix !== withoutPrefix,
  }));
}

const listOf = (paths: readonly string[]) => paths.map((path) => path.replaceAll(",", "\\,")).join(",");

/** Throws DeployError if two values contradict each other. */
export function parseAnswers(allow: readonly string[]): Answers {
  const answers = new Map<string, boolean>();
  for (const { path, isIncluded } of allow.flatMap(parseAnswer)) {
    if (answers.get(path) === !isIncluded)
      throw new DeployError({ because: `--allow asks for a build both with and without ${path}. Give only one` });
    answers.set(path, isIncluded);
  }
  return answers;
}

export const includingId = (path: string, isColleague: boolean): string =>
  (isColleague ? replacePrefix : withPrefix) + listOf([path]);

export function namesOf(paths: readonly string[]): string {
  const more = paths.length - maxNames;
  return paths.slice(0, maxNames).join(", ") + (more > 0 ? ` and ${more} more` : "");
}

const pathsOf = (questions: readonly Question[]) => questions.map(({ path }) => path).sort();

/** Returns at most two hazards: one for all paths that the checkout has, and one for all that it lacks. */
export function hazardsOf(questions: readonly Question[], gitProblem: string | undefined): Hazard[] {
  const present = questions.filter(({ type }) => type !== "missing");
  const missing = questions.filter(({ type }) => type === "missing");
  const hazards: Hazard[] = [];
  if (present.length > 0) hazards.push(presentHazard(present, gitProblem));
  if (missing.length > 0)
    hazards.push({
      // "." would also answer for the present paths.
      id: withoutPrefix + (present.length > 0 ? listOf(pathsOf(missing)) : shortListOf(missing)),
      kind: "build",
      message: `the app's last build had ${namesOf(pathsOf(missing))}, which Git does not track and this build would lack`,
      remedy: missing.some(({ isEnvFile }) => isEnvFile)
        ? "Deploy from a directory that has it, or give the app its variables with --env-file, and the build its own with --build-arg"
        : "If it is a build's output, create it first",
    });
  return hazards;
}

/** The project's directory stands for many paths, but never for an env file. */
function shortListOf(questions: readonly Question[]): string {
  const envFiles = questions.filter(({ isEnvFile }) => isEnvFile);
  return listOf(questions.length - envFiles.length > maxNames ? [".", ...pathsOf(envFiles)] : pathsOf(questions));
}

function presentHazard(questions: readonly Question[], gitProblem: string | undefined): Hazard {
  const isColleague = questions.some(({ type }) => type === "replace");
  const hasEnvFile = questions.some(({ isEnvFile }) => isEnvFile);
  const running = pathsOf(questions.filter(({ wasInLastBuild }) => wasInLastBuild));
  const unknown = pathsOf(questions.filter(({ wasInLastBuild }) => wasInLastBuild === undefined));
  const copying = `the Dockerfile may copy ${namesOf(pathsOf(questions))} into the image`;
  const sentences = [
    gitProblem === undefined
      ? `${copying}, which Git does not track`
      : `${copying}, and Git cannot tell which files it tracks (${gitProblem})`,
  ];
  if (hasEnvFile && !isColleague)
    sentences.push(
      "Anyone who gets the image can read an env file, and so can visitors if the app serves its directory",
    );
  if (running.length > 0)
    sentences.push(`The running image was built with ${namesOf(running)}, so the app may depend on that`);
  if (unknown.length > 0 && gitProblem === undefined)
    sentences.push(`The running image may have been built with ${namesOf(unknown)}`);
  const list = shortListOf(questions);
  return {
    id: (isColleague ? replacePrefix : withPrefix) + list,
    kind: "build",
    message: sentences.join(". "),
    remedy: isColleague ? colleagueRemedy(questions) : ownerRemedy(hasEnvFile),
    alternativeId: withoutPrefix + list,
  };
}

const ownerRemedy = (hasEnvFile: boolean) =>
  hasEnvFile
    ? "It is safer to leave an env file out. Give the app its variables with --env-file, and the build its own with --build-arg NAME=VALUE"
    : "An earlier deploy has left it out, but without it the app may not work";

function colleagueRemedy(questions: readonly Question[]): string {
  const sentences: string[] = [];
  if (questions.some(({ isEnvFile }) => !isEnvFile))
    sentences.push(
      "Use yours if it is a build's output, but not if it has your own settings. Without it, the build or the app may not work",
    );
  if (questions.some(({ isEnvFile }) => isEnvFile))
    sentences.push(
      "With your env file, the app may get development values. Without it, the app loses the values that it has now, unless its owner saves them with --env-file",
    );
  return sentences.join(". ");
}
