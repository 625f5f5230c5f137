/** Reads a build's Dockerfile, secrets and contexts from the user's disk. */
import { type ContextFiles, type PackedContext, packContext } from "../../additions/builds/context/pack.ts";
import { BuildSpec } from "../../additions/builds/protocol.ts";
import type { Cli } from "../cli.ts";
import { UsageError } from "../errors.ts";
import { absolutePath, baseName } from "../path.ts";
import { readNamedFile } from "../read_file.ts";

/** The values of `docker build`'s flags of the same names. Paths are relative to the working directory. */
export interface BuildFlags {
  readonly name?: string | undefined;
  readonly file?: string | undefined;
  readonly buildArg?: readonly string[] | undefined;
  readonly target?: string | undefined;
  readonly label?: readonly string[] | undefined;
  /** False for `--no-cache`. */
  readonly cache?: boolean | undefined;
  readonly pull?: boolean | undefined;
  readonly secret?: readonly string[] | undefined;
  readonly buildContext?: readonly string[] | undefined;
}

export interface LocalBuild {
  readonly spec: BuildSpec;
  readonly context: PackedContext;
}

export async function readLocalBuild(cli: Cli, contextPath: string, flags: BuildFlags): Promise<LocalBuild> {
  const { workingDirectory, environment, disk } = cli.env;
  const directory = await existingDirectory(cli, contextPath);
  const dockerfilePath = absolutePath(workingDirectory, flags.file ?? `${directory}/Dockerfile`);
  const additionalContexts = (flags.buildContext ?? []).map(parseContext);
  const parsed = BuildSpec.safeParse({
    name: flags.name ?? defaultName(directory),
    dockerfile: Buffer.from(await readNamedFile(disk, dockerfilePath)).toString(),
    // As in Docker, an argument without a value comes from the environment, and is omitted if it is not set there.
    args: Object.fromEntries(
      (flags.buildArg ?? [])
        .map(splitPair)
        .map(([name, value = environment[name]]) => [name, value])
        .filter(([, value]) => value !== undefined),
    ),
    target: flags.target,
    labels: flags.label && Object.fromEntries(flags.label.map(splitPair).map(([name, value = ""]) => [name, value])),
    noCache: flags.cache === false ? true : undefined,
    pull: flags.pull,
    secrets: Object.fromEntries(await Promise.all((flags.secret ?? []).map((text) => readSecret(cli, text)))),
    contexts: additionalContexts.map(({ name, image }) => ({ name, image })),
  });
  if (!parsed.success) {
    const problems = parsed.error.issues.map((issue) => {
      const message = issue.code === "invalid_key" ? issue.issues[0]?.message : issue.message;
      return `${issue.path.join(".")}: ${message}`;
    });
    throw new UsageError(`invalid build: ${problems.join("; ")}`);
  }
  const contexts = [await contextFiles(cli, directory, `${dockerfilePath}.dockerignore`)];
  for (const [index, { path }] of additionalContexts.entries())
    if (path !== undefined) contexts.push({ index, ...(await contextFiles(cli, await existingDirectory(cli, path))) });
  return { spec: parsed.data, context: await packContext(contexts) };
}

async function existingDirectory({ env }: Cli, path: string): Promise<string> {
  const directory = absolutePath(env.workingDirectory, path);
  if ((await env.files.kindOf(directory)) !== "directory")
    throw new UsageError(`the build context "${path}" is not a directory`);
  return directory;
}

/** Turns a directory's name into a valid image name: "My App" becomes "my-app". */
function defaultName(directory: string): string {
  const words = baseName(directory)
    .toLowerCase()
    .match(/[a-z0-9]+/g);
  return words?.join("-") ?? "app";
}

function splitPair(text: string): [name: string, value: string | undefined] {
  const equals = text.indexOf("=");
  return equals < 0 ? [text, undefined] : [text.slice(0, equals), text.slice(equals + 1)];
}

function parseContext(text: string): { readonly name: string; readonly image?: string; readonly path?: string } {
  const [name, source = ""] = splitPair(text);
  if (source.startsWith("docker-image://")) return { name, image: source.slice("docker-image://".length) };
  if (source !== "" && !/^([\w-]+:\/\/|git@)/.test(source)) return { name, path: source };
  throw new UsageError(`invalid --build-context "${text}": use NAME=DIRECTORY or NAME=docker-image://IMAGE`);
}

/** Returns the secret's ID, and its value in base64. */
async function readSecret({ env }: Cli, text: string): Promise<[id: string, value: string]> {
  const { id, type, src, source = src, env: variable, ...unknown } = Object.fromEntries(text.split(",").map(splitPair));
  if (id === undefined || Object.keys(unknown).length > 0 || ![undefined, "file", "env"].includes(type))
    throw new UsageError("invalid --secret: use id=NAME,src=FILE or id=NAME,env=VARIABLE");
  const isVariable = type === undefined ? source === undefined && id in env.environment : type === "env";
  if (variable === undefined && !isVariable) {
    const content = await readNamedFile(env.disk, absolutePath(env.workingDirectory, source ?? id));
    return [id, Buffer.from(content).toString("base64")];
  }
  const name = variable ?? source ?? id;
  const value = env.environment[name];
  if (value === undefined) throw new UsageError(`the variable ${name} for the secret "${id}" is not set`);
  return [id, Buffer.from(value).toString("base64")];
}

/** The Dockerfile's own ignore file takes precedence over the `.dockerignore` in the directory. */
async function contextFiles({ env }: Cli, directory: string, dockerfileIgnorePath?: string): Promise<ContextFiles> {
  const readIfPresent = async (path: string | undefined) =>
    path !== undefined && (await env.files.kindOf(path)) === "file"
      ? Buffer.from(await readNamedFile(env.disk, path)).toString()
      : undefined;
  return {
    ignoreFile:
      (await readIfPresent(dockerfileIgnorePath)) ?? (await readIfPresent(`${directory}/.dockerignore`)) ?? "",
    // The trailing slash makes this work if `directory` is a symbolic link.
    walk: (shouldEnter) => env.files.walk(`${directory}/`, shouldEnter),
  };
}
