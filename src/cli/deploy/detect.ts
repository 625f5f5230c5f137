/** Finds out what `wherry deploy` should deploy from a directory. */
import { posix } from "node:path";
import { withoutIgnored } from "../../apps/builds/context/without_ignored.ts";
import { normalisedProjectName } from "../../apps/compose/project/namespace.ts";
import { isReadByGenerator, languageByMarker, localEnvFiles } from "../../apps/dockerfiles/recipe/source_tree.ts";
import { type Selection, selectInput } from "../../apps/load/read/select.ts";
import { adviceFor, findSourceCode } from "../../apps/load/read/source_code.ts";
import { DeployError } from "../../apps/model/api/context.ts";
import type { FileTree, TreeFile } from "../../apps/model/deploy_input.ts";
import { limits } from "../../apps/model/objects/input_limits.ts";
import { appsDeployedFrom, readSettings } from "../../apps/model/settings/saved.ts";
import { isSet, settingNames } from "../../apps/model/settings/schema.ts";
import { diskBuildFiles } from "../builds/disk_files.ts";
import type { Cli } from "../cli.ts";
import { findTarget } from "../compose/target.ts";
import { UsageError } from "../errors.ts";
import { printableLines } from "../output/printable_lines.ts";
import { absolutePath, baseName } from "../path.ts";
import { requireConfigurationSize } from "../read_file.ts";
import type { DeployRequest } from "./settings.ts";

export interface DetectedFiles extends Selection {
  readonly tree: FileTree;
  /** See `DeployInput`. */
  readonly unloadedPaths?: readonly string[] | undefined;
  readonly ignoredPaths?: readonly string[] | undefined;
}

export interface DetectionHints {
  /** Files or directories, relative to the deployed directory. */
  readonly files?: readonly string[] | undefined;
  /**
   * The expected kind of app. True means a Dockerfile without a Compose file, and false means a Compose file. If
   * undefined, any kind is accepted, including manifests.
   */
  readonly isDockerfileApp?: boolean | undefined;
  readonly host?: string | undefined;
}

const projectFilePattern = /^([Dd]ockerfile|(docker-)?compose(\.override)?\.ya?ml)$/;

/**
 * Selects the files to deploy. Prefers a Compose file, then a Dockerfile, manifests and source code. Subdirectories are
 * searched only for manifests, because an app's source tree can be very large. Throws if the files contradict the
 * `isDockerfileApp` hint.
 */
export async function detectAppType(
  cli: Cli,
  directory: string,
  { files = [], isDockerfileApp, host }: DetectionHints,
): Promise<DetectedFiles> {
  const paths = files.length > 0 ? files : [""];
  // Either value of the hint implies the type "compose", because a Dockerfile app is deployed as a Compose project with
  // one service.
  const type = isDockerfileApp === undefined ? undefined : "compose";
  const unloadedPaths = await listTopLevels(cli, directory, paths[0] ?? "");
  const select = async (tree: FileTree): Promise<DetectedFiles> => {
    const selection = selectInput({ files: tree, unloadedPaths, paths: files, type, isDockerfileApp, host });
    if (selection.code === undefined) return { ...selection, tree };
    const { files: read, ...others } = await readSourceCode(cli, directory, selection.code.directory);
    return { ...selection, tree: read, ...others };
  };
  const projectFiles = await readCandidates(cli, directory, paths, /* isRecursive */ false);
  if ([...projectFiles.keys()].some((path) => projectFilePattern.test(posix.basename(path))))
    return select(projectFiles);
  const hasCode = findSourceCode({ files: projectFiles, unloadedPaths }, posix.normalize(paths[0] ?? "")) !== undefined;
  if (hasCode && isDockerfileApp) return select(projectFiles);
  const tree = await readCandidates(cli, directory, paths, /* isRecursive */ true).catch((error: unknown) =>
    hasCode && error instanceof UsageError ? projectFiles : Promise.reject(error),
  );
  if (tree.size > 0 || hasCode) return select(tree);
  throw await nothingFoundError(cli, directory, paths[0] ?? "", "Compose file, Dockerfile or manifest");
}

async function nothingFoundError(cli: Cli, directory: string, path: string, wanted: string) {
  const advice = adviceFor({ files: new Map(), unloadedPaths: await listTopLevels(cli, directory, path) }, path);
  return new DeployError(printableLines(`there is no ${wanted} in ${absolutePath(directory, path)}. ${advice}`));
}

/** Finds source code, whatever else the directory has. */
export async function detectSourceCode(cli: Cli, directory: string, [path = "."]: readonly string[] = []) {
  const files = await readCandidates(cli, directory, [path], /* isRecursive */ false);
  const code = findSourceCode({ files, unloadedPaths: await listTopLevels(cli, directory, path) }, path);
  if (code === undefined) throw await nothingFoundError(cli, directory, path, "project that Wherry can build");
  return { code, ...(await readSourceCode(cli, directory, code.directory)) };
}

/** Returns the saved settings of the app that the request names, or that its directory stands for. */
export async function settingsOfDirectory(cli: Cli, { name, directory }: DeployRequest) {
  const { api } = await cli.session();
  const [known] = name === undefined ? await appsDeployedFrom(api, directory, cli.flags.namespace) : [];
  const projectName = name ?? normalisedProjectName(baseName(directory));
  const app = known ?? (projectName === "" ? undefined : await findTarget(cli, { projectName }));
  return app && readSettings(api, app);
}

/** Detects the files before the app is known. An app that was built without a Dockerfile is asked no question again. */
export async function detectFirst(cli: Cli, request: DeployRequest): Promise<DetectedFiles> {
  const { directory, files, change } = request;
  const detection = detectAppType(cli, directory, { files });
  const found = await detection.catch(() => undefined);
  const hasSkippedFile = found?.code !== undefined && found.notes.length > 0;
  const isCertain = found?.type === "compose" && !found.isGuessed && !hasSkippedFile;
  if (files !== undefined || isCertain) return detection;
  const saved = await settingsOfDirectory(cli, request).catch(() => undefined);
  // The skipped Compose file may be the app's, and it decides the app's name.
  if (hasSkippedFile && saved?.isDockerfileApp === false)
    return detectAppType(cli, directory, { files: saved.files, isDockerfileApp: false });
  if (saved?.detected) return detectAppType(cli, directory, { files: saved.files, isDockerfileApp: true });
  if (found?.type !== "manifests") return detection;
  // Manifests cannot have a domain, so source code beside them is meant.
  if (change.host) return detectAppType(cli, directory, { host: change.host });
  return givesWayToCode(found, request) ? detectAppType(cli, directory, { isDockerfileApp: true }) : detection;
}

/** Whether manifests were found only in subdirectories of source code, and this command could not deploy them. */
export function givesWayToCode({ type, paths, alternative }: DetectedFiles, request: DeployRequest): boolean {
  const { name, files, change } = request;
  if (type !== "manifests" || alternative === undefined || files !== undefined) return false;
  const suitsManifests = name !== undefined && !settingNames.some((one) => isSet(change[one]));
  return !suitsManifests && paths.every((path) => path.includes("/"));
}

/** Lists the files in `path`, and those that mark a project in a subdirectory. */
async function listTopLevels({ env }: Cli, directory: string, path: string): Promise<string[]> {
  const root = absolutePath(directory, path);
  const paths: string[] = [];
  if ((await env.files.kindOf(root)) !== "directory") return paths;
  for await (const entry of env.files.walk(`${root}/`, (one) => one === "")) {
    if (entry.type !== "directory") paths.push(posix.join(path, entry.path));
    else if (entry.path !== "")
      for (const marker of languageByMarker.keys())
        if (await env.files.kindOf(`${root}/${entry.path}/${marker}`).catch(() => undefined))
          paths.push(posix.join(path, entry.path, marker));
  }
  return paths;
}

/** Reads what the generator needs of the project at `path`. */
async function readSourceCode(cli: Cli, directory: string, path: string) {
  const { env } = cli;
  const root = absolutePath(directory, path);
  const files = new Map<string, TreeFile>();
  const unloadedPaths: string[] = [];
  const onDisk = diskBuildFiles(cli);
  const read = async (name: string) => {
    if ((await onDisk.kindOf(`${root}/${name}`)) !== "file") return;
    const bytes = await onDisk.readFile(`${root}/${name}`);
    requireConfigurationSize(posix.join(path, name), bytes);
    files.set(posix.join(path, name), { bytes });
  };
  // Files such as .npmrc and .python-version count even if they are ignored. A lock file would be missing in the build.
  for await (const entry of env.files.walk(`${root}/`, (one) => one === ""))
    if (isReadByGenerator(entry.path) && !entry.path.includes("lock")) await read(entry.path);
  const kept = new Set<string>();
  for await (const entry of withoutIgnored(onDisk, root, (shouldEnter) => onDisk.walk(root, shouldEnter))) {
    if (entry.type === "directory") continue;
    kept.add(posix.join(path, entry.path));
    if (isReadByGenerator(entry.path)) await read(entry.path);
    else unloadedPaths.push(posix.join(path, entry.path));
    if (entry.path.endsWith("/package.json"))
      for (const name of localEnvFiles) await read(posix.join(entry.path, "..", name));
  }
  return { files, unloadedPaths, ignoredPaths: [...files.keys()].filter((one) => !kept.has(one)) };
}

async function readCandidates(cli: Cli, directory: string, paths: readonly string[], isRecursive: boolean) {
  const { env } = cli;
  const tree = new Map<string, TreeFile>();
  let totalBytes = 0;
  const add = async (path: string) => {
    const bytes = await diskBuildFiles(cli).readFile(absolutePath(directory, path));
    if (bytes.length > limits.treeBytes)
      throw new UsageError(
        `${path} is larger than ${limits.treeBytes >> 20} MiB, the limit for an app's files. Put large data in an image or a volume, or name other files with -f`,
      );
    totalBytes += bytes.length;
    tree.set(path, { bytes });
    if (totalBytes > limits.treeBytes || tree.size > limits.files)
      throw new UsageError(`${directory} has too much YAML and JSON to search. Name the files to deploy with -f`);
  };
  const shouldEnter = (path: string) => path === "" || (isRecursive && !/(^|\/)(\.|node_modules$)/.test(path));
  const candidatePattern = isRecursive ? /\.(ya?ml|json)$/i : projectFilePattern;
  for (const path of paths) {
    const root = absolutePath(directory, path);
    if ((await env.files.kindOf(root)) !== "directory") await add(path);
    else
      for await (const entry of env.files.walk(`${root}/`, shouldEnter))
        if (candidatePattern.test(entry.path) && (await env.files.kindOf(`${root}/${entry.path}`)) === "file")
          await add(posix.join(path, entry.path));
  }
  return tree;
}
