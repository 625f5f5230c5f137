/** Finds and reads a Compose project's files, following the same rules as Docker Compose. */

import { usesProcfile } from "../../apps/compose/dockerfile_app.ts";
import { normalisedProjectName } from "../../apps/compose/project/namespace.ts";
import type { Project, Source } from "../../apps/compose/project/project.ts";
import type { BuiltImages, EarlierChoices } from "../../apps/compose/service/context.ts";
import { ComposeError } from "../../apps/compose/syntax/compose_error.ts";
import { parseEnvFile } from "../../apps/compose/syntax/env_file.ts";
import { composeFileNames, overrideFileNames } from "../../apps/compose/syntax/file_names.ts";
import { type AppFiles, envFilesOf, type ProjectChoices, readAppProject } from "../../apps/load/read/app_project.ts";
import type { TreeFiles } from "../../apps/load/read/tree_files.ts";
import type { Owner } from "../../apps/model/record/record.ts";
import type { AppDefinition } from "../../apps/model/settings/definition.ts";
import type { SavedSettings } from "../../apps/model/settings/schema.ts";
import type { Cli } from "../cli.ts";
import { absolutePath, directoryOf, splitPathList } from "../path.ts";
import { projectFiles } from "./files.ts";
import type { ProjectFlags } from "./project_flags.ts";

export interface SavedFiles {
  readonly stored: AppDefinition;
  /** Stands in for the disk. */
  readonly files: TreeFiles;
  /** The images that were built for the release. */
  readonly images: BuiltImages;
  /** The content of the settings Secret, which has more than the release's settings. */
  readonly settings: SavedSettings | undefined;
  readonly owner: Owner;
  /** What the release's deploy chose for a Dockerfile app. */
  readonly earlier: EarlierChoices;
}

export interface ProjectDefinition {
  /** Set if the files come from the newest release instead of this host. */
  readonly saved?: SavedFiles | undefined;
  readonly name: string;
  /**
   * The project name before Compose normalises it, such as "My.App" instead of "myapp". `wherry apply` uses this name
   * for a new project.
   */
  readonly givenName: string;
  /** The `name` in the Compose file. Set only if COMPOSE_PROJECT_NAME in .env overrides it. */
  readonly overriddenName: string | undefined;
  readonly paths: readonly string[];
  /** The project with the services of all profiles. */
  readonly fullProject: Project;
  /** Returns the project with the enabled profiles plus the profiles of `services`. Throws if a service is unknown. */
  enabledProject(services?: readonly string[]): Promise<Project>;
  /** Reads the project again under another name. */
  withName(name: string): Promise<ProjectDefinition>;
  /** The files in `paths` and the files that they include, by absolute path. */
  readonly readTexts: ReadonlyMap<string, string>;
  /** True if --env-file replaces .env. */
  readonly ignoresDotEnv?: boolean | undefined;
  /** The absolute paths of a Compose command's --env-file. */
  readonly givenEnvFiles?: readonly string[] | undefined;
  /** The directory that a Dockerfile app's paths are relative to. */
  readonly root?: string | undefined;
  /** The generated values of variables such as SERVICE_PASSWORD_DB. They are stored in the cluster on deploy. */
  readonly generated: Readonly<Record<string, string>>;
  withGenerated(values: ProjectDefinition["generated"]): Promise<ProjectDefinition>;
  /** The flags that an earlier `wherry deploy` saved. They were applied when the files were read. */
  readonly settings?: SavedSettings | undefined;
  /**
   * Returns the project after its images have been built. Set only for an app that has a Dockerfile and no Compose
   * file, because such an app gets its port from the built image.
   */
  readonly projectForImages?: ((images: BuiltImages, earlier?: EarlierChoices) => Promise<Project>) | undefined;
}

type DefinitionOptions = Omit<AppFiles, "files" | "sources"> &
  Pick<ProjectDefinition, "settings" | "saved"> & { readonly profiles: readonly string[] };

/** A project's Compose files or Dockerfile, before they are parsed. */
export interface ProjectSources {
  readonly sources: readonly Source[];
  readonly options: DefinitionOptions;
  /** The project name from -p, or from COMPOSE_PROJECT_NAME in the shell. */
  readonly name?: string | undefined;
}

export function checkedProjectName(name: string): string {
  if (name !== "" && name === normalisedProjectName(name)) return name;
  throw new Error(
    `invalid project name "${name}": must consist only of lowercase alphanumeric characters, hyphens, and underscores as well as start with a letter or number`,
  );
}

export const noFileError = (cause?: string) =>
  new Error(
    `no configuration file provided: not found. ${cause ? `${cause}. ` : ""}Run the command in the project's directory, name the file with -f, or name a deployed app with -p`,
  );

/** Finds and reads the project's files. Returns undefined if no file is named and none is found. */
export async function findDefinition(cli: Cli, flags: ProjectFlags): Promise<ProjectDefinition | undefined> {
  const found = await findSources(cli, flags);
  return found && readDefinition(cli, found.sources, found.options, found.name);
}

export async function findSources(cli: Cli, flags: ProjectFlags): Promise<ProjectSources | undefined> {
  const { workingDirectory, environment: shell } = cli.env;
  const absolute = (path: string) => absolutePath(workingDirectory, path);
  const files = projectFiles(cli);
  const envFiles = (flags.envFile ?? (shell.COMPOSE_ENV_FILES || undefined)?.split(","))?.map(absolute);
  const directory = flags.projectDirectory === undefined ? undefined : absolute(flags.projectDirectory);
  const searchDirectory = directory ?? workingDirectory;
  // Read the env files before the project directory is known, because they may set COMPOSE_FILE.
  const envFileVariables: Record<string, string> = {};
  if (flags.file === undefined)
    for (const path of envFiles ?? [`${searchDirectory}/.env`])
      Object.assign(
        envFileVariables,
        parseEnvFile((await files.readText(path)) ?? "", path, shell, { earlierValues: envFileVariables }),
      );
  const { COMPOSE_FILE: composeFileList, COMPOSE_PATH_SEPARATOR: separator } = { ...envFileVariables, ...shell };
  const split = (list: string) => (separator ? list.split(separator) : splitPathList(workingDirectory, list));
  const paths = flags.file ?? (composeFileList ? split(composeFileList) : await searchUpwards(cli, searchDirectory));
  const sources: Source[] = [];
  for (const path of paths) sources.push(await readSource(cli, path));
  if (sources[0] === undefined) return undefined;
  const isInOtherDirectory = (directory ?? directoryOf(sources[0].path)) !== searchDirectory;
  // --profile replaces COMPOSE_PROFILES.
  const environment = {
    ...(isInOtherDirectory ? envFileVariables : {}),
    ...shell,
    ...(flags.profile ? { COMPOSE_PROFILES: "" } : {}),
  };
  const name = flags.projectName ?? (shell.COMPOSE_PROJECT_NAME || undefined);
  const options = { environment, profiles: flags.profile ?? [], directory, envFiles };
  return { sources, options, name: name === undefined ? undefined : checkedProjectName(name) };
}

/**
 * Reads enough of the project to find it in the cluster. If the files cannot be fully read, for example because a
 * required variable is not set, the result has the project's name but no services. This is not an error yet, because
 * the variable's value may be saved in the cluster.
 */
export async function readForLookup(cli: Cli, { sources, options, name }: ProjectSources): Promise<ProjectDefinition> {
  try {
    return await readDefinition(cli, sources, options, name);
  } catch (error) {
    if (!(error instanceof ComposeError) || options.dockerfileApp) throw error;
    const { parseDocument } = await import("yaml");
    const namesOnly = sources.map(({ path, text }) => {
      const document = parseDocument(text, { logLevel: "silent", uniqueKeys: false });
      if (document.errors.length > 0) throw error;
      return { path, text: JSON.stringify({ name: document.get("name"), services: {} }) };
    });
    return readDefinition(cli, namesOnly, options, name);
  }
}

export async function readDefinition(
  cli: Cli,
  sources: readonly Source[],
  options: DefinitionOptions,
  chosenName?: string,
  generated: ProjectDefinition["generated"] = {},
): Promise<ProjectDefinition> {
  const { settings, saved, dockerfileApp } = options;
  const readTexts = new Map(sources.map(({ path, text }) => [path, text]));
  const [{ path: firstPath = "" } = {}] = sources;
  if (dockerfileApp?.procfileText !== undefined && usesProcfile(firstPath, settings ?? {}))
    readTexts.set(`${directoryOf(firstPath)}/Procfile`, dockerfileApp.procfileText);
  const envFiles = envFilesOf(options, settings);
  const dotEnvPaths = envFiles ?? [`${options.directory ?? directoryOf(firstPath)}/.env`];
  const readText = async (path: string) => {
    const text = await (saved?.files ?? projectFiles(cli)).readText(path);
    if (text !== undefined && !dotEnvPaths.includes(path)) readTexts.set(path, text);
    return text;
  };
  const variables = { ...settings?.variables, ...generated };
  const read = (name: string | undefined, choices: ProjectChoices) =>
    readAppProject({ ...options, sources, files: { readText } }, name, {
      ...settings,
      variables,
      images: saved?.images,
      earlier: saved?.earlier,
      ...choices,
    });

  async function buildDefinition(name: string, givenName = name, overriddenName?: string): Promise<ProjectDefinition> {
    const fullProject = await read(name, { profiles: ["*"] });
    const enabledProject = (services: readonly string[] = []) => {
      checkServicesExist(services, Object.keys(fullProject.services));
      return read(name, {
        profiles: [...options.profiles, ...services.flatMap((one) => profilesOf(fullProject, one))],
      });
    };
    const paths = sources.map(({ path }) => path);
    return {
      name,
      givenName,
      overriddenName,
      paths,
      fullProject,
      enabledProject,
      generated,
      settings,
      saved,
      readTexts,
      ignoresDotEnv: (envFiles !== undefined && !dockerfileApp) || undefined,
      givenEnvFiles: options.envFiles,
      root: dockerfileApp?.root,
      projectForImages: dockerfileApp && ((images, earlier) => read(name, { images, earlier })),
      withName: (other) => buildDefinition(other),
      withGenerated: (values) => readDefinition(cli, sources, options, name, values),
    };
  }

  if (chosenName !== undefined) return buildDefinition(chosenName);
  const initialProject = await read(undefined, { profiles: ["*"] });
  const name = normalisedProjectName(initialProject.name);
  if (name === "") throw new Error(`"${initialProject.name}" is not a valid project name: choose one with -p`);
  return buildDefinition(name, initialProject.name, initialProject.formerName);
}

export async function requireDefinition(cli: Cli, flags: ProjectFlags): Promise<ProjectDefinition> {
  const definition = await findDefinition(cli, flags);
  if (definition === undefined) throw noFileError();
  return definition;
}

export function checkServicesExist(wanted: readonly string[], knownServices: readonly string[]): void {
  const unknown = wanted.find((service) => !knownServices.includes(service));
  if (unknown !== undefined) throw new Error(`no such service: ${unknown}`);
}

export function profilesOf({ services }: Project, service: string): string[] {
  const profiles = services[service]?.profiles;
  return Array.isArray(profiles) ? profiles.map(String) : [];
}

async function searchUpwards(cli: Cli, directory: string): Promise<string[]> {
  const firstExisting = async (names: readonly string[]) => {
    for (const path of names.map((name) => absolutePath(directory, name)))
      if (await cli.env.disk.exists(path)) return [path];
    return [];
  };
  const main = await firstExisting(composeFileNames);
  if (main.length > 0) return [...main, ...(await firstExisting(overrideFileNames))];
  return directory === "/" ? [] : searchUpwards(cli, directoryOf(directory));
}

async function readSource(cli: Cli, fileArgument: string): Promise<Source> {
  const { workingDirectory, terminal } = cli.env;
  if (fileArgument === "-") {
    const chunks: Uint8Array[] = [];
    for await (const chunk of terminal.input()) chunks.push(chunk);
    return { path: absolutePath(workingDirectory, "-"), text: Buffer.concat(chunks).toString() };
  }
  const path = absolutePath(workingDirectory, fileArgument);
  const text = await projectFiles(cli).readText(path);
  if (text === undefined) throw new Error(`the Compose file ${path} does not exist, or is a directory`);
  return { path, text };
}
