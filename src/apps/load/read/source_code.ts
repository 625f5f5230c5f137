/** Finds source code that can be built without a Dockerfile, and generates one for it. */
import { posix } from "node:path";
import { type Generated, generateDockerfile } from "../../dockerfiles/generate.ts";
import {
  describeOtherProject,
  hugoAdvice,
  languageByMarker,
  markerAtEndOf,
  sourceTreeOf,
} from "../../dockerfiles/recipe/source_tree.ts";
import type { DeployInput, SourceCode } from "../../model/deploy_input.ts";

type Files = Pick<DeployInput, "files" | "unloadedPaths">;

const pathsOf = ({ files, unloadedPaths = [] }: Files) => [...files.keys(), ...unloadedPaths];

const namesIn = (input: Files, directory: string) =>
  pathsOf(input).flatMap((path) => (posix.dirname(path) === posix.join(directory, "./.") ? posix.basename(path) : []));

/** `path` is a directory, or the file that chooses a language. */
export function findSourceCode(input: Files, path: string): SourceCode | undefined {
  if (input.files.has(path)) {
    const chosen = markerAtEndOf(path);
    if (chosen === undefined) return undefined;
    return { directory: posix.join(path.slice(0, -chosen.length), "./."), marker: path, isChosen: true };
  }
  const paths = new Set(pathsOf(input));
  const has = (...parts: string[]) => paths.has(posix.join(path, ...parts));
  // With a composer.json beside it, web/index.php is a project in a subdirectory.
  const isOwn = (name: string) => !name.includes("/") || !has(name, "../composer.json");
  const marker = [...languageByMarker.keys()].find((name) => has(name) && isOwn(name));
  if (marker === undefined || describeOtherProject(namesIn(input, path)) !== undefined) return undefined;
  return { directory: posix.join(path, "./."), marker: posix.join(path, marker), isChosen: false };
}

/** Says what a directory without anything to deploy has, and what to do. */
export function adviceFor(input: Files, directory: string): string {
  const names = namesIn(input, directory);
  const other = describeOtherProject(names);
  if (other !== undefined) return other;
  if (names.includes("config.toml")) return hugoAdvice;
  const inner = pathsOf(input)
    .map((path) => posix.relative(posix.join("/", directory), `/${path}`))
    .filter((path) => /^[^./][^/]*\/[^/]+$/.test(path) && languageByMarker.has(posix.basename(path)))
    .map((path) => posix.dirname(path));
  if (inner.length > 0)
    return `To build a project in a subdirectory, choose it with -f: ${[...new Set(inner)].slice(0, 5).join(", ")}`;
  if (names.some((name) => name.endsWith(".py")))
    return "To build its Python code, add a requirements.txt, even an empty one";
  const found =
    names.length === 0 ? "" : `It has ${names.slice(0, 5).join(", ")}${names.length > 5 ? " and more" : ""}. `;
  return `${found}Add a Dockerfile, or one of ${[...languageByMarker.keys()].filter((name) => !name.includes("/")).join(", ")}`;
}

/** Throws DeployError if the code cannot be built. */
export function generateFor(input: Omit<DeployInput, "paths">, { directory, marker, isChosen }: SourceCode): Generated {
  const { files: _, ...settings } = input;
  return generateDockerfile(sourceTreeOf(input, directory), settings, isChosen ? markerAtEndOf(marker) : undefined);
}
