/** Locates the Compose project that a command refers to: its exact name and its namespace. */

import { objectName } from "../../apps/compose/project/names.ts";
import {
  normalisedProjectName,
  projectNameAnnotation,
  projectNamespace,
} from "../../apps/compose/project/namespace.ts";
import { loadOrGenerateValues } from "../../apps/load/generated_values.ts";
import {
  findNamespaceWithRecord,
  findProjectNamespace,
  projectNameIn,
} from "../../apps/load/project/project_namespace.ts";
import { mainHostOf } from "../../apps/load/read/app_project.ts";
import { dockerfileAppVariables } from "../../apps/load/read/generated.ts";
import { DeployError } from "../../apps/model/api/context.ts";
import { appsDeployedFrom, readSettings } from "../../apps/model/settings/saved.ts";
import type { SavedSettings } from "../../apps/model/settings/schema.ts";
import { resourcePath } from "../../client/rest/api_connection.ts";
import { type AnyObject, findObject, readAnyList } from "../../client/rest/object.ts";
import { describeError } from "../../env/log.ts";
import { type AppRef, appCommand } from "../../health/diagnosis/command_text.ts";
import { daemonSetKind } from "../../kinds/apps/daemon_set.ts";
import { deploymentKind } from "../../kinds/apps/deployment.ts";
import { jobKind } from "../../kinds/batch/job.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import type { AnyKind } from "../../kinds/kind.ts";
import { isForbidden } from "../../kinds/meta/status_error.ts";
import { noteOf } from "../../wherry_api/deploy/note.ts";
import { composeProjectLabel } from "../../wherry_api/storage/image_volumes.ts";
import type { Cli } from "../cli.ts";
import { rejectEmptyNamespace } from "../global_flags.ts";
import { showNotices } from "../output/events.ts";
import { absolutePath } from "../path.ts";
import {
  checkedProjectName,
  findDefinition,
  findSources,
  noFileError,
  type ProjectDefinition,
  type ProjectSources,
  readDefinition,
  readForLookup,
} from "./definition.ts";
import type { ProjectFlags } from "./project_flags.ts";

export interface TargetProject {
  readonly name: string;
  readonly namespace: string;
  /** Undefined if the project was selected by name, without its files. */
  readonly definition: ProjectDefinition | undefined;
}

export interface TargetWithFiles extends TargetProject {
  /** Set if the definition's settings include the flags of this command, and those of an earlier failed deploy. */
  readonly flags?: { readonly newVariables: readonly string[]; readonly removedVariables: readonly string[] };
  /** The numbers of `up --scale`, which override the files and the settings. */
  readonly replicas?: ReadonlyMap<string, number> | undefined;
  readonly definition: ProjectDefinition;
  /** See `HostOrigin.repository`. */
  readonly repository?: string | undefined;
}

export interface ProjectObject {
  readonly kind: AnyKind;
  readonly namespace: string;
  readonly name: string;
  readonly object: AnyObject;
}

export const workloadKinds: readonly AnyKind[] = [deploymentKind, daemonSetKind, jobKind];

export const projectSelector = (name: string) => `${composeProjectLabel}=${objectName(name)}`;

/**
 * Lists the project's objects of the given kinds, in the order of `kinds`. If `namespace` is undefined, searches all
 * namespaces.
 */
export async function listObjects(
  cli: Cli,
  { name, namespace }: { readonly name: string; readonly namespace: string | undefined },
  kinds: readonly AnyKind[],
): Promise<ProjectObject[]> {
  const { api } = await cli.session();
  const lists = kinds.map(async (kind) => {
    const { items } = await readAnyList(api, kind, namespace, { labelSelector: projectSelector(name) });
    return items.map((object) => ({
      kind,
      namespace: object.metadata?.namespace ?? "",
      name: object.metadata?.name ?? "",
      object,
    }));
  });
  return (await Promise.all(lists)).flat();
}

/** Whether the project has workloads or volumes. */
export async function projectExists(cli: Cli, project: Parameters<typeof listObjects>[1]): Promise<boolean> {
  return (await listObjects(cli, project, [...workloadKinds, persistentVolumeClaimKind])).length > 0;
}

/** Finds the project for a command that requires its Compose files. Without local ones, uses the saved files. */
export async function findTargetFromFiles(cli: Cli, flags: ProjectFlags): Promise<TargetWithFiles> {
  const files = await findSources(cli, flags);
  if (files === undefined) return withSavedFiles(cli, await findTarget(cli, flags), flags);
  return withLocalFiles(cli, files);
}

export async function withLocalFiles(cli: Cli, files: ProjectSources): Promise<TargetWithFiles> {
  const target = await resolveTargetWithSettings(cli, files);
  await warnAboutOverriddenVariables(cli, files, target, target.definition.settings);
  return withGeneratedValues(cli, target);
}

export async function withSavedFiles(cli: Cli, app: TargetProject, flags: ProjectFlags = {}): Promise<TargetWithFiles> {
  const { readSavedProject } = await import("./saved_files.ts");
  return withGeneratedValues(cli, { ...app, definition: await readSavedProject(cli, app, flags) });
}

/**
 * Finds the project in the cluster, then re-reads its files with the domain and variables that `wherry deploy` saved.
 */
export async function resolveTargetWithSettings(
  cli: Cli,
  files: ProjectSources,
  fallbackNamespace?: string,
): Promise<TargetWithFiles> {
  const target = await resolveTarget(cli, await readForLookup(cli, files), fallbackNamespace);
  const settings = await readSettings((await cli.session()).api, target);
  return {
    ...target,
    definition: await readDefinition(cli, files.sources, { ...files.options, settings }, target.name),
  };
}

/** Tells the user if a saved variable takes precedence over another value in the shell or in an env file. */
export async function warnAboutOverriddenVariables(
  cli: Cli,
  files: ProjectSources,
  app: AppRef,
  settings: SavedSettings | undefined,
) {
  if (settings === undefined) return;
  const options = { ...files.options, settings: { ...settings, variables: {} } };
  const { environment } = (await readForLookup(cli, { ...files, options })).fullProject;
  const overridden = Object.entries(settings.variables).filter(
    ([name, value]) => (environment[name] ?? value) !== value,
  );
  if (overridden.length === 0) return;
  const { readHistory } = await import("../../apps/model/passwords/history.ts");
  const history = await readHistory((await cli.session()).api, app).catch(() => []);
  for (const [name] of overridden) {
    // The database would refuse the other value.
    const advice = history.some(({ variable }) => variable === name)
      ? `The database's password has been changed, so update it there. To see it, run: ${appCommand("env", app, "--values")}`
      : `To forget the saved value, run: wherry deploy -e ${name}-`;
    await showNotices(
      cli,
      noteOf`SavedValueUsed: the saved value of ${name} is used, not the one in your shell or env file. ${advice}`,
    );
  }
}

/** Sets generated variables such as SERVICE_PASSWORD_DB to their stored values, or generates new values. */
export async function withGeneratedValues(cli: Cli, target: TargetWithFiles): Promise<TargetWithFiles> {
  const { name, namespace, definition } = target;
  const { dockerfile } = definition.fullProject;
  const passwords = dockerfile ? dockerfileAppVariables({ ...definition.settings, dockerfile }) : [];
  const isYaml = (path: string) => definition.paths.includes(path) || /\.ya?ml$/.test(path);
  const texts = [...definition.readTexts].flatMap(([path, text]) => (!dockerfile && isYaml(path) ? text : []));
  if (passwords.length === 0 && !texts.some((text) => text.includes("SERVICE_"))) return target;
  const { variablesIn } = await import("../../apps/load/read/variables.ts");
  const { api } = await cli.session();
  const variables = variablesIn(texts, "", mainHostOf(definition.settings));
  const { environment, mainDomain } = definition.fullProject;
  // A value that comes from --host gives way to the domain that an earlier deploy has generated.
  const ofHost = variables.some(({ isSetByHost }) => isSetByHost) ? mainDomain?.names : undefined;
  const givenVariables = Object.fromEntries(Object.entries(environment).filter(([one]) => !ofHost?.includes(one)));
  const values = await loadOrGenerateValues(
    api,
    { name, namespace },
    [...passwords, ...variables],
    cli.env.random,
    givenVariables,
  );
  // Add only the variables that are still unset, so that generated values do not override those in .env.
  const missing = Object.fromEntries(Object.entries(values).filter(([variable]) => !givenVariables[variable]));
  return { ...target, definition: await definition.withGenerated(missing) };
}

/**
 * Finds the project for a command that works without Compose files. As in Compose, -p without -f selects a project in
 * the cluster and ignores local files.
 */
export async function findTarget(cli: Cli, flags: ProjectFlags): Promise<TargetProject> {
  rejectEmptyNamespace(cli.flags);
  const hasNameButNoFile = flags.projectName !== undefined && flags.file === undefined;
  const files = hasNameButNoFile ? undefined : await findSources(cli, flags);
  if (files !== undefined) return resolveTargetWithSettings(cli, files);
  const name = flags.projectName ?? cli.env.environment.COMPOSE_PROJECT_NAME;
  if (name === undefined) return findAppOfDirectory(cli, flags);
  // Normally the project must have exactly the given name. The exception is a project whose name is not normalised,
  // such as My.App. The user cannot pass that name, because -p accepts only normalised names, so a matching project
  // label is enough.
  const matchesName = (exactName: string) => exactName === name || exactName !== normalisedProjectName(exactName);
  const [found] = await findProjectLocations(cli, checkedProjectName(name), cli.flags.namespace, matchesName);
  const exactName = found?.name ?? name;
  return {
    name: exactName,
    namespace: await resolveNamespace(cli, exactName, cli.flags.namespace),
    definition: undefined,
  };
}

/** Finds the app that was deployed from a directory without a Compose file, such as a Dockerfile app. */
async function findAppOfDirectory(cli: Cli, { projectDirectory = "." }: ProjectFlags): Promise<TargetProject> {
  const directory = absolutePath(cli.env.workingDirectory, projectDirectory);
  const apps = await cli
    .session()
    .then(({ api }) => appsDeployedFrom(api, directory, cli.flags.namespace))
    .catch((error: unknown) =>
      Promise.reject(noFileError(`Deployed apps cannot be searched (${describeError(error)})`)),
    );
  const [app] = apps;
  if (app === undefined) throw noFileError();
  if (apps.length > 1)
    throw new Error(
      `this directory was deployed as several apps. Choose one: ${apps.map((one) => `-p ${one.name} -n ${one.namespace}`).join(", ")}`,
    );
  const exactName = await projectNameIn((await cli.session()).api, app.namespace, app.name);
  return { ...app, name: exactName ?? app.name, definition: undefined };
}

/** Reads the local files, which needs no cluster, or else the saved ones. */
export const findLocalOrSavedDefinition = async (cli: Cli, flags: ProjectFlags): Promise<ProjectDefinition> =>
  (await findDefinition(cli, flags)) ?? (await findTargetFromFiles(cli, flags)).definition;

/**
 * Finds the namespaces in which the project has workloads, volumes or a deploy record, and returns the project's exact
 * name in each. The exact name can differ from `name`, because my_app and my-app have the same label value.
 */
async function findProjectLocations(
  cli: Cli,
  name: string,
  namespace: string | undefined,
  matchesName = (exactName: string) => normalisedProjectName(exactName) === normalisedProjectName(name),
): Promise<Omit<TargetProject, "definition">[]> {
  const { api } = await cli.session();
  const objects = await listObjects(cli, { name, namespace }, [...workloadKinds, persistentVolumeClaimKind]).catch(
    (error: unknown) => (isForbidden(error) ? [] : Promise.reject(error)),
  );
  const usedNamespaces = new Set(objects.map((candidate) => candidate.namespace));
  const recorded =
    usedNamespaces.size > 0 ? undefined : await findNamespaceWithRecord(api, name, namespace ? [namespace] : undefined);
  const found = (recorded === undefined ? [...usedNamespaces] : [recorded]).map(async (namespace) => ({
    name: (await projectNameIn(api, namespace, name)) ?? name,
    namespace,
  }));
  return (await Promise.all(found)).filter((candidate) => matchesName(candidate.name));
}

/**
 * Determines the name and namespace of the project that the Compose files define. An existing project keeps its name
 * and namespace, because its data is stored under them. kubectl-style commands pass their current namespace as
 * `fallbackNamespace`, and a new project is placed there.
 */
export async function resolveTarget(
  cli: Cli,
  localDefinition: ProjectDefinition,
  fallbackNamespace?: string,
): Promise<TargetWithFiles> {
  rejectEmptyNamespace(cli.flags);
  const chosenNamespace = cli.flags.namespace ?? (fallbackNamespace === "default" ? undefined : fallbackNamespace);
  // Looks for the project under another name, because `wherry apply` may have chosen a different name than Compose
  // would. If `compose up` created the project with that name, it is an unrelated project and is ignored: `compose up`
  // would have deployed these files as `localDefinition.name`.
  const findUnderAlternativeName = async (name: string | undefined) => {
    if (name === undefined || name === localDefinition.name) return [];
    const namespaceObject = await readNamespace(cli, projectNamespace(name));
    const wasCreatedByUp =
      typeof namespaceObject === "object" && namespaceObject.metadata?.annotations?.[projectNameAnnotation] === name;
    return wasCreatedByUp ? [] : findProjectLocations(cli, name, chosenNamespace);
  };
  let found = await findProjectLocations(cli, localDefinition.name, chosenNamespace);
  if (found.length === 0) found = await findUnderAlternativeName(localDefinition.givenName);
  const [conflictingProject] = found.length === 0 ? await findUnderAlternativeName(localDefinition.overriddenName) : [];
  if (conflictingProject !== undefined)
    throw new DeployError(
      `nothing was changed, because .env names the project ${localDefinition.name}, but the file's name ${conflictingProject.name} is a project in the namespace ${conflictingProject.namespace}. If both are the same project, remove COMPOSE_PROJECT_NAME from .env. For a separate project, put COMPOSE_PROJECT_NAME=${localDefinition.name} before the command that first deploys it`,
    );
  const inCurrentNamespace = found.find(({ namespace }) => namespace === fallbackNamespace);
  const name =
    (inCurrentNamespace ?? found[0])?.name ??
    (fallbackNamespace === undefined ? localDefinition.name : localDefinition.givenName);
  if (name !== localDefinition.name && fallbackNamespace === undefined)
    await showNotices(cli, noteOf`NameKept: the project was applied as ${name}, and keeps that name`);
  const namespace = await resolveNamespace(
    cli,
    name,
    chosenNamespace ?? (inCurrentNamespace || found.length === 0 ? fallbackNamespace : undefined),
  );
  return {
    name,
    namespace,
    definition: name === localDefinition.name ? localDefinition : await localDefinition.withName(name),
  };
}

/** Returns undefined if the namespace does not exist, and "hidden" if the user may not read the Namespace object. */
export async function readNamespace(cli: Cli, name: string): Promise<AnyObject | "hidden" | undefined> {
  const { api } = await cli.session();
  return findObject(api, resourcePath(namespaceKind, undefined, name)).catch((error: unknown) => {
    if (isForbidden(error)) return "hidden" as const;
    throw error;
  });
}

async function resolveNamespace(cli: Cli, name: string, chosenNamespace: string | undefined): Promise<string> {
  const { api } = await cli.session();
  const namespace = chosenNamespace ?? (await findProjectNamespace(api, name));
  const existingProject = await projectNameIn(api, namespace, name);
  // my_app and my-app have the same label value, so a command for either project would also change the other.
  if (existingProject !== undefined && normalisedProjectName(existingProject) !== normalisedProjectName(name))
    throw new Error(
      `the project ${name} cannot use the namespace ${namespace}, because it belongs to the project ${existingProject}. If both are the same project, use the name ${existingProject}. Otherwise choose another name, with -p or COMPOSE_PROJECT_NAME`,
    );
  return namespace;
}
