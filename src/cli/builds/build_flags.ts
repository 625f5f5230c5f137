/** Prepares an image build from the flags of `wherry build`. */
import type { BuildSecret } from "../../apps/compose/pods/service_builds.ts";
import type { BuildFiles } from "../../apps/load/builds/files/build_files.ts";
import { InvalidBuildSetting, type PreparedBuild, prepareBuild } from "../../apps/load/builds/files/prepare.ts";
import type { Selection } from "../../apps/load/builds/untracked/selection.ts";
import type { Cli } from "../cli.ts";
import { UsageError } from "../errors.ts";
import { absolutePath, baseName } from "../path.ts";
import { diskBuildFiles } from "./disk_files.ts";
import { selectBuildFiles } from "./untracked_files.ts";

/**
 * The flags of `wherry build`, which work like the `docker build` flags with the same names. Paths are relative to the
 * working directory.
 */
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
  readonly allow?: readonly string[] | undefined;
}

/** The image's name stands in for an app, under which the answers about its files are stored. */
export async function prepareBuildFromFlags(
  cli: Cli,
  contextPath: string,
  flags: BuildFlags,
): Promise<PreparedBuild & { readonly selection: Selection }> {
  const { workingDirectory, environment } = cli.env;
  const context = absolutePath(workingDirectory, contextPath);
  const build = {
    context,
    dockerfile: flags.file && absolutePath(workingDirectory, flags.file),
    args: parseBuildArgs(flags.buildArg, environment),
    target: flags.target,
    labels: flags.label && Object.fromEntries(flags.label.map(splitPair).map(([name, value = ""]) => [name, value])),
    no_cache: flags.cache === false,
    pull: flags.pull,
    additional_contexts: Object.fromEntries((flags.buildContext ?? []).map((text) => parseContext(cli, text))),
  };
  const secrets = (flags.secret ?? []).map((text) => parseSecret(cli, text));
  const name = flags.name ?? defaultImageName(context);
  const prepare = (files: BuildFiles) => prepareBuild(files, name, { build, secrets });
  try {
    // A wrong flag is reported before the cluster is needed.
    await prepare({ ...diskBuildFiles(cli), walk: () => [] });
    const selection = await selectBuildFiles(cli, {
      app: { name, namespace: (await cli.session()).namespace },
      builds: [{ service: name, build }],
      directory: context,
      envFiles: [],
      allow: flags.allow,
    });
    return { ...(await prepare(selection.files)), selection };
  } catch (error) {
    throw error instanceof InvalidBuildSetting ? new UsageError(error.message) : error;
  }
}

/**
 * Parses the `--build-arg` flags. As in Docker, a plain NAME takes its value from the environment variable NAME, and is
 * omitted if that variable is not set.
 */
export function parseBuildArgs(
  pairs: readonly string[] | undefined,
  environment: Readonly<Record<string, string | undefined>>,
): Record<string, string> {
  const entries = (pairs ?? []).map(splitPair).map(([name, value = environment[name]]) => [name, value]);
  return Object.fromEntries(entries.filter(([, value]) => value !== undefined));
}

/** Turns a directory's name into a valid image name: "My App" becomes "my-app". */
function defaultImageName(directory: string): string {
  const words = baseName(directory)
    .toLowerCase()
    .match(/[a-z0-9]+/g);
  return words?.join("-") ?? "app";
}

function splitPair(text: string): [name: string, value: string | undefined] {
  const equals = text.indexOf("=");
  return equals < 0 ? [text, undefined] : [text.slice(0, equals), text.slice(equals + 1)];
}

function parseContext({ env }: Cli, text: string): [name: string, source: string] {
  const [name, source = ""] = splitPair(text);
  if (source.startsWith("docker-image://")) return [name, source];
  if (source !== "" && !/^([\w-]+:\/\/|git@)/.test(source)) return [name, absolutePath(env.workingDirectory, source)];
  throw new UsageError(`invalid --build-context "${text}": use NAME=DIRECTORY or NAME=docker-image://IMAGE`);
}

function parseSecret({ env }: Cli, text: string): BuildSecret {
  const { id, type, src, source = src, env: variable, ...unknown } = Object.fromEntries(text.split(",").map(splitPair));
  if (id === undefined || Object.keys(unknown).length > 0 || ![undefined, "file", "env"].includes(type))
    throw new UsageError("invalid --secret: use id=NAME,src=FILE or id=NAME,env=VARIABLE");
  const isFromEnvironment = type === undefined ? source === undefined && id in env.environment : type === "env";
  if (variable === undefined && !isFromEnvironment)
    return { id, file: absolutePath(env.workingDirectory, source ?? id) };
  const name = variable ?? source ?? id;
  const value = env.environment[name];
  if (value === undefined) throw new UsageError(`the variable ${name} for the secret "${id}" is not set`);
  return { id, value };
}
