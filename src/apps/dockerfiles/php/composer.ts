/** Reads composer.json and its lock file, chooses the version of PHP, and installs the packages. */
import { posix } from "node:path";
import satisfies from "semver/functions/satisfies.js";
import intersects from "semver/ranges/intersects.js";
import validRange from "semver/ranges/valid.js";
import { z } from "zod";
import { DeployError } from "../../model/api/context.ts";
import { copyLines, type Project, readManifest, runWithSecrets } from "../recipe/recipe.ts";
import { toolVersions, versionFile } from "../recipe/versions.ts";

/** PHP writes an empty object as []. */
const mapOf = <Value extends z.ZodType>(value: Value) =>
  z.preprocess((one) => (Array.isArray(one) ? { ...one } : (one ?? {})), z.record(z.string(), value));
const links = { require: mapOf(z.string()), provide: mapOf(z.string()), replace: mapOf(z.string()) };
const ComposerJson = z.object({
  ...links,
  config: z.object({ platform: mapOf(z.union([z.string(), z.literal(false)])) }).catch({ platform: {} }),
  scripts: mapOf(z.unknown()),
  repositories: mapOf(z.object({ type: z.string(), url: z.string() }).catch({ type: "", url: "" })),
});
const ComposerLock = z.object({ packages: z.array(z.object({ name: z.string(), ...links })).default([]) });

export function readComposer(project: Project) {
  // A lock file that stays out of the build decides nothing.
  const sent = { ...project, read: (path: string) => (project.has(path) ? project.read(path) : undefined) };
  const manifest = readManifest(sent, "composer.json", ComposerJson);
  const locked = readManifest(sent, "composer.lock", ComposerLock).packages;
  const packages = [{ ...manifest, name: "composer.json" }, ...locked];
  const uses = (name: string) => packages.some((one) => one.name === name || Object.hasOwn(one.require, name));
  return { ...manifest, packages, uses };
}
export type Composer = ReturnType<typeof readComposer>;

/** Translates a constraint of Composer's into npm's syntax. Returns null if it is invalid. */
function rangeOf(constraint: string): string | null {
  const range = constraint
    .replace(/(!=|<>)\s*[\d.]+|@\w+|-(dev|stable|alpha|beta|rc)[\d.]*/gi, "")
    .replace(/(\d+\.\d+\.\d+)\.[\d*]+/g, "$1")
    .replace(/~\s*v?(\d+\.\d+)(?![\d.])/g, "^$1")
    .replace(/(>|<=)\s*v?(\d+\.\d+)(?![\d.])/g, "$1$2.0")
    .replace(/\|\|?/g, "||")
    .replaceAll("==", "=")
    .replaceAll(",", " ");
  return constraint.length < 200 ? validRange(range) : null;
}

const rangesOf = ({ packages }: Composer) =>
  packages.flatMap(({ name, require }) => {
    const text = require.php ?? require["php-64bit"];
    return text === undefined ? [] : { name, text, range: rangeOf(text) };
  });

/** The best comes first. The image of 8.6 has neither mbstring nor pecl. */
const versions = ["8.4", "8.3", "8.5", "8.2", "8.1", "8.0", "7.4"];

/** Returns the versions that the project and all its packages allow, with the best first. Throws if there is none. */
export function allowedVersions(project: Project, composer: Composer): [string, ...string[]] {
  const platform = composer.config.platform.php || "";
  // An old platform is the least that the project supports, and no reason to run an image without security fixes.
  const platformRange = /^([57]|8\.[012])\b/.test(platform) ? `>=${platform}` : platform;
  const [file, pinned] =
    [
      versionFile(project, ".php-version"),
      ...toolVersions(project, "php"),
      ["config.platform.php in composer.json", platformRange] as const,
    ].find(([, text]) => text) ?? [];
  const pin = pinned ? [{ name: file, text: pinned, range: rangeOf(pinned) }] : [];
  let allowed = versions;
  const causes: string[] = [];
  for (const { name, text, range } of [...pin, ...rangesOf(composer)]) {
    const left = allowed.filter((one) => range !== null && intersects(range, one));
    if (left.length < allowed.length) causes.push(`${name} asks for PHP ${JSON.stringify(text.slice(0, 60))}`);
    allowed = left;
  }
  const [best, ...others] = allowed;
  if (best !== undefined) return [best, ...others];
  throw new DeployError(
    `no version of PHP from 7.4 to 8.5 fits, because ${causes.join(", and ")}. Change that or run composer update, or add a Dockerfile`,
  );
}

/** `install` needs only the manifests, if possible. `finish` follows the code, and runs its scripts. */
export function composerLines(project: Project, composer: Composer, version: string) {
  if (!project.has("composer.json")) return { install: [], finish: [] };
  const run = runWithSecrets(project, "composer");
  const hasDirectory = (directory: string) => project.paths.some((path) => path.startsWith(directory));
  const localDirectories = Object.values(composer.repositories)
    .filter(({ type }) => type === "path" || type === "artifact")
    .map(({ url }) => posix.join(url.replace(/[^/]*[*?{[].*/, ""), "./"));
  // The image has the newest patch, which a constraint such as "8.3.6" would refuse.
  const hasPatchLimit = rangesOf(composer).some(({ range }) => !satisfies(`${version}.999`, range ?? "*"));
  const flags = `--no-dev${hasPatchLimit ? " --ignore-platform-req=php+" : ""}`;
  const hasEarlyScript = "pre-install-cmd" in composer.scripts;
  const needsCode =
    hasDirectory("vendor/composer/") ||
    localDirectories.includes("./") ||
    hasEarlyScript ||
    composer.uses("wikimedia/composer-merge-plugin") ||
    composer.uses("cweagans/composer-patches");
  const inputs = ["composer.json", "composer.lock", "symfony.lock"].filter(project.has);
  const install = [
    ...(needsCode ? ["COPY . ."] : copyLines([...inputs, ...localDirectories.filter(hasDirectory)])),
    hasEarlyScript && `${run} composer run-script --no-dev pre-install-cmd`,
    `${run} composer install ${flags} --no-progress --no-scripts --no-autoloader`,
  ];
  const scripts = ["post-install-cmd", "compile"].filter((name) => name in composer.scripts);
  const finish = [
    `${run} composer dump-autoload ${flags} --optimize`,
    ...scripts.map((name) => `${run} composer run-script --no-dev ${name}`),
    project.has("auth.json") && "RUN rm auth.json",
  ];
  return { install, finish };
}
