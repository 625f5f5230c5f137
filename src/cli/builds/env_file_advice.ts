/** Finds out whether an app would lack variables if its build left out its env files, and says what to do. */
import { posix } from "node:path";
import { parseEnvFile } from "../../apps/compose/syntax/env_file.ts";
import { namesOf } from "../../apps/load/builds/untracked/questions.ts";
import type { Selection } from "../../apps/load/builds/untracked/selection.ts";
import type { Cli } from "../cli.ts";
import { projectFiles } from "../compose/files.ts";

export interface AppVariables {
  /** The names of the variables that the app gets without any file in its image. */
  readonly names: ReadonlySet<string>;
  /** Those of `names` that Wherry has set, and that an env file may replace. */
  readonly defaultNames?: readonly string[];
  /** The absolute paths of the env files whose variables it gets. */
  readonly files: readonly string[];
  /** Whether the command's --env-file sets a container's variables. For a Compose file, it only fills in `${NAME}`. */
  readonly takesEnvFile: boolean;
}

export interface VariableAdvice {
  readonly remedy: string;
  readonly losesVariables: boolean;
  /** The values of --env-file that give the app what it would lack. */
  readonly envFiles: readonly string[];
  /** The values of -e that turn off the debugging in those files, which the deploy would ask about next. */
  readonly overrides: readonly string[];
}

const forBuild = "If a build step needs a variable, give it with --build-arg NAME=VALUE";
const forBuildStage =
  "A build stage copies the file, and --env-file does not reach a build. If the build reads its variables, as a front end's does, let the file in, or give each with --build-arg NAME=VALUE and an ARG line";

/** Returns undefined if the owner is asked about no env file, or if one cannot be read. */
export async function adviseOnVariables(
  cli: Cli,
  directory: string,
  { questions, pathsOfBuildSteps }: Selection,
  app: AppVariables,
): Promise<VariableAdvice | undefined> {
  const asked = questions.filter(({ type, isEnvFile }) => type === "admit" && isEnvFile).map(({ path }) => path);
  const files = forProduction(asked.sort()).map((path) => posix.join(directory, path));
  if (files.length === 0) return undefined;
  const variables = await variablesIn(
    cli,
    files.filter((file) => !app.files.includes(file)),
  ).catch(() => undefined);
  if (variables === undefined) return undefined;
  const names = Object.keys(variables);
  const lacking = names.filter((name) => !app.names.has(name));
  const isReadByBuild = asked.some((path) => pathsOfBuildSteps.includes(path));
  if (lacking.length === 0) {
    const remedy = isReadByBuild
      ? `The running app gets the variables already. ${forBuildStage}`
      : `The app has the variables already, from --env-file or its settings, so it is safer to leave an env file out. ${forBuild}`;
    return { remedy, losesVariables: false, envFiles: [], overrides: [] };
  }
  const way = app.takesEnvFile
    ? "with --env-file"
    : "with env_file in its Compose file, because --env-file only fills in that file";
  // The file may have development values, which must not replace those that the app has.
  const replacesValues = names.some((name) => app.names.has(name) && !app.defaultNames?.includes(name));
  const isOffered = app.takesEnvFile && app.files.length === 0 && !replacesValues;
  const loss = `lacks ${namesOf(lacking)}, unless you give it the variables ${way}`;
  return {
    remedy: isReadByBuild
      ? `${forBuildStage}. Without the file, the running app also ${loss}`
      : `It is safer to leave an env file out, but the app then ${loss}. ${forBuild}`,
    losesVariables: true,
    envFiles: isOffered ? files.map((file) => posix.relative(cli.env.workingDirectory, file)) : [],
    overrides: isOffered ? withDebuggingOff(variables) : [],
  };
}

/** Each value has the spelling that the app already understands. */
const offValues = new Map([
  ["1", "0"],
  ["true", "false"],
  ["True", "False"],
  ["on", "off"],
]);

const withDebuggingOff = (variables: Readonly<Record<string, string>>): string[] =>
  Object.entries(variables).flatMap(([name, value]) =>
    /^((APP|DJANGO|FLASK)_)?DEBUG$/.test(name) && offValues.has(value) ? `${name}=${offValues.get(value)}` : [],
  );

/** A file for one machine, such as .env.local, counts only if the project has no other. */
function forProduction(paths: readonly string[]): string[] {
  const candidates = paths.filter((path) => !/test|dev|staging|^\.envrc$/.test(posix.basename(path)));
  const shared = candidates.filter((path) => !path.endsWith(".local"));
  return shared.length > 0 ? shared : candidates;
}

async function variablesIn(cli: Cli, files: readonly string[]): Promise<Record<string, string>> {
  const variables: Record<string, string> = {};
  for (const file of files) {
    const text = (await projectFiles(cli).readText(file)) ?? "";
    Object.assign(variables, parseEnvFile(text, file, {}, { earlierValues: variables }));
  }
  return variables;
}
