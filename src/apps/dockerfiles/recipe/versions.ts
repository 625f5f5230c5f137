/** Chooses the version of a language. */
import intersects from "semver/ranges/intersects.js";
import minVersion from "semver/ranges/min-version.js";
import subset from "semver/ranges/subset.js";
import validRange from "semver/ranges/valid.js";
import { DeployError } from "../../model/api/context.ts";
import type { Project } from "./recipe.ts";

/** A range in npm's syntax, and where the project has written it. */
export type Requirement = readonly [source: string, range: string | undefined];

/**
 * Returns the version for the first requirement that the project has. The last deploy's version comes first, then
 * `preferred` in its order, and then the lowest that is allowed. Each has as many parts as those of `preferred`.
 */
export function chooseVersion(project: Project, preferred: readonly string[], requirements: readonly Requirement[]) {
  const [source, range = "*"] = requirements.find(([, text]) => text?.trim()) ?? [];
  const lowest = range.length < 200 && validRange(range) ? minVersion(range) : null;
  if (lowest === null)
    throw new DeployError(
      `${source} asks for the version ${JSON.stringify(range.slice(0, 60))}, which Wherry cannot match to an image. Use a number, such as ${preferred[0]}`,
    );
  const candidates = [project.earlier?.version ?? [], ...preferred].flat();
  const parts = preferred[0]?.split(".").length;
  return candidates.find((one) => intersects(range, one)) ?? [lowest.major, lowest.minor].slice(0, parts).join(".");
}

/**
 * Returns what to tell the owner after a failure, unless the project allows only `version`. `name` is the language's,
 * and `file` is where an owner sets the version.
 */
export function versionAdviceOf(name: string, version: string, requirements: readonly Requirement[], file: string) {
  const range = requirements.find(([, text]) => text?.trim())?.[1] ?? "*";
  if (subset(range, version)) return undefined;
  return `Wherry chose ${name} ${version}. If the app needs another version, set it in ${file}`;
}

/** Reads a file such as .nvmrc. */
export function versionFile(project: Project, path: string): Requirement {
  const lines = project.read(path)?.split("\n");
  return [path, lines?.map((line) => line.replace(/#.*/, "").trim()).find(Boolean)];
}

/** Reads the files of asdf and mise. `tool` is a regular expression. */
export const toolVersions = (project: Project, tool: string): Requirement[] =>
  [".tool-versions", "mise.toml"].map((path) => [
    path,
    new RegExp(`^(?:${tool})[ \\t=]+["']?(\\d[\\d.]*)`, "m").exec(project.read(path) ?? "")?.[1],
  ]);
