/** Selects the Compose files, the manifests or the Dockerfile to deploy from a set of uploaded files. */

import { posix } from "node:path";
import { type Note, noteOf } from "../../../wherry_api/deploy/note.ts";
import { generatedDockerfileName } from "../../compose/source_code/generated_dockerfile.ts";
import { composeFileNames, overrideFileNames } from "../../compose/syntax/file_names.ts";
import { languageByMarker, markerAtEndOf, ownsFrontEnd } from "../../dockerfiles/recipe/source_tree.ts";
import { DeployError } from "../../model/api/context.ts";
import { looksLikeComposeFile } from "../../model/api/text.ts";
import type { DeployInput, FileTree, InputType, SourceCode } from "../../model/deploy_input.ts";
import { developmentSignOf } from "./development_file.ts";
import { adviceFor, findSourceCode } from "./source_code.ts";

export interface Selection {
  readonly type: InputType;
  readonly paths: readonly string[];
  readonly notes: readonly Note[];
  /** True if the app is deployed from a Dockerfile alone. `paths` then holds only that Dockerfile. */
  readonly isDockerfileApp?: boolean;
  /** Set if that Dockerfile is not among the files, and has to be generated. */
  readonly code?: SourceCode | undefined;
  /** True if the Compose file was recognized by its content, because its name or location is not a default one. */
  readonly isGuessed?: boolean;
  /** Set if the Dockerfile may be meant instead. It refuses the first deploy of the Compose file. */
  readonly ambiguity?: string;
  /** The file that chooses the Dockerfile or the source code instead. */
  readonly alternative?: string;
}

/** The directory has no Compose file, and no manifests that can be applied as they are. */
class NothingToApplyError extends DeployError {}

class NoFilesError extends NothingToApplyError {}

const typeDescriptions = { compose: "is a Compose project", manifests: "consists of manifests" };

const decodeLeniently = (files: FileTree, path: string) => new TextDecoder().decode(files.get(path)?.bytes);
const looksLikeManifest = (text: string) => /\bapiVersion\b|^["']?kind["']?\s*:/m.test(text) || text.includes("\0");
/**
 * Whether the text looks like a Compose file. Unlike `looksLikeComposeFile`, this also accepts JSON, and YAML in which
 * every line is indented.
 */
const looksLikeComposeInAnyFormat = (text: string) =>
  looksLikeComposeFile(text) || (/(^|[{,])[ \t]*["']?services["']?[ \t]*:/m.test(text) && !looksLikeManifest(text));

/** The libraries, settings and resources of PHP and Java. Many look like a Compose file or a manifest. */
const frameworkFile =
  /(^|\/)(vendor|var\/cache|src\/\w+\/resources|target\/(test-)?classes|build\/resources)\/|(^|\/)config\/(services|routes|packages\/)/;

export function selectInput(input: DeployInput): Selection {
  const { files, paths = [], type, isDockerfileApp, host } = input;
  const path = posix.normalize(paths[0] ?? "");
  const pathIsDockerfile = files.has(path) && /(^|[/.])dockerfile(\.(?!ya?ml$|json$)[\w-]+)?$/i.test(path);
  const candidates = pathIsDockerfile ? [path] : ["Dockerfile", "dockerfile"].map((name) => posix.join(path, name));
  const ownDockerfile = paths.length > 1 ? undefined : candidates.find((candidate) => files.has(candidate));
  const code = paths.length > 1 || ownDockerfile !== undefined ? undefined : findSourceCode(input, path);
  // Source code takes the place of a Dockerfile in every choice below.
  const dockerfile = ownDockerfile ?? code?.marker;
  if (dockerfile === undefined && isDockerfileApp)
    throw new DeployError(
      `there is no Dockerfile at ${path}, but this app is built from one. Restore it, or deploy the new files separately`,
    );
  // Use the Dockerfile only if `isDockerfileApp` is true, or if the caller has set neither `isDockerfileApp` nor
  // `type`. Otherwise, select Compose files or manifests.
  if (dockerfile === undefined || !(isDockerfileApp ?? type === undefined))
    try {
      return selectFiles(files, paths, type);
    } catch (error) {
      if (error instanceof NoFilesError) error.message += `. ${adviceFor(input, path)}`;
      throw error;
    }
  const selectDockerfile = (skippedPath?: string): Selection => ({
    type: "compose",
    paths: [code ? posix.join(code.directory, generatedDockerfileName) : dockerfile],
    ...(code && { code }),
    notes:
      skippedPath === undefined
        ? []
        : [noteOf`SkippedFile: ${skippedPath} is skipped, because this app is deployed from ${dockerfile}`],
    isDockerfileApp: true,
  });
  if (pathIsDockerfile || isDockerfileApp || code?.isChosen)
    return selectDockerfile(composeFileNames.map((name) => posix.join(path, name)).find((name) => files.has(name)));
  try {
    const hasFrameworkFiles = ownsFrontEnd(languageByMarker.get(markerAtEndOf(code?.marker ?? "") ?? ""));
    const isCandidate = (one: string) => !frameworkFile.test(posix.relative(`/${code?.directory}`, `/${one}`));
    const ownFiles = hasFrameworkFiles ? new Map([...files].filter(([one]) => isCandidate(one))) : files;
    // The tree may have none of the source code's files.
    if (code && ![...ownFiles.keys()].some((one) => code.directory === "." || one.startsWith(`${code.directory}/`)))
      return selectDockerfile();
    const selection = { ...selectFiles(ownFiles, paths), alternative: dockerfile };
    const [first = ""] = selection.paths;
    // The user gave a domain (`host`), which manifests do not support. Assume that they want to deploy the Dockerfile.
    if (selection.type === "manifests" && host) return selectDockerfile(first);
    // Source code has many JSON files, and some mention an apiVersion.
    const hasKind = (one: string) => /^\s*["']?kind["']?\s*:|[{,]\s*"kind"\s*:/m.test(decodeLeniently(files, one));
    if (selection.type === "manifests" && code && !selection.paths.some(hasKind)) return selectDockerfile();
    // A Compose file in a subdirectory is usually an example, or for tests.
    if (selection.isGuessed && posix.relative(`/${path}`, `/${first}`).includes("/")) return selectDockerfile(first);
    // A Compose file beside an index.html usually serves it.
    if (code?.marker.endsWith("index.html") && !selection.isGuessed) return selection;
    const texts = selection.type === "compose" ? selection.paths.map((one) => decodeLeniently(files, one)) : [];
    const sign = developmentSignOf(texts, Boolean(host), code ? "the source code" : "the Dockerfile");
    const doubt = sign && {
      ambiguity: `${first} may be only for development, because ${sign}. Choose between ${dockerfile} and ${first}`,
    };
    if (!selection.isGuessed) return { ...selection, ...doubt };
    // The file was taken for a Compose file only because it has a `services` key. Unrelated files, such as Symfony's
    // config/services.yaml, have that key too. A real Compose file also has `image`, `build`, `extends` or `include`.
    // If this file has none of them, deploy the Dockerfile instead.
    if (!/\b(image|build|extends|include)["']?\s*:/.test(decodeLeniently(files, first))) return selectDockerfile();
    // Do not publish a guessed Compose file on a domain, because the file may describe a test or development setup.
    if (host && code)
      return {
        ...selection,
        ambiguity: `${first} may be only for development. Choose between ${dockerfile} and ${first}`,
      };
    if (host) throw new DeployError(`both ${dockerfile} and ${first} could be deployed: give one of them as the path`);
    return {
      ...selection,
      ...doubt,
      notes: [noteOf`SkippedDockerfile: ${first} is deployed. To deploy ${dockerfile} instead, give it as the path`],
    };
  } catch (error) {
    if (error instanceof NothingToApplyError) return selectDockerfile();
    throw error;
  }
}

function selectFiles(files: FileTree, paths: readonly string[] = [], requiredType?: InputType): Selection {
  const selections = (paths.length === 0 ? [""] : paths).map((requestedPath): Selection => {
    const segments = requestedPath.split("/").filter((part) => part !== "" && part !== ".");
    if (requestedPath.startsWith("/") || segments.includes(".."))
      throw new DeployError(
        `the path ${requestedPath} is outside the project's files: use a relative path without ".."`,
      );
    const path = segments.join("/");
    if (!files.has(path)) return selectDirectory(files, path, requiredType);
    const type = looksLikeComposeInAnyFormat(decodeLeniently(files, path)) ? "compose" : "manifests";
    if (requiredType !== undefined && type !== requiredType)
      throw new DeployError(
        `${path} is ${type === "compose" ? "a Compose file" : "not a Compose file"}, but this deployment ${typeDescriptions[requiredType]}. Restore the file, or deploy it separately`,
      );
    return { type, paths: [path], notes: [] };
  });
  const [compose, manifests] = ["compose", "manifests"].map((type) => selections.find((part) => part.type === type));
  if (compose !== undefined && manifests !== undefined)
    throw new DeployError(
      `${compose.paths[0]} is a Compose file and ${manifests.paths[0]} is not: deploy Compose files and manifests separately`,
    );
  return {
    type: compose === undefined ? "manifests" : "compose",
    paths: [...new Set(selections.flatMap((part) => part.paths))],
    notes: selections.flatMap((part) => part.notes),
    ...(compose?.isGuessed && { isGuessed: true }),
  };
}

function selectDirectory(files: FileTree, directory: string, requiredType: InputType | undefined): Selection {
  const prefix = directory === "" ? "" : `${directory}/`;
  const existingPaths = (names: readonly string[]) =>
    names.map((name) => prefix + name).filter((path) => files.has(path));
  const [mainComposeFile] = existingPaths(composeFileNames);
  if (mainComposeFile !== undefined && requiredType !== "manifests")
    return { type: "compose", paths: [mainComposeFile, ...existingPaths(overrideFileNames).slice(0, 1)], notes: [] };
  const pathsInDirectory = [...files.keys()].filter((path) => path.startsWith(prefix)).sort();
  if (pathsInDirectory.length === 0 && directory !== "") throw new DeployError(`the path ${directory} does not exist`);
  const candidates = pathsInDirectory.filter(
    (path) => /\.(ya?ml|json)$/i.test(path) && !/(^|\/)\./.test(path.slice(prefix.length)),
  );
  const helmOrKustomizeFile = candidates.find((path) => /(^|\/)(kustomization\.ya?ml|Chart\.yaml)$/.test(path));
  if (helmOrKustomizeFile !== undefined && requiredType !== "compose")
    throw new NothingToApplyError(
      helmOrKustomizeFile.endsWith("Chart.yaml")
        ? `${helmOrKustomizeFile} needs Helm, which Wherry does not run: deploy the rendered manifests instead`
        : `${helmOrKustomizeFile} needs Kustomize, which a deploy does not run: use "wherry apply -k DIRECTORY", or deploy the rendered manifests`,
    );
  const composeFiles = mainComposeFile === undefined ? [] : existingPaths([...composeFileNames, ...overrideFileNames]);
  const manifests = candidates.filter(
    (path) => !composeFiles.includes(path) && looksLikeManifest(decodeLeniently(files, path)),
  );
  const skipped = candidates.filter((path) => !manifests.includes(path));
  if (manifests.length > 0 && requiredType !== "compose") {
    const notes = skipped
      .slice(0, 20)
      .map(
        (path) =>
          noteOf`SkippedFile: ${path} is skipped, because ${composeFiles.includes(path) ? `this deployment ${typeDescriptions.manifests}` : "it has no apiVersion and no kind"}`,
      );
    return { type: "manifests", paths: manifests, notes };
  }
  const isAtTop = (path: string) => !path.includes("/", prefix.length);
  const detectedComposeFiles = skipped.filter((path) => {
    const text = decodeLeniently(files, path);
    // Other tools have a key such as `include` too, as Jekyll's docs/_config.yml.
    const isLikely = isAtTop(path) || /compose/i.test(posix.basename(path)) || /\bservices["']?\s*:/.test(text);
    return isLikely && looksLikeComposeInAnyFormat(text);
  });
  const location = directory === "" ? "the files" : directory;
  if (requiredType === "manifests" || (requiredType === "compose" && detectedComposeFiles.length === 0))
    throw new DeployError(
      `there is no ${requiredType === "compose" ? "Compose file" : "manifest"} in ${location}, but this deployment ${typeDescriptions[requiredType]}. Restore its files, or deploy the new ones separately`,
    );
  if (detectedComposeFiles.length === 1)
    return { type: "compose", paths: detectedComposeFiles, notes: [], isGuessed: true };
  if (detectedComposeFiles.length === 0)
    throw new NoFilesError(`there is no Compose file and no manifest in ${location}, and no Dockerfile either`);
  // Examples in subdirectories give way to the source code.
  const Failure = detectedComposeFiles.some(isAtTop) ? DeployError : NothingToApplyError;
  throw new Failure(
    `there are several Compose files (${detectedComposeFiles.slice(0, 5).join(", ")}): name the one to deploy${files.has(`${prefix}Dockerfile`) ? ", or the Dockerfile" : ""}`,
  );
}
