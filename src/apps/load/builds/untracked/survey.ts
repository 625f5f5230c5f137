/** Finds the files in a build's contexts that do not come from Git. It reads no file's content. */
import { posix } from "node:path";
import type { LocalEntry } from "../../../../env/local_files.ts";
import { mayCover, namesPath } from "../../../builds/context/copy_sources.ts";
import { IgnoreRules } from "../../../builds/context/dockerignore.ts";
import { isDisposable, isEnvFileName, isPackageDirectory } from "../../../builds/context/file_kinds.ts";
import { withoutGit } from "../../../builds/context/git_directory.ts";
import type { GitStatus } from "../../../builds/context/git_status.ts";
import { type ContextFiles, includedEntries } from "../../../builds/context/pack.ts";
import type { LocalContext } from "../files/prepare.ts";
import type { UntrackedPath } from "./decide.ts";

export interface Checkout {
  /** The project's directory. Like all paths that `git` gets, it is absolute. An upload's root is "/". */
  readonly directory: string;
  readonly git: GitStatus;
  /** The files that the project uses as env files, whatever their names. */
  readonly envFiles: readonly string[];
}

export interface UntrackedEntry {
  /** Absolute. */
  readonly file: string;
  /** The path whose answer decides about the entry: itself, or a directory that is ignored as a whole. */
  readonly unit: UntrackedPath;
  /** Whether the build may read it, and it is neither a directory nor disposable. Only those cause questions. */
  readonly matters: boolean;
  /** Whether a step has the unit, or a path in it, as its source, and so fails without it. */
  readonly isNamed: boolean;
  /** Whether a step may read it without leaving it in a layer of the image. */
  readonly leavesNoLayer: boolean;
}

export const absolutePathIn = ({ directory }: LocalContext, path: string): string =>
  posix.resolve("/", directory, path);

/** Yields a context's entries, but not the contents of the directories in `skipped`, which may grow meanwhile. */
export async function* entriesOutside(files: ContextFiles, skipped: ReadonlySet<string>): AsyncGenerator<LocalEntry> {
  const walk: ContextFiles["walk"] = (isKept) => files.walk((path) => isKept(path) && !skipped.has(path));
  for await (const entry of includedEntries({ ...files, walk }))
    if (entry.path !== "" && !ancestorsOf(entry.path).some((one) => skipped.has(one))) yield entry;
}

/** For a/b/c: a and a/b. */
const ancestorsOf = (path: string) => [...path.matchAll(/\//g)].map(({ index }) => path.slice(0, index));

export async function surveyContext(checkout: Checkout, context: LocalContext): Promise<UntrackedEntry[]> {
  const { sources } = context;
  const found: UntrackedEntry[] = [];
  const skipped = new Set<string>();
  const sourcesWithoutLayer = sources.filter(({ leavesNoLayer }) => leavesNoLayer);
  for await (const { path, type } of entriesOutside(withoutGit(context.files, sources), skipped)) {
    const isDirectory = type === "directory";
    const isCovered = mayCover(sources, path, isDirectory);
    const unit = await unitOf(checkout, context, path, isDirectory);
    const isNeeded = unit !== undefined && isCovered && !isDisposableIn(checkout, context, path, unit);
    // A directory that no step reads may be unreadable, as a database's is.
    if (isDirectory && (!isCovered || (unit !== undefined && !isNeeded && isPackageDirectory(path)))) skipped.add(path);
    if (unit === undefined) continue;
    const unitInContext = posix.relative(absolutePathIn(context, ""), posix.join(checkout.directory, unit.path));
    found.push({
      file: absolutePathIn(context, path),
      unit,
      matters: isNeeded && !isDirectory,
      isNamed: namesPath(sources, unitInContext),
      leavesNoLayer: mayCover(sourcesWithoutLayer, path, isDirectory),
    });
  }
  return found;
}

/** Returns undefined if the path is code. It need not exist. */
export async function unitOf(
  checkout: Checkout,
  context: LocalContext,
  path: string,
  isDirectory = false,
): Promise<UntrackedPath | undefined> {
  const { directory, git } = checkout;
  const file = absolutePathIn(context, path);
  if (!isDirectory && !ancestorsOf(path).some(isPackageDirectory) && (await isUntrackedEnvFile(checkout, file)))
    return { path: posix.relative(directory, file), isEnvFile: true };
  if (!(await git.has(file, isDirectory))) return undefined;
  const isWhole = async (parent: string) =>
    !`${directory}/`.startsWith(posix.join(parent, "/")) && git.coversAllOf(parent);
  let unit = file;
  while (await isWhole(posix.dirname(unit))) unit = posix.dirname(unit);
  return { path: posix.relative(directory, unit), isEnvFile: false };
}

async function isUntrackedEnvFile({ git, envFiles }: Checkout, file: string): Promise<boolean> {
  if (!isEnvFileName(file) && !envFiles.includes(file)) return false;
  const isTracked = await git.isTracked(file);
  if (isTracked !== undefined) return !isTracked;
  return git.gitProblem !== undefined || envFiles.includes(file) || posix.basename(file) === ".env" || git.has(file);
}

/** A cache that the Dockerfile copies by its name is needed. */
export function isDisposableIn(checkout: Checkout, context: LocalContext, path: string, unit: UntrackedPath): boolean {
  if (unit.isEnvFile) return false;
  const unitFile = posix.join(checkout.directory, unit.path);
  // Only the ignored part of the path counts, because a directory of code may have a cache's name, such as src/cache.
  return [...ancestorsOf(path), path]
    .filter((one) => `${absolutePathIn(context, one)}/`.startsWith(`${unitFile}/`))
    .some((one) => isDisposable(one) && !namesPath(context.sources, one));
}

/** Whether the build would read the path if it existed. `evenIfExcluded` disregards .dockerignore. */
export function wouldRead(context: LocalContext, file: string, evenIfExcluded: boolean): boolean {
  const root = absolutePathIn(context, "");
  // The context may be below an ignored directory.
  if (`${root}/`.startsWith(`${file}/`)) return context.sources.length > 0;
  const path = posix.relative(root, file);
  if (path.startsWith("../") || !mayCover(context.sources, path, true)) return false;
  const rules = new IgnoreRules(context.files.dockerignoreText);
  return evenIfExcluded || !rules.excludes(path) || rules.mayIncludeBelow(path);
}
