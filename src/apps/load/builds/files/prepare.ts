/** Reads a service's Dockerfile and secrets, and lists the files of its contexts. */

import { posix } from "node:path";
import { getBOMEncoding } from "@exodus/bytes/encoding-browser.js";
import { decodeFile } from "../../../../lib/user_files/decode.ts";
import { type CopySource, copySources, mayCover } from "../../../builds/context/copy_sources.ts";
import { rulesForSource } from "../../../builds/context/dockerignore.ts";
import { isGitWithheld, withoutGit } from "../../../builds/context/git_directory.ts";
import { type ContextFiles, findRestoreData, type PackedContext, packContext } from "../../../builds/context/pack.ts";
import { withoutIgnored } from "../../../builds/context/without_ignored.ts";
import { BuildFailed, BuildSpec, buildFailedError } from "../../../builds/protocol.ts";
import type { BuildSecret, ServiceBuild } from "../../../compose/pods/service_builds.ts";
import { hasGeneratedHeading, recipesOf, secretFiles } from "../../../compose/source_code/generated_dockerfile.ts";
import { isLocalContext } from "../../../compose/syntax/short_syntax.ts";
import type { BuildFiles } from "./build_files.ts";

export interface PreparedBuild {
  readonly spec: BuildSpec;
  readonly context: PackedContext;
  /** The directories from which `context` was packed. */
  readonly directories: readonly ContextFiles[];
  /** Says that `.git` was left out, if a step would have got it. */
  readonly gitHint?: string | undefined;
}

/** A directory that a build with the owner's Dockerfile reads. */
export interface LocalContext {
  /** Undefined for the main context. */
  readonly name: string | undefined;
  readonly directory: string;
  /** With `.git`. */
  readonly files: ContextFiles;
  /** What the Dockerfile may read from it. */
  readonly sources: readonly CopySource[];
}

const imagePrefix = "docker-image://";
export const servicePrefix = "service:";

/** A setting of the build has an invalid value. For a command whose flags gave it, that is a usage error. */
export class InvalidBuildSetting extends BuildFailed {
  constructor(message: string) {
    super({ reason: "InvalidContext", message });
  }
}

const invalidContextError = (message: string) => buildFailedError("InvalidContext", message);

/** Returns the first context that is a URL, such as a Git repository. The cluster does not download contexts. */
export function remoteContextOf({ build }: Pick<ServiceBuild, "build">): string | undefined {
  const additional = Object.values(build.additional_contexts ?? {}).filter(
    (source) => !source.startsWith(imagePrefix) && !source.startsWith(servicePrefix),
  );
  return [build.context, ...additional].find((source) => !isLocalContext(source));
}

/**
 * Creates the build spec and packs the build contexts. Throws BuildFailed if a file is missing or a limit is exceeded.
 * `service:` contexts are left out, because the images that they refer to are not built yet.
 */
export async function prepareBuild(
  files: BuildFiles,
  name: string,
  { build, secrets }: Pick<ServiceBuild, "build" | "secrets">,
): Promise<PreparedBuild> {
  const remoteUrlWithoutCredentials = remoteContextOf({ build })?.replace(/\/\/[^/]*@/, "//");
  if (remoteUrlWithoutCredentials !== undefined)
    throw invalidContextError(
      `the context ${remoteUrlWithoutCredentials} is a URL. Use a directory, and fetch the URL with ADD in the Dockerfile`,
    );
  if (build.dockerfile && build.dockerfile_inline !== undefined)
    throw invalidContextError("dockerfile and dockerfile_inline are both set. Remove one of them");
  const { text, all } = await readContexts(files, build);
  const isGenerated = hasGeneratedHeading(text);
  const filesOf = ({ name, files: context, sources }: LocalContext) =>
    isGenerated && name === undefined
      ? withGitIgnore(files, build.context, context, text)
      : withoutGit(context, sources);
  const directories = all.filter(({ name }) => name === undefined).map(filesOf);
  const allSecrets = [...(isGenerated ? await projectSecrets(files, build.context, text) : []), ...secrets];
  const contexts: BuildSpec["contexts"] = [];
  for (const [contextName, source] of Object.entries(build.additional_contexts ?? {})) {
    if (source.startsWith(servicePrefix)) continue;
    const image = source.startsWith(imagePrefix) ? source.slice(imagePrefix.length) : undefined;
    const local = all.find(({ name }) => name === contextName);
    if (local !== undefined) directories.push({ index: contexts.length, ...filesOf(local) });
    contexts.push({ name: contextName, image });
  }
  const parsed = BuildSpec.safeParse({
    name,
    dockerfile: text,
    args: build.args,
    target: build.target || undefined,
    secrets: Object.fromEntries(await Promise.all(allSecrets.map((secret) => readSecret(files, secret)))),
    contexts,
    ...(build.labels && { labels: build.labels }),
    ...(build.no_cache && { noCache: true }),
    ...(build.pull && { pull: true }),
  });
  const gitHint = isGenerated ? undefined : await gitHintFor(files, all);
  if (parsed.success) return { spec: parsed.data, directories, gitHint, context: await packContext(directories) };
  const problems = parsed.error.issues.map(
    (issue) => `${issue.path.join(".")}: ${issue.code === "invalid_key" ? issue.issues[0]?.message : issue.message}`,
  );
  throw new InvalidBuildSetting(`invalid build: ${problems.join("; ")}`);
}

/** Docker cannot read UTF-16, so such a file would build only with Wherry. */
function decodeDockerfile(path: string, bytes: Uint8Array): string {
  if (getBOMEncoding(bytes)?.startsWith("utf-16")) throw invalidContextError(`${path} is UTF-16: save it as UTF-8`);
  return decodeFile(bytes);
}

/** Returns the Dockerfile's text, and the contexts that are directories, with the main one first. */
async function readContexts(files: BuildFiles, build: ServiceBuild["build"]) {
  const dockerfile = await dockerfilePath(files, build);
  const dockerfileIgnoreFiles = build.dockerfile_inline === undefined ? [`${dockerfile}.dockerignore`] : [];
  const main = await contextFiles(files, build.context, dockerfileIgnoreFiles);
  const text = build.dockerfile_inline ?? decodeDockerfile(dockerfile, await readRequired(files, dockerfile));
  const sources = copySources(text, build.args);
  const sourcesIn = (name: string | undefined) => sources.filter(({ from }) => from === name);
  const all: LocalContext[] = [
    { name: undefined, directory: build.context, files: main, sources: sourcesIn(undefined) },
  ];
  for (const [name, directory] of Object.entries(build.additional_contexts ?? {}))
    if (!directory.startsWith(servicePrefix) && !directory.startsWith(imagePrefix) && isLocalContext(directory))
      all.push({ name, directory, files: await contextFiles(files, directory), sources: sourcesIn(name) });
  return { text, all };
}

/**
 * Returns the directories that the owner's Dockerfile reads. A generated one has its own rules, and so has none. Throws
 * BuildFailed as `prepareBuild` does.
 */
export async function localContextsOf(files: BuildFiles, build: ServiceBuild["build"]): Promise<LocalContext[]> {
  if (!isLocalContext(build.context)) return [];
  const { text, all } = await readContexts(files, build);
  return hasGeneratedHeading(text) ? [] : all;
}

export async function gitHintFor(files: BuildFiles, contexts: readonly LocalContext[]): Promise<string | undefined> {
  for (const { directory, files: context, sources } of contexts) {
    const wouldGetIt = mayCover(sources, ".git", true) && isGitWithheld(context, sources);
    if (wouldGetIt && (await files.kindOf(posix.join(directory, ".git"))) !== undefined)
      return 'The build had no .git. If a step needs it, add the line "!.git" to .dockerignore, or give the step the version with a build argument';
  }
  return undefined;
}

/** Adds to the error of a failed step what the build has lacked. */
export function withHints(error: unknown, hints: readonly (string | undefined)[]): unknown {
  if (!(error instanceof BuildFailed) || error.failure.reason !== "StepFailed") return error;
  return new BuildFailed({ ...error.failure, message: [error.message, ...hints].filter(Boolean).join("\n") });
}

const withGitIgnore = (
  files: BuildFiles,
  directory: string,
  context: ContextFiles,
  dockerfile: string,
): ContextFiles => ({
  dockerignoreText: rulesForSource(context.dockerignoreText, recipesOf(dockerfile)[0] === "php"),
  walk: (shouldEnter) =>
    withoutIgnored(files, directory, (isKept) => context.walk((path) => isKept(path) && shouldEnter(path))),
});

/** Returns the files with credentials that a generated Dockerfile mounts. */
async function projectSecrets(files: BuildFiles, directory: string, dockerfile: string): Promise<BuildSecret[]> {
  const secrets: BuildSecret[] = [];
  for (const [id, name] of Object.entries(secretFiles)) {
    const file = posix.join(directory, name);
    if (dockerfile.includes(`id=${id},`) && (await files.kindOf(file)) === "file") secrets.push({ id, file });
  }
  return secrets;
}

/** Returns the work directory of a restore that `docker build` would read, because only .dockerignore keeps it out. */
export async function restoreDataSeenByDocker(files: BuildFiles, { build }: Pick<ServiceBuild, "build">) {
  const ignoreFiles =
    build.dockerfile_inline === undefined ? [`${await dockerfilePath(files, build)}.dockerignore`] : [];
  for (const directory of [build.context, ...Object.values(build.additional_contexts ?? {})]) {
    if ((await files.kindOf(directory)) !== "directory") continue;
    const path = await findRestoreData(
      await contextFiles(files, directory, directory === build.context ? ignoreFiles : []),
    );
    if (path !== undefined) return posix.join(directory, path);
  }
  return undefined;
}

/** Returns the Dockerfile's path. As in Docker, the default is "Dockerfile", with "dockerfile" as a fallback. */
export async function dockerfilePath(
  files: BuildFiles,
  { context, dockerfile }: ServiceBuild["build"],
): Promise<string> {
  if (dockerfile) return posix.isAbsolute(dockerfile) ? dockerfile : posix.join(context, dockerfile);
  const standardPath = posix.join(context, "Dockerfile");
  return (await firstExistingFile(files, [standardPath, posix.join(context, "dockerfile")])) ?? standardPath;
}

async function firstExistingFile(files: BuildFiles, paths: readonly string[]): Promise<string | undefined> {
  for (const path of paths) if ((await files.kindOf(path)) === "file") return path;
  return undefined;
}

async function readRequired(files: BuildFiles, path: string): Promise<Buffer> {
  if ((await files.kindOf(path)) !== "file") throw invalidContextError(`the file ${path} does not exist`);
  return Buffer.from(await files.readFile(path));
}

async function readSecret(files: BuildFiles, secret: BuildSecret): Promise<[id: string, base64: string]> {
  if ("problem" in secret) throw invalidContextError(`the secret ${secret.id} has no value: ${secret.problem}`);
  const bytes = "file" in secret ? await readRequired(files, secret.file) : Buffer.from(secret.value);
  return [secret.id, bytes.toString("base64")];
}

/**
 * Describes the directory as a build context. The ignore rules come from the first existing file in
 * `preferredIgnoreFiles`, or else from the directory's `.dockerignore`.
 */
async function contextFiles(
  files: BuildFiles,
  directory: string,
  preferredIgnoreFiles: readonly string[] = [],
): Promise<ContextFiles> {
  if ((await files.kindOf(directory)) !== "directory")
    throw new InvalidBuildSetting(`the build context "${directory || "."}" is not a directory`);
  const ignorePath = await firstExistingFile(files, [...preferredIgnoreFiles, posix.join(directory, ".dockerignore")]);
  return {
    dockerignoreText: ignorePath === undefined ? "" : decodeFile(await files.readFile(ignorePath)),
    walk: (shouldEnter) => files.walk(directory, shouldEnter),
  };
}
