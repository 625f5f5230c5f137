/** Turns the files of a deploy request into the objects to apply and the images to build. It changes nothing. */

import type { RestClient } from "../../../client/rest/api_connection.ts";
import { findObject } from "../../../client/rest/object.ts";
import type { BuiltImages } from "../../compose/context.ts";
import { databasesOf, passwordVariables } from "../../compose/databases.ts";
import { withService } from "../../compose/domain_text.ts";
import { treeBuildFiles } from "../builds/build_files.ts";
import { type Bundle, resolveBundle } from "../bundle.ts";
import { findProjectNamespace } from "../compose/project_namespace.ts";
import { withRunningGuestsPreserved } from "../compose/running_services.ts";
import { type DeployContext, DeployError } from "../context.ts";
import { type ProjectRef, readWithGeneratedValues } from "../generated_values.ts";
import { refOf } from "../manifest.ts";
import type { PreviewOptions } from "../preview.ts";
import { unusedVariablesNotes } from "../read/convert.ts";
import type { DeployInput, Reader, ReadResult } from "../read/input.ts";
import { ignoreForbiddenOrNotFound, readRecord } from "../record/store.ts";
import { isAllowedInRelease, requireEditorsScope } from "../releases/scope.ts";
import { type AppDefinition, toFileTree } from "../settings/definition.ts";
import { parseSettingsSecret, settingsPath } from "../settings/saved.ts";
import { AppSettings, type Settings, withOptIns } from "../settings/schema.ts";
import { readDefinition, readLegacyObjects, readLegacyRequest } from "../settings/stored_definition.ts";
import { withSettingsSecret } from "../shared_settings.ts";
import { type AppRequest, type DeployRequest, noPullForManifests } from "./protocol.ts";
import { seededRandom } from "./seed.ts";
import { type BuildPlan, planBuilds } from "./uploaded_builds.ts";

export interface LoadOptions {
  readonly read: Reader;
  /** The seed of generated variables (see seed.ts). */
  readonly seed: string;
  /** True for `wherry deploy`, whose variables are always saved for later deploys of the directory. */
  readonly isCommand?: boolean | undefined;
  /** True if the variables came from --env-file, which replaces .env. */
  readonly hasEnvFile?: boolean | undefined;
  /** Called each time the files are parsed. */
  readonly onRead?: (read: ReadResult) => void;
}

export interface LoadedRequest {
  /** The objects to apply, with a placeholder image for each service that must be built. */
  readonly bundle: Bundle;
  readonly options: PreviewOptions;
  /** Undefined if no service has a build. */
  readonly buildPlan?: BuildPlan;
  /** Returns the objects to apply, with the given images in place of the placeholders. */
  bundleWith(images: BuiltImages): Promise<Bundle>;
}

const howToPrune = "go back and select the option to delete what is no longer in the files";

const keptBaseNote = (service: string) =>
  `${service} keeps its base image, because its source code is not in the cluster. Run wherry deploy --pull in its directory`;

/** Returns the request that deploys the definition again. */
export function savedRequestOf({ namespace, name }: AppRequest, definition: AppDefinition): DeployRequest {
  const { files, paths, buildsNamedImages } = definition;
  const settings = AppSettings.parse(definition.settings);
  return { ...settings, files, paths, buildsNamedImages, name, namespace, saved: { namespace, name } };
}

/** Finds the app with this name, a Compose project before manifests, and reads its definition. */
export async function findSavedApp(api: RestClient, app: AppRequest) {
  const record =
    (await readRecord(api, { type: "compose", ...app })) ?? (await readRecord(api, { type: "manifests", ...app }));
  const id = record?.id ?? { type: "manifests", ...app };
  const ownId = { type: id.type, name: id.name, namespace: app.namespace };
  const definition = await readDefinition(api, ownId, { acceptsOlderFiles: true });
  return { id: ownId, definition, isFromGit: record?.owner.type === "source" };
}

/** Returns the request's definition. An edit of saved files keeps their origin and images. */
export async function definitionOfRequest(api: RestClient, request: DeployRequest) {
  const base = request.saved && (await findSavedApp(api, request.saved)).definition;
  const { files, paths, buildsNamedImages, host, saved } = request;
  if (base?.keptImages && (request.name !== saved?.name || request.namespace !== saved?.namespace))
    throw new DeployError(
      `the files of ${saved?.name} depend on its directory, so its name and namespace cannot be changed here`,
    );
  const { hostService, ignoresDotEnv, isDockerfileApp } = base?.settings ?? {};
  const settings = {
    ...withOptIns(base?.settings, AppSettings.parse(request)),
    hostService: host === base?.settings.host ? hostService : undefined,
    ...(base?.keptImages && { ignoresDotEnv, isDockerfileApp }),
  };
  return { base, definition: { ...base, files, paths, buildsNamedImages, settings } satisfies AppDefinition };
}

export function toDeployInput({ settings, files, ...rest }: AppDefinition, request: DeployRequest): DeployInput {
  return {
    ...rest,
    ...settings,
    files: toFileTree(files),
    namespace: request.namespace,
    project: request.name || undefined,
  };
}

/** Throws DeployError if the files are invalid. */
export async function loadRequest(
  context: DeployContext,
  request: DeployRequest,
  { read: parseFiles, seed, onRead, isCommand, hasEnvFile }: LoadOptions,
): Promise<LoadedRequest> {
  const { api } = context;
  const { variables = {}, namespace, allow, prune: prunes, recreate = false, noCache = false } = request;
  const { base, definition: requested } = await definitionOfRequest(api, request);
  // A "guest" is a Compose service that runs in another service's pod. Keep the guests that are already running, even
  // if the request's Compose profiles do not select them.
  const readInput = withRunningGuestsPreserved(api, parseFiles, namespace);
  const read = async (definition: AppDefinition, images?: BuiltImages) => {
    const input = { ...toDeployInput(definition, request), images };
    const readWith = async (values: typeof variables) => {
      const result = await readInput({ ...input, variables: values });
      if (definition !== base) onRead?.(result);
      return result;
    };
    const given = definition.settings.variables ?? {};
    return readWithGeneratedValues(api, seededRandom(seed), readWith, given, namespace);
  };
  let definition: AppDefinition = hasEnvFile
    ? { ...requested, settings: { ...requested.settings, ignoresDotEnv: true } }
    : requested;
  let first = await read(definition);
  const name = first.read.project;
  const project =
    name === undefined ? undefined : { name, namespace: namespace || (await findProjectNamespace(api, name)) };
  const before = base?.settings ?? (project && (await findEarlierSettings(api, project)));
  const settings = { ...definition.settings, setsPortVariable: false, extendsDotEnv: false };
  const { setsPortVariable, extendsDotEnv } = withOptIns(before, settings);
  definition = { ...definition, settings: { ...settings, setsPortVariable, extendsDotEnv } };
  if (base === undefined && !(setsPortVariable && extendsDotEnv)) first = await read(definition);
  if (base?.keptImages && first.read.problem === undefined)
    requireSameBuilds((await read(base)).read, first.read, noCache);
  const load = async ({ read: result, generated }: typeof first) => {
    const resolved = await resolveRequest(api, result, request);
    const bundle =
      result.isDockerfileApp && !isCommand ? await withPreviouslyUsedVariables(api, resolved.bundle) : resolved.bundle;
    const { domain, isDockerfileApp, unusedVariables = [] } = result;
    // The hostname stays with its service if the files are edited later.
    const mainService = domain?.service ?? definition.settings.hostService;
    const isPinned = isDockerfileApp || definition.keptImages !== undefined;
    const host = request.host && !isPinned ? withService(request.host, mainService) : request.host;
    const toSave = { ...definition.settings, host, hostService: mainService };
    const isNew = (variable: string) => variable in variables && variables[variable] !== before?.variables?.[variable];
    const replacedByDotEnv = isCommand || definition.keptImages ? [] : replacedVariables(result, variables, before);
    const skipsNamespace = request.saved && bundle.manifests.some(({ kind }) => kind.kind === "Namespace");
    const complete = {
      ...{ ...bundle, generated, replacedByDotEnv, definition: { ...definition, settings: toSave } },
      notes: [
        ...bundle.notes,
        ...(skipsNamespace ? ["the Namespace stays as it is, because saved files cannot change it"] : []),
        ...(request.pull ? Object.keys(definition.keptImages ?? {}).map(keptBaseNote) : []),
        ...unusedVariablesNotes(unusedVariables.filter(isNew)),
      ],
    };
    const choices = { creates: isCommand || base?.origin !== undefined, replaces: base?.settings.variables };
    return { ...resolved, bundle: await withSettingsSecret(api, complete, result, { ...toSave, variables }, choices) };
  };
  const bundleWith = async (images: BuiltImages) => (await load(await read(definition, images))).bundle;
  const { bundle, previous } = await load(first);
  if (request.pull && bundle.project === undefined) throw new DeployError(noPullForManifests);
  const options: PreviewOptions = {
    ...{ previous, allow, prunes, howToPrune, refreshesServices: true, mustRecreate: () => recreate },
    ...(request.saved && editorsScope(bundle)),
  };
  const { builds = [] } = first.read;
  if (builds.length === 0) return { bundle, options, bundleWith };
  const earlierBuilds = request.builds ?? (project && (await readLegacyRequest(api, project)))?.builds ?? [];
  const files = treeBuildFiles(toFileTree(request.files));
  const buildPlan = await planBuilds(
    context,
    { bundle, builds, files, pull: request.pull },
    earlierBuilds,
    recreate,
    noCache,
  );
  return { bundle: await bundleWith(buildPlan.images), options, buildPlan, bundleWith };
}

async function findEarlierSettings(api: RestClient, project: ProjectRef): Promise<Settings | undefined> {
  const secret = await findObject(api, settingsPath(project)).catch(ignoreForbiddenOrNotFound);
  const id = { type: "compose", ...project } as const;
  return parseSettingsSecret(secret) ?? (await readDefinition(api, id, { acceptsOlderFiles: true }))?.settings;
}

function requireSameBuilds(before: ReadResult, { keptBuilds = {} }: ReadResult, rebuilds: boolean): void {
  const changed = Object.keys(keptBuilds).find(
    (service) => rebuilds || keptBuilds[service] !== before.keptBuilds?.[service],
  );
  if (changed !== undefined)
    throw new DeployError(
      `nothing was changed, because ${changed} would have to be built again, and its source code is not stored in the cluster. Run wherry deploy in the app's directory`,
    );
}

/** Limits a deploy of saved files to what an editor may write, because any editor may have written those files. */
function editorsScope({ namespace, manifests }: Bundle): Pick<PreviewOptions, "only" | "scope"> {
  requireEditorsScope({ namespace, manifests });
  const isAllowed = (one: Parameters<typeof refOf>[0]) => isAllowedInRelease(namespace, refOf(one));
  return { scope: isAllowed, ...(!manifests.every(isAllowed) && { only: isAllowed }) };
}

/**
 * Adds the variables that a Dockerfile app used in its previous deploy to the bundle. A variable that the request omits
 * is marked as having no value (`false`), so that the user is asked to confirm the omission. The names must come from
 * the previous deploy, because a Dockerfile, unlike a Compose file, does not declare its variables.
 */
async function withPreviouslyUsedVariables(api: RestClient, bundle: Bundle): Promise<Bundle> {
  const record = await readRecord(api, { type: "compose", name: bundle.project ?? "", namespace: bundle.namespace });
  // Adding or removing a database is a change of its own.
  const databases = databasesOf(Object.fromEntries(bundle.declared.map((name) => [name, ""])));
  const ofDatabases = [...passwordVariables, ...databases.map(([, { urlVariable }]) => urlVariable)];
  const services = bundle.services.map((service) => {
    const used = record?.services.find(({ name }) => name === service.name)?.interpolated ?? [];
    const names = used.filter((name) => !ofDatabases.includes(name));
    return {
      ...service,
      variables: { ...Object.fromEntries(names.map((name) => [name, false])), ...service.variables },
    };
  });
  return { ...bundle, services };
}

/**
 * Lists the saved variables that the uploaded .env file would overwrite. That is risky, because a .env file often holds
 * development values. Variables that the request sets are not listed, because the request takes precedence over the
 * file.
 */
function replacedVariables(
  { variables: used }: ReadResult,
  given: Settings["variables"],
  before: Settings | undefined,
) {
  const isReplaced = (name: string) => given?.[name] === undefined && Object.hasOwn(before?.variables ?? {}, name);
  return used.flatMap(({ name, isInEnvFile }) => (isInEnvFile && isReplaced(name) ? name : []));
}

async function resolveRequest(api: RestClient, readResult: ReadResult, request: DeployRequest) {
  const bundle: Bundle = await resolveBundle(api, readResult, request.namespace);
  const name = bundle.project ?? request.name;
  if (name && !/^[a-z0-9]([a-z0-9-]*[a-z0-9])?$/.test(name))
    throw new DeployError(`"${name}" is not a valid name: use lower-case letters, digits and hyphens`);
  if (!name || bundle.project !== undefined) return { bundle, previous: [] };
  const namespace = bundle.manifests.find((manifest) => manifest.namespace)?.namespace ?? bundle.namespace;
  return { bundle: { ...bundle, name }, previous: await readLegacyObjects(api, { namespace, name }) };
}
