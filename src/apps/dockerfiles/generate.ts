/** Turns a directory of source code into a Dockerfile. It does no I/O. See DESIGN.md. */

import { posix } from "node:path";
import { type Note, noteOf } from "../../wherry_api/deploy/note.ts";
import {
  frameworkComment,
  generatedHeading,
  isPublicVariable,
  noPostgresTlsComment,
  startCommandComment,
} from "../compose/source_code/generated_dockerfile.ts";
import { parseProcfile, processArguments } from "../compose/source_code/procfile.ts";
import { ComposeError } from "../compose/syntax/compose_error.ts";
import { DeployError } from "../model/api/context.ts";
import type { ConversionSettings, Detected } from "../model/settings/schema.ts";
import { debugSourceLines, developmentNotes } from "./development.ts";
import { goRecipe } from "./go.ts";
import { javaRecipe } from "./java/java.ts";
import { hasOnlyMysqlDriver, missingDriverNotes } from "./java/jdbc_drivers.ts";
import { nodeRecipe } from "./node/node.ts";
import { nginxCommand, staticRecipe } from "./node/static_site.ts";
import { phpRecipe } from "./php/php.ts";
import { pythonRecipe } from "./python/python.ts";
import { jsonArray, NothingToStartError, type Project, type Recipe } from "./recipe/recipe.ts";
import {
  hugoAdvice,
  type Language,
  languageByMarker,
  languages,
  localEnvFiles,
  ownsFrontEnd,
  type SourceTree,
} from "./recipe/source_tree.ts";

export interface Generated {
  readonly dockerfile: string;
  /** What later deploys keep. */
  readonly detected: Detected;
  /** Two lines: what was found, and what runs. */
  readonly summary: readonly Note[];
  /** What would hurt, each with its fix. */
  readonly notes: readonly Note[];
}

/** `marker` is the file that the owner has chosen, such as package.json. Throws DeployError. */
export function generateDockerfile(tree: SourceTree, settings: ConversionSettings, marker?: string): Generated {
  const { startCommand, buildContext, target } = settings;
  if (buildContext || target)
    throw new DeployError(
      `${target ? "--target" : "--build-context"} needs a Dockerfile of your own. Remove it, or start from the output of wherry deploy --print-dockerfile`,
    );
  const procfile = procfileOf(tree);
  const project = {
    ...tree,
    settings,
    procfile,
    givenCommand: startCommand ?? procfile.get("web"),
    earlier: undefined,
  };
  const { language, recipe, skipped } = chooseRecipe(project, languageByMarker.get(marker ?? ""));
  const { version, versionAdvice, ignoresStartScript, start, site, user } = recipe;
  const others = [...procfile.keys()].filter((name) => name !== "web");
  if (start === undefined && others.length > 0)
    throw new DeployError(
      `the Procfile's ${others[0]} cannot run, because the image has only nginx and the site. Add a web line, or remove the Procfile`,
    );
  const port = settings.port ?? recipe.port;
  const lines = [
    generatedHeading,
    recipe.framework && frameworkComment(recipe.framework, hasOnlyMysqlDriver(tree)),
    recipe.disablesPostgresTls && noPostgresTlsComment,
    ...recipe.lines,
    ...(start ? debugSourceLines(project, recipe.expandedCommand ?? start.command) : []),
    `ENV PORT=${port}`,
    `EXPOSE ${port}`,
    `USER ${user}`,
    startCommand && startCommandComment + JSON.stringify(startCommand),
    `CMD ${jsonArray(processArguments(start?.command ?? nginxCommand))}`,
  ];
  const envFile = tree.paths.find((path) => /(^|\/)\.env\.(prod|production|staging)$/.test(path));
  const volumes = Object.keys(settings.volumes ?? {}).map((path) => posix.join(path, "/"));
  // What Laravel has in storage/ is its own output, and the index.php of a directory for uploads only hides its list.
  const isCode = (path: string) =>
    /\.([cm]?[jt]s|py|prisma)$|^(?!storage\/|var\/|.*uploads?\/index\.php).*\.php$/.test(path);
  const hiddenCode = tree.paths.find(
    (path) => isCode(path) && volumes.some((volume) => `/app/${path}`.startsWith(volume)),
  );
  const runs = start ? `Starts with: ${start.command}` : `nginx serves ${site === "." ? "the directory" : site}`;
  return {
    dockerfile: `${lines.filter((line) => typeof line === "string").join("\n")}\n`,
    detected: {
      language,
      version,
      ...(start?.basis && { start: { basis: start.basis, command: start.command } }),
      ...(ignoresStartScript && { ignoresStartScript }),
      ...(versionAdvice && { versionAdvice }),
      ...(recipe.hasDefaultStorage && { hasDefaultStorage: true }),
      ...(recipe.disablesPostgresTls && { disablesPostgresTls: true }),
    },
    summary: [
      noteOf`Detected: Detected ${recipe.title}. wherry deploy --print-dockerfile shows how it is built`,
      noteOf`StartCommand: ${runs}${others.length > 0 ? ` (the Procfile adds ${others.join(", ")})` : ""}`,
    ],
    notes: [
      start !== undefined &&
        envFile !== undefined &&
        noteOf`EnvFileInImage: ${envFile} is copied into the image. If it has secrets, list it in .dockerignore, and pass it with --env-file`,
      hiddenCode !== undefined &&
        noteOf`CodeInVolume: ${hiddenCode} is inside a volume, so later releases do not update it. Keep the data in a directory of its own, such as /data`,
      ...missingBuildVariables(project),
      ...(language === "java" ? missingDriverNotes(project) : []),
      ...(start ? developmentNotes(project, recipe.expandedCommand ?? start.command) : []),
      ...(recipe.notes ?? []),
      skipped !== undefined &&
        noteOf`UnbuiltLanguage: ${skipped} is not built, because the image has one language. If the app needs both, add a Dockerfile`,
    ].filter((note) => note !== false),
  };
}

/** Returns a note for each env file that stays out of the build, and has variables that a front end needs there. */
function missingBuildVariables({ paths, read, settings: { variables = {}, buildArgs } }: Project): Note[] {
  const given = { ...variables, ...buildArgs };
  const packages = paths.filter((path) => posix.basename(path) === "package.json");
  const files = packages.flatMap((path) => localEnvFiles.map((name) => posix.join(path, "..", name)));
  return files.flatMap((file) => {
    if (paths.includes(file)) return [];
    const names = read(file)?.match(/(?<=^(export )?)\w+(?= *=)/gm) ?? [];
    const unset = names.filter((name) => isPublicVariable(name) && !(name in given));
    // A PHP project's file also has the developer's key, database and debug mode.
    const flags = paths.includes("composer.json") ? unset.map((name) => `-e ${name}=VALUE`) : [`--env-file ${file}`];
    return unset.length > 0
      ? noteOf`UnsetBuildVariables: ${file} is not read, so the build lacks ${unset.join(", ")}. Add ${flags.join(" ")}`
      : [];
  });
}

function procfileOf(tree: SourceTree): Map<string, string> {
  try {
    return parseProcfile(tree.read("Procfile") ?? "");
  } catch (error) {
    throw error instanceof ComposeError ? new DeployError(error.message) : error;
  }
}

const recipes = {
  node: nodeRecipe,
  python: pythonRecipe,
  go: goRecipe,
  php: phpRecipe,
  java: javaRecipe,
  static: staticRecipe,
};

const programs: Partial<Record<Language, RegExp>> = {
  node: /(^|\s)(node|np[mx]|pnpm|yarn|bun|tsx|next)\s/,
  python: /(^|\s)(python3?|gunicorn|uvicorn|daphne|hypercorn|waitress-serve|flask|fastapi|uv|poetry)(\s|$)/,
  go: /^(\.\/)?bin\/[\w-]+(\s|$)/,
  php: /(^|[\s/])(php|composer|heroku-php-\w+|apache2-foreground|start-apache)(\s|$)/,
  java: /(^|[\s/])(java|mvnw?|gradlew?)\s/,
};

function chooseRecipe(project: Project, chosen: Language | undefined) {
  const markerOf = (language: Language) =>
    [...languageByMarker].find(([file, one]) => one === language && project.has(file))?.[0];
  const present = languages.filter(markerOf);
  const coded = present.filter((language) => language !== "static");
  const { detected } = project.settings;
  // A site that has gained a package.json may now be the source of a build.
  const kept = (coded.every(ownsFrontEnd) ? present : coded).find((language) => language === detected?.language);
  const named = coded.filter((language) => programs[language]?.test(project.givenCommand ?? ""));
  const apps = coded.some(ownsFrontEnd) ? coded.filter((language) => language !== "node") : coded;
  const only = chosen ?? kept ?? (named.length === 1 ? named[0] : undefined);
  const candidates = only ? [only] : apps.length > 0 ? apps : present;
  const problems: string[] = [];
  const found = candidates.flatMap((language): { language: Language; recipe: Recipe } | [] => {
    try {
      const earlier = detected?.language === language ? detected : undefined;
      return { language, recipe: recipes[language]({ ...project, earlier }, chosen !== undefined) };
    } catch (error) {
      if (!(error instanceof NothingToStartError)) throw error;
      problems.push(error.message);
      return [];
    }
  });
  const [first, second] = found;
  if (second !== undefined)
    throw new DeployError(
      `${found.map(({ language }) => markerOf(language)).join(" and ")} could each be the app. Choose one with -f, or as a Git source's path`,
    );
  if (first === undefined) {
    const advice = [
      present.includes("static") && "If the files are a finished site, choose index.html with -f",
      !only && apps.length < coded.length && "If package.json is the app, choose it with -f",
      project.has("config.toml") && project.paths.some((path) => path.startsWith("content/")) && hugoAdvice,
    ];
    throw new DeployError(
      [...problems, ...advice].filter(Boolean).join(". ") ||
        "the project's files are listed in .gitignore or .dockerignore. Remove them there",
    );
  }
  const isTooling = (language: Language) => ownsFrontEnd(first.language) && ["node", "python"].includes(language);
  const skipped = coded.find((language) => language !== first.language && !isTooling(language));
  return { ...first, skipped: chosen === undefined && skipped !== undefined ? markerOf(skipped) : undefined };
}
