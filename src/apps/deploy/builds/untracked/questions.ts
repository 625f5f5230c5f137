/** The wording of the questions about untracked files, and the values of `--allow` that answer them. */
import { posix } from "node:path";
import { DeployError } from "../../context.ts";
import type { Hazard } from "../../plan/hazard.ts";
import type { Answers, Question } from "./decide.ts";

const withPrefix = "build-with:";
const withoutPrefix = "build-without:";
/** Also deploys a colleague's version of a mounted file. */
export const replacePrefix = "replace:";

/** Many files, such as those that a compiler puts beside their sources, get one question together. */
const maxQuestions = 10;

/** Returns the path that a value of `--allow` names, and whether it lets that into the build. */
export function parseAnswer(id: string): { readonly path: string; readonly isIncluded: boolean } | undefined {
  const prefix = [withPrefix, withoutPrefix, replacePrefix].find((one) => id.startsWith(one));
  if (prefix === undefined || id === prefix) return undefined;
  return { path: posix.normalize(id.slice(prefix.length)).replace(/\/$/, ""), isIncluded: prefix !== withoutPrefix };
}

/** Throws DeployError if two values contradict each other. */
export function parseAnswers(allow: readonly string[]): Answers {
  const answers = new Map<string, boolean>();
  for (const { path, isIncluded } of allow.flatMap((id) => parseAnswer(id) ?? [])) {
    if (answers.get(path) === !isIncluded)
      throw new DeployError({ because: `--allow asks for a build both with and without ${path}. Give only one` });
    answers.set(path, isIncluded);
  }
  return answers;
}

export const includingId = (path: string, isColleague: boolean): string =>
  (isColleague ? replacePrefix : withPrefix) + path;

export function namesOf(paths: readonly string[]): string {
  const more = paths.length - maxQuestions;
  return paths.slice(0, maxQuestions).join(", ") + (more > 0 ? ` and ${more} more` : "");
}

export function hazardsOf(questions: readonly Question[]): Hazard[] {
  const groups = Map.groupBy(questions, ({ type, isEnvFile }) => `${type} ${isEnvFile}`);
  return [...groups.values()].flatMap((group) => {
    const [first] = group;
    if (first === undefined || first.isEnvFile || group.length <= maxQuestions)
      return group.map((question) => hazardOf(question, question.path));
    return hazardOf({ ...first, path: "." }, namesOf(group.map(({ path }) => path)));
  });
}

function hazardOf({ type, path, isEnvFile }: Question, name: string): Hazard {
  const alternativeId = withoutPrefix + path;
  switch (type) {
    case "admit":
      return {
        id: withPrefix + path,
        kind: "build",
        message: `the Dockerfile may copy ${name} into the image, although Git does not track that env file. Anyone who gets the image can read it, and so can visitors if the app serves its directory`,
        remedy: `It is safer to leave it out. Give the app its variables with --env-file ${path}, and the build its own with --build-arg NAME=VALUE`,
        alternativeId,
      };
    case "replace":
      return {
        id: replacePrefix + path,
        kind: "build",
        message: `the app's last build had ${name}, which Git does not track, so yours may be another`,
        remedy: isEnvFile
          ? "With yours, the app may get development values. Without it, the app loses the values that it has now, unless its owner saves them with --env-file"
          : "Use yours if it is a build's output, but not if it has your own settings. Without it, the app may not work",
        alternativeId,
      };
    case "missing":
      return {
        id: alternativeId,
        kind: "build",
        message: `the app's last build had ${name}, which Git does not track and this build would lack`,
        remedy: isEnvFile
          ? "Deploy from a directory that has it, or give the app its variables with --env-file, and the build its own with --build-arg"
          : "If it is a build's output, create it first",
      };
  }
}
