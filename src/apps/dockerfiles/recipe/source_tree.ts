/** The view of a project that the generator gets. */
import { posix } from "node:path";
import { IgnoreRules, rulesForSource } from "../../builds/context/dockerignore.ts";
import { GitIgnore, needsDotEnv } from "../../builds/context/gitignore.ts";
import { BuildFailed } from "../../builds/protocol.ts";
import { DeployError } from "../../model/api/context.ts";
import { decodeText } from "../../model/api/text.ts";
import type { DeployInput } from "../../model/deploy_input.ts";
import { javaFiles } from "./java_files.ts";
import { phpFiles } from "./php_files.ts";

export const languages = ["node", "python", "go", "php", "java", "static"] as const;
export type Language = (typeof languages)[number];

/** The files that make a directory a project, with the surest first. With -f, each one chooses its language. */
export const languageByMarker: ReadonlyMap<string, Language> = new Map([
  ["composer.json", "php"],
  ["pom.xml", "java"],
  ["build.gradle.kts", "java"],
  ["build.gradle", "java"],
  ["settings.gradle.kts", "java"],
  ["settings.gradle", "java"],
  ["index.php", "php"],
  ["public/index.php", "php"],
  ["public_html/index.php", "php"],
  ["web/index.php", "php"],
  ["package.json", "node"],
  ["pyproject.toml", "python"],
  ["requirements.txt", "python"],
  ["Pipfile", "python"],
  ["go.mod", "go"],
  ["index.html", "static"],
]);

/** Returns the marker that a file's path ends in. The project's directory is what precedes it. */
export const markerAtEndOf = (path: string): string | undefined =>
  [...languageByMarker.keys()].findLast((marker) => `/${path}`.endsWith(`/${marker}`));

/** Beside these languages, a package.json only builds assets, and an index.html is one of the app's pages. */
export const ownsFrontEnd = (language: Language | undefined): boolean => language === "php" || language === "java";

const runHugo = "Run hugo, and deploy its output: wherry deploy public --name NAME";
/** Other tools have a file of that name too, so it stops no build. */
export const hugoAdvice = `config.toml may belong to a Hugo site. ${runHugo}`;

const writeDockerfile = "Add a Dockerfile";
/** Such a project often has a package.json or an index.html too, which is not the app. */
const otherProjects: readonly (readonly [file: RegExp, name: string, advice: string])[] = [
  [
    /^Gemfile$/,
    "Ruby",
    `${writeDockerfile}. Rails writes one: bundle add dockerfile-rails && bin/rails generate dockerfile`,
  ],
  [/^mix\.exs$/, "Elixir", `${writeDockerfile}. Phoenix writes one: mix phx.gen.release --docker`],
  [/^Cargo\.toml$/, "Rust", `${writeDockerfile}. docker init writes one`],
  [/\.(csproj|fsproj|sln)$/, ".NET", `${writeDockerfile}. docker init writes one`],
  [/^deno\.jsonc?$/, "Deno", `${writeDockerfile}, for example on the image denoland/deno`],
  [/^hugo\.(toml|ya?ml)$/, "Hugo", runHugo],
];

/** `names` are the files directly in the directory. Returns what was found and what to do. */
export function describeOtherProject(names: readonly string[]): string | undefined {
  if (names.includes("Gemfile") && names.includes("_config.yml"))
    return "_config.yml belongs to a Jekyll site. Run jekyll build, and deploy its output: wherry deploy _site --name NAME";
  for (const [pattern, name, advice] of otherProjects) {
    const file = names.find((one) => pattern.test(one));
    if (file !== undefined)
      return `${file} belongs to a ${name} project, which Wherry cannot build by itself. ${advice}`;
  }
  return undefined;
}

/** These stay out of the build, although a front end takes its variables from them. */
export const localEnvFiles = [".env", ".env.local", ".env.production.local"];

const readPatterns = [
  /(^|\/)(\.gitignore|package\.json)$/,
  /^(Procfile|Pipfile(\.lock)?|go\.mod|runtime\.txt|index\.html|angular\.json|\.?[\w-]+\.toml|prisma\/schema\.prisma)$/,
  /^\.(dockerignore|nvmrc|node-version|python-version|tool-versions|npmrc|yarnrc\.yml|netrc)$/,
  /^(package-lock\.json|npm-shrinkwrap\.json|pnpm-(lock|workspace)\.yaml|(yarn|bun|uv|poetry)\.lock)$/,
  /^([\w.-]*requirements[\w.-]*|requirements\/[\w.-]+)\.(txt|in)$/,
  /^((src|bin|server|scripts)\/)?[\w.-]+\.[cm]?[jt]s$|^bin\/www$/,
  /^(?!(.*\/)?(tests?|migrations|docs|examples?|scripts|site-packages)\/)(\w+\/){0,3}\w+\.py$/,
  /^(cmd\/([\w.-]+\/)?)?[\w.-]+\.go$/,
  ...phpFiles,
  ...javaFiles,
];

/** Whether the generator may read the file's content. Of any other file it sees only the path. */
export const isReadByGenerator = (path: string): boolean =>
  localEnvFiles.includes(posix.basename(path)) || readPatterns.some((pattern) => pattern.test(path));

export interface SourceTree {
  /** The files that reach the build, sorted. */
  readonly paths: readonly string[];
  has(path: string): boolean;
  /** Also reads a file that stays out of the build, such as .npmrc. */
  read(path: string): string | undefined;
}

export function sourceTreeOf(
  { files, unloadedPaths = [], ignoredPaths }: Pick<DeployInput, "files" | "unloadedPaths" | "ignoredPaths">,
  directory: string,
): SourceTree {
  const prefix = posix.join(directory, "./").replace(/^\.\/$/, "");
  const all = [...files.keys(), ...unloadedPaths].flatMap((path) =>
    path.startsWith(prefix) && !ignoredPaths?.includes(path) ? path.slice(prefix.length) : [],
  );
  const read = (path: string) => {
    const file = isReadByGenerator(path) ? files.get(prefix + path) : undefined;
    return file && decodeText(file.bytes);
  };
  const rules = new GitIgnore("", { keepsDotEnv: needsDotEnv(read("composer.json")) });
  for (const path of all.filter((one) => !ignoredPaths && posix.basename(one) === ".gitignore"))
    rules.add(path.replace(/\/?\.gitignore$/, ""), read(path) ?? "");
  const hasPhp = all.some((path) => path.endsWith(".php"));
  const dockerRules = dockerRulesOf(rulesForSource(read(".dockerignore") ?? "", hasPhp));
  const paths = new Set(all.filter((path) => !rules.excludes(path) && !dockerRules.excludes(path)).sort());
  return { paths: [...paths], has: (path) => paths.has(path), read };
}

function dockerRulesOf(text: string): IgnoreRules {
  try {
    return new IgnoreRules(text);
  } catch (error) {
    throw error instanceof BuildFailed ? new DeployError(error.message) : error;
  }
}
