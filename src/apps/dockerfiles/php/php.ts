/** Builds a PHP project, and serves it with Apache. */
import { posix } from "node:path";
import { noteOf } from "../../../wherry_api/deploy/note.ts";
import { debugSourceComment, droppedRulesComment } from "../../compose/source_code/exposures.ts";
import { nodeVersion } from "../node/node.ts";
import { installLines, managerLines, managerOf, readPackageJson } from "../node/node_packages.ts";
import {
  addUser,
  aptInstall,
  argLines,
  argumentNames,
  fixedPortIn,
  jsonArray,
  ownedDirectories,
  type Project,
  type Recipe,
  runWithSecrets,
} from "../recipe/recipe.ts";
import { versionAdviceOf } from "../recipe/versions.ts";
import { apacheLines, htaccessLine, startOf } from "./apache.ts";
import { allowedVersions, composerLines, readComposer } from "./composer.ts";
import { debian11Sources, extensionLines, schemaClientLine } from "./extensions.ts";
import { frameworkOf } from "./frameworks.ts";
import { dotEnvLines, ignoredSettingsNote } from "./local_settings.ts";

export function phpRecipe(project: Project): Recipe {
  const composer = readComposer(project);
  const framework = frameworkOf(project, composer);
  const { start, root, droppedRules, notes } = startOf(project, framework !== undefined);
  const allowed = allowedVersions(project, composer);
  const version = allowed.find((one) => one === project.earlier?.version) ?? allowed[0];
  const usesComposer = project.has("composer.json");
  const packages = composerLines(project, composer, version);
  const assets = assetsOf(project);
  const inRoot = (name: string) => posix.join(root ?? ".", name);
  const hasFrontController =
    project.has(inRoot("index.php")) &&
    (framework !== undefined || (!project.has(inRoot(".htaccess")) && (usesComposer || root !== "./")));
  const lines = [
    usesComposer && "FROM composer:2 AS composer",
    assets?.image,
    `FROM php:${version}-apache AS base`,
    ...(version < "8.1" ? debian11Sources : []),
    ...extensionLines(project, composer),
    schemaClientLine(project),
    !version.startsWith("8.5") && "RUN docker-php-ext-enable opcache",
    ...apacheLines(hasFrontController, framework !== undefined),
    usesComposer && "COPY --from=composer /usr/bin/composer /usr/bin/",
    framework && `ENV ${framework.environment}`,
    "WORKDIR /app",
    "",
    "FROM base AS build",
    "ENV COMPOSER_ALLOW_SUPERUSER=1 COMPOSER_NO_INTERACTION=1",
    ...(assets?.tools ?? []),
    ...argLines(argumentNames(project)),
    ...packages.install,
    ...(assets?.install ?? ["COPY . ."]),
    ...(framework?.prepare ?? dotEnvLines(project, composer)),
    ...packages.finish,
    assets?.build,
    ...(framework?.buildLines ?? []),
    "# Apache itself sees only HTTP, so a rule that redirects to HTTPS must ask the proxy.",
    htaccessLine,
    "",
    "FROM base",
    addUser,
    ownedDirectories(project, "app"),
    "COPY --from=build --chown=app:app /app .",
    project.has(inRoot(".user.ini")) && `COPY ${inRoot(".user.ini")} $PHP_INI_DIR/conf.d/zz-user.ini`,
    ...(framework?.defaults ?? []),
    framework && "# These steps need the app's variables and volumes, which the build does not have.",
    framework && `ENTRYPOINT ${jsonArray(["/bin/sh", "-c", `${framework.start}; exec "$@"`, "sh"])}`,
    /^[^/#*\n]*define\(\s*["']YII_DEBUG["'],\s*true/m.test(project.read("web/index.php") ?? "") &&
      debugSourceComment("YII_DEBUG in web/index.php"),
    droppedRules && droppedRulesComment(droppedRules),
  ];
  const tools = [usesComposer && "Composer", framework?.name].filter(Boolean).join(" and ");
  return {
    title: `PHP ${version}${tools && ` with ${tools}`}`,
    versionAdvice: versionAdviceOf("PHP", version, [["composer.json", allowed.join(" || ")]], ".php-version"),
    port: (root === undefined ? fixedPortIn([start.command]) : undefined) ?? 8080,
    version,
    start,
    lines,
    user: "app",
    framework: framework?.id,
    hasDefaultStorage: framework?.hasDefaultStorage,
    notes: [
      ...notes,
      assets?.note ?? false,
      ...(framework?.notes ?? [ignoredSettingsNote(project)]),
      version < "8.3" &&
        noteOf`OldPhp: the app runs on PHP ${version}, which gets no security fixes${version < "8.1" ? ", and neither does its Debian 11" : ""}. Require 8.3 or later in composer.json, and run composer update`,
    ],
  };
}

/** Node.js joins the stage with PHP, because assets import from vendor, and some of Vite's plugins run artisan. */
function assetsOf(project: Project) {
  if (!project.has("package.json")) return undefined;
  const manifest = readPackageJson(project);
  // Projects with Laravel Mix often commit what it has built.
  const names = project.has("public/mix-manifest.json") ? ["build"] : ["build", "production", "prod"];
  const script = names.find((name) => manifest.scripts[name]);
  if (script === undefined) return undefined;
  const manager = managerOf(project, manifest);
  const { version } = nodeVersion({ ...project, earlier: undefined }, manifest);
  return {
    note: manager.note,
    image: `FROM node:${version}-slim AS node`,
    tools: [
      "COPY --from=node /usr/local /usr/local",
      aptInstall(manager.needsCompiler ? ["python3"] : []),
      ...managerLines(manager),
    ],
    install: installLines(project, manifest, manager),
    build: `${runWithSecrets(project, "npmrc", "yarnrc")} ${manager.name} run ${script} && rm -rf node_modules`,
  };
}
