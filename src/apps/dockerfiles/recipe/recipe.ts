/** What each language works out, and the helpers that they share. */

import { parse as parseToml } from "smol-toml";
import type { z } from "zod";
import { describeError } from "../../../env/log.ts";
import type { Note } from "../../../wherry_api/deploy/note.ts";
import { type Framework, secretFiles } from "../../compose/source_code/generated_dockerfile.ts";
import { DeployError } from "../../model/api/context.ts";
import type { ConversionSettings, Detected } from "../../model/settings/schema.ts";
import type { SourceTree } from "./source_tree.ts";

export interface Project extends SourceTree {
  readonly settings: ConversionSettings;
  readonly procfile: ReadonlyMap<string, string>;
  /** From --start-command or the Procfile. */
  readonly givenCommand: string | undefined;
  /** What the last deploy detected, if that was this language. */
  readonly earlier: Detected | undefined;
}

export interface Recipe {
  /** Such as "Node.js 24 with npm and Next.js". */
  readonly title: string;
  readonly version: string;
  /** From `versionAdviceOf`. */
  readonly versionAdvice?: string | undefined;
  /** Absent for a site that nginx serves. */
  readonly start?: Start;
  /** The start command with the scripts that it runs, if it has any. */
  readonly expandedCommand?: string;
  /** See `Detected`. */
  readonly ignoresStartScript?: boolean;
  /** See `Detected`. */
  readonly hasDefaultStorage?: boolean | undefined;
  /** See `Detected`. */
  readonly disablesPostgresTls?: boolean | undefined;
  /** The directory that nginx serves. */
  readonly site?: string;
  readonly port: number;
  /** The instructions up to the last stage's PORT, USER and CMD. */
  readonly lines: Lines;
  readonly user: string;
  /** Decides which variables the app gets for its databases, and which keys are generated for it. */
  readonly framework?: Framework | undefined;
  readonly notes?: readonly (Note | false)[];
}

export type Lines = readonly (string | false | undefined)[];

export interface Start {
  readonly command: string;
  /** What a guess rests on. Absent if the project or its owner has given the command. */
  readonly basis?: string;
}

/** The files are of this language, but nothing in them serves. Another language of the directory may. */
export class NothingToStartError extends DeployError {}

export const howToStart = 'Give the command with --start-command, or in a Procfile as "web: COMMAND"';

/** `guesses` has the best first. The last deploy's guess stays while its basis exists. */
export function chooseStart({ givenCommand, earlier }: Project, guesses: readonly Start[]): Start | undefined {
  if (givenCommand !== undefined) return { command: givenCommand };
  const kept = earlier?.start;
  return kept && guesses.some(({ basis }) => basis === kept.basis) ? kept : guesses[0];
}

/** Returns the port that the first text with one insists on, unless that text reads PORT. */
export function fixedPortIn(texts: readonly (string | undefined)[]): number | undefined {
  const pattern = /(?:\bport ?[=: ] ?|\.listen\( ?|(?:[" ]|0\.0\.0\.0):| -p )["']?(\d{4,5})\b/i;
  for (const text of texts) {
    if (/(env\w*\W{1,3}|\$\{?)PORT\b/i.test(text ?? "")) return undefined;
    const port = Number(pattern.exec(text ?? "")?.[1]);
    if (port <= 65_535 && ![3306, 5432, 6379, 27_017].includes(port)) return port;
  }
  return undefined;
}

/** Whether the path can be written into any instruction as it is. */
export const isPlainPath = (path: string): boolean => /^[\w@.][\w@./+-]*$/.test(path) && !path.includes("..");

/** Copies the files that the installation needs, or everything if a name is unusual. */
export function copyLines(paths: readonly string[]): string[] {
  if (!paths.every(isPlainPath)) return ["COPY . ."];
  const byDirectory = Map.groupBy(new Set(paths), (path) => (path.endsWith("/") ? path : path.replace(/[^/]*$/, "")));
  return [...byDirectory].map(([directory, group]) => `COPY ${group.join(" ")} ${directory || "./"}`);
}

/** Returns "RUN", with the mounts of the project's files with credentials. */
export function runWithSecrets(project: Project, ...ids: (keyof typeof secretFiles)[]): string {
  const mounts = ids
    .filter((id) => project.read(secretFiles[id]) !== undefined)
    .flatMap((id) => {
      // pnpm expands a variable, such as a token, only in the user's file.
      const hasVariables = id === "npmrc" && project.read(".npmrc")?.includes("${");
      const directories = id === "netrc" ? ["/root"] : hasVariables ? ["/app", "/root"] : ["/app"];
      return directories.map((directory) => `--mount=type=secret,id=${id},target=${directory}/${secretFiles[id]}`);
    });
  return ["RUN", ...mounts].join(" ");
}

export const argLines = (names: readonly string[]): string[] =>
  [...new Set(names)].sort().flatMap((name) => (/^[A-Za-z_]\w*$/.test(name) ? `ARG ${name}` : []));

/** The build arguments, and the variables that `texts` refer to as ${NAME}, such as a registry's token. */
export const argumentNames = ({ settings }: Project, ...texts: (string | undefined)[]): string[] => [
  ...Object.keys(settings.buildArgs ?? {}),
  ...[...texts.join("\n").matchAll(/\$\{(\w+)/g)].flatMap(([, name = ""]) => (settings.variables?.[name] ? name : [])),
];

export const aptCommand = (packages: readonly string[]): string =>
  `apt-get update && apt-get install -y --no-install-recommends ${packages.join(" ")} && rm -rf /var/lib/apt/lists/*`;

export const aptInstall = (packages: readonly string[]): string | false =>
  packages.length > 0 && `RUN ${aptCommand(packages)}`;

/** Debian 13 has moved names such as US/Eastern to a package that Debian 12 does not have. */
export const legacyTimeZones = `RUN grep -qE '^(9|1[0-2])\\.' /etc/debian_version || (${aptCommand(["tzdata-legacy"])})`;

export const addUser = "RUN useradd --uid 1000 --create-home app";

/** A new volume takes the owner of its directory in the image. */
export function ownedDirectories({ settings }: Project, user: string): string {
  const volumes = Object.entries(settings.volumes ?? {}).flatMap(([path, source]) =>
    /^[./]/.test(source) ? [] : path,
  );
  return `RUN ${jsonArray(["install", "-d", "-o", user, "-g", user, "/app", ...volumes.sort()])}`;
}

export const jsonArray = (words: readonly string[]) => `[${words.map((word) => JSON.stringify(word)).join(", ")}]`;

/** The lines must not contain a single quote. */
export const writeFile = (path: string, lines: Lines): string =>
  ["RUN printf '%s\\n'", ...lines.flatMap((line) => (line ? `'${line}'` : [])), `>${path}`].join(" \\\n    ");

/** Parses a JSON or TOML file. A missing file is an empty object. Throws DeployError. */
export function readManifest<Schema extends z.ZodType>(
  tree: SourceTree,
  path: string,
  schema: Schema,
): z.infer<Schema> {
  const text = tree.read(path);
  let value: unknown = {};
  try {
    if (text !== undefined) value = /\.json$|^composer\.lock$/.test(path) ? JSON.parse(text) : parseToml(text);
  } catch (error) {
    throw new DeployError(`${path} cannot be parsed: ${describeError(error).split("\n")[0]}. Correct the file`);
  }
  const result = schema.safeParse(value);
  if (result.success) return result.data;
  const [issue] = result.error.issues;
  throw new DeployError(`${path}: ${issue?.path.join(".") || "the content"} is invalid: ${issue?.message}`);
}
