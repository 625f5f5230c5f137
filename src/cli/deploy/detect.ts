/** Finds out what `wherry deploy` should deploy from a directory. */
import { posix } from "node:path";
import { DeployError } from "../../apps/deploy/context.ts";
import { type FileTree, limits, type TreeFile } from "../../apps/deploy/read/input.ts";
import { type Selection, selectInput } from "../../apps/deploy/read/select.ts";
import type { Cli } from "../cli.ts";
import { UsageError } from "../errors.ts";
import { absolutePath } from "../path.ts";
import { readUserFile } from "../read_file.ts";

export interface DetectedFiles extends Selection {
  readonly tree: FileTree;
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
 * Selects the files to deploy. Prefers a Compose file, then a Dockerfile, then manifests. Subdirectories are searched
 * only for manifests, because an app's source tree can be very large. Throws if the files contradict the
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
  const select = (tree: FileTree) => ({
    ...selectInput({ files: tree, paths: files, type, isDockerfileApp, host }),
    tree,
  });
  const projectFiles = await readCandidates(cli, directory, paths, /* isRecursive */ false);
  if ([...projectFiles.keys()].some((path) => projectFilePattern.test(posix.basename(path))))
    return select(projectFiles);
  const tree = await readCandidates(cli, directory, paths, /* isRecursive */ true);
  if (tree.size > 0) return select(tree);
  throw new DeployError(
    `there is no Compose file, Dockerfile or manifest in ${absolutePath(directory, paths[0] ?? "")}`,
  );
}

async function readCandidates({ env }: Cli, directory: string, paths: readonly string[], isRecursive: boolean) {
  const tree = new Map<string, TreeFile>();
  let totalBytes = 0;
  const add = async (path: string) => {
    const bytes = await readUserFile(env.disk, absolutePath(directory, path));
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
