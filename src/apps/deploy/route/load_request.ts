/** Turns the files of a deploy request into the objects to apply and the images to build. It changes nothing. */

import type { RestClient } from "../../../client/rest/api_connection.ts";
import { findObject } from "../../../client/rest/object.ts";
import { noteOf } from "../../../wherry_api/deploy/note.ts";
import type { PreviewOptions } from "../../check/preview.ts";
import type { BuiltImages } from "../../compose/service/context.ts";
import { withService } from "../../compose/syntax/domain_text.ts";
import { treeBuildFiles } from "../../load/builds/files/build_files.ts";
import { selectUploadedFiles } from "../../load/builds/untracked/upload.ts";
import { examineDebugging, type ProjectCode } from "../../load/debugging/examine.ts";
import { loadApp } from "../../load/load_app.ts";
import { findProjectNamespace } from "../../load/project/project_namespace.ts";
import { type DeployContext, DeployError } from "../../model/api/context.ts";
import type { Bundle } from "../../model/bundle.ts";
import type { DeployInput, Reader, ReadResult } from "../../model/deploy_input.ts";
import { refOf } from "../../model/objects/manifest.ts";
import { ignoreForbiddenOrNotFound, readRecord } from "../../model/record/store.ts";
import { isAllowedInRelease } from "../../model/releases/scope.ts";
import { withAutoHost } from "../../model/settings/auto_host.ts";
import { type AppDefinition, isUsedByServices, toFileTree } from "../../model/settings/definition.ts";
import { type ProjectRef, parseSettingsSecret, settingsPath } from "../../model/settings/saved.ts";
import { AppSettings, type Settings, withOptIns } from "../../model/settings/schema.ts";
import { readDefinition, readLegacyObjects } from "../../model/settings/stored_definition.ts";
import { type AppRequest, type DeployRequest, noPullForManifests } from "../protocol/protocol.ts";
import { seededRandom } from "./seed.ts";
import { domainPasswordFor } from "./template_password.ts";
import { type BuildPlan, planBuilds } from "./uploaded_builds.ts";

export interface LoadOptions {
  readonly read: Reader;
  /** The seed of generated variables (see seed.ts). */
  readonly seed: string;
  /** True for `wherry deploy`, whose variables are always saved for later deploys of the directory. */
  readonly isCommand?: boolean | undefined;
  /** True if the variables came from --env-file, which replaces .env. */
  readonly hasEnvFile?: boolean | undefined;
  /** True if the owner has declined a password for a new app from a template. */
  readonly isPublic?: boolean | undefined;
  /** The Git source that keeps the app, and its variables. */
  readonly owner?: Bundle["owner"];
  /** Called each time the files are parsed. */
  readonly onRead?: (read: ReadResult) => void;
}

export interface LoadedRequest {
  /** The objects to apply, with a placeholder image for each service that must be built. */
  readonly bundle: Bundle;
  readonly options: PreviewOptions;
  /** Undefined if no service has a build. */
  readonly buildPlan?: BuildPlan;
  /** True if the builds must run to store an answer about their files, even if they reuse every image. */
  readonly hasAnswers?: boolean;
  /** Returns the objects to apply, with the given images in place of the placeholders. */
  bundleWith(images: BuiltImages): Promise<Bundle>;
}

const howToPrune = "go back and select the option to delete what is no longer in the files";

const keptBaseNote = (service: string) =>
  noteOf`KeptBaseImage: ${service} keeps its base image, because its source code is not in the cluster. Run wherry deploy --pull in its directory`;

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
  { read: parseFiles, seed, onRead, isCommand, hasEnvFile, isPublic, owner }: LoadOptions,
): Promise<LoadedRequest> {
  const { api } = context;
  const { variables = {}, namespace, allow, prune: prunes, recreate = false, noCache = false } = request;
  const { base, definition } = await definitionOfRequest(api, request);
  const requested = hasEnvFile
    ? { ...definition, settings: { ...definition.settings, ignoresDotEnv: true } }
    : definition;
  const load = (definition: AppDefinition) =>
    loadApp(api, {
      async read(choices) {
        const result = await parseFiles({ ...toDeployInput(definition, request), ...choices });
        if (definition !== base) onRead?.(result);
        return result;
      },
      async stored(read) {
        const settings = withPinnedHost(definition, read);
        // A source keeps its build secrets to itself.
        const used = Object.entries(settings.variables ?? {}).filter(([name]) =>
          isUsedByServices(read.services ?? [], name),
        );
        if (owner) settings.variables = Object.fromEntries(used);
        const creates = isCommand || base?.origin !== undefined;
        const replaces = base?.settings.variables;
        const javaDockerfile = read.generated?.detected.language === "java" ? read.generated.dockerfile : undefined;
        return {
          definition: { ...definition, settings, javaDockerfile },
          settings: { given: { ...settings, variables: owner ? undefined : variables }, creates, replaces },
        };
      },
      variables: definition.settings.variables ?? {},
      isNew: (variable): boolean => variables[variable] !== before?.variables?.[variable],
      // The command merges its flags with the saved settings, so it lacks only the variables that it has removed.
      // So does an edit of saved files. A new upload may have forgotten them.
      isRemoved: (variable) =>
        isCommand === true || (base?.settings.variables?.[variable] !== undefined && variables[variable] === undefined),
      generated: { random: seededRandom(seed) },
      namespace,
      owner,
      manifests: { name: request.name },
      isSaved: request.saved !== undefined,
    });
  let app = await load(requested);
  const name = app.read.project;
  const project =
    name === undefined ? undefined : { name, namespace: namespace || (await findProjectNamespace(api, name)) };
  const before = base?.settings ?? (project && (await findEarlierSettings(api, project)));
  // An upload is taken for a new app, which has every opt-in, until its files have told which app it is.
  const optIns = withOptIns(before, { ...requested.settings, setsPortVariable: false, extendsDotEnv: false });
  const { setsPortVariable, extendsDotEnv } = optIns;
  const lacksOptIns = base === undefined && !(setsPortVariable && extendsDotEnv);
  const given = lacksOptIns ? { ...requested.settings, setsPortVariable, extendsDotEnv } : requested.settings;
  // The automatic name follows from the app's, too.
  const named = project ? await withAutoHost(api, project, before, given) : { change: given, notes: [] };
  if (named.change !== requested.settings) app = await load({ ...requested, settings: named.change });
  const login =
    project && base === undefined && !isPublic
      ? await domainPasswordFor(
          api,
          { project, definition: requested, read: app.read, before },
          seededRandom(`${seed}/domain`),
        )
      : undefined;
  if (login)
    app = await load({
      ...requested,
      settings: { ...named.change, passwords: { ...named.change.passwords, ...login.passwords } },
    });
  if (base?.keptImages && app.read.problem === undefined) requireSameBuilds((await load(base)).read, app.read, noCache);
  const bundleWith = async (images?: BuiltImages): Promise<Bundle> => {
    const { read, bundle } = await app.bundleWith(images);
    const skipsNamespace = request.saved && bundle.manifests.some(({ kind }) => kind.kind === "Namespace");
    return {
      ...bundle,
      ...(login && { generated: { ...bundle.generated, ...login.generated } }),
      replacedByDotEnv: isCommand || requested.keptImages ? [] : replacedVariables(read, variables, before),
      notes: [
        ...bundle.notes,
        ...named.notes,
        ...(login ? [login.note] : []),
        ...(skipsNamespace
          ? [noteOf`NamespaceUnchanged: the Namespace stays as it is, because saved files cannot change it`]
          : []),
        ...(request.pull ? Object.keys(requested.keptImages ?? {}).map(keptBaseNote) : []),
      ],
    };
  };
  const bundle = await bundleWith();
  const previous = await findLegacyObjects(api, bundle);
  if (request.pull && bundle.project === undefined) throw new DeployError(noPullForManifests);
  const options: PreviewOptions = {
    previous,
    allow,
    prunes,
    howToPrune,
    isConsole: true,
    refreshesServices: true,
    mustRecreate: () => recreate,
    ...(request.saved && editorsScope(bundle)),
  };
  const { builds = [] } = app.read;
  // Files that were saved from a directory or a repository lack the app's code.
  const hasCode = requested.origin === undefined && requested.keptImages === undefined;
  const examine = async (code: ProjectCode) => (hasCode ? examineDebugging(bundle, builds, code) : undefined);
  if (builds.length === 0) {
    const debugRules = await examine({ files: treeBuildFiles(toFileTree(request.files)) });
    return {
      bundle: { ...bundle, debugRules },
      options,
      bundleWith: async (images) => ({ ...(await bundleWith(images)), debugRules }),
    };
  }
  const { selection, hazards, mustSave } = await selectUploadedFiles(context, {
    app: { name: name ?? "", namespace: bundle.namespace },
    builds,
    files: request.files,
    // The command's files are saved ones or a template's, and so are nobody's own.
    savedFiles: isCommand ? request.files : base?.files,
    allow: allow ?? [],
  });
  const buildPlan = await planBuilds(
    context,
    { bundle, builds, files: selection.files, selection, pull: request.pull },
    recreate,
    noCache,
  );
  const debugRules = await examine(selection);
  const withQuestions = async (images: BuiltImages): Promise<Bundle> => {
    const built = await bundleWith(images);
    return { ...built, debugRules, buildHazards: hazards, notes: [...built.notes, ...selection.notes] };
  };
  return {
    bundle: await withQuestions(buildPlan.images),
    options,
    buildPlan,
    hasAnswers: mustSave,
    bundleWith: withQuestions,
  };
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
      `nothing was changed, because ${changed} would have to be built again, and its source code is not stored in the cluster. Run wherry deploy in the app's directory, with the change as a flag, as in "wherry deploy -e NAME=VALUE"`,
    );
}

/** Limits a deploy of saved files to what an editor may write, because any editor may have written those files. */
function editorsScope({ namespace, manifests }: Bundle): Pick<PreviewOptions, "only" | "scope"> {
  const isAllowed = (one: Parameters<typeof refOf>[0]) => isAllowedInRelease(namespace, refOf(one));
  return { scope: isAllowed, ...(!manifests.every(isAllowed) && { only: isAllowed }) };
}

/** The hostname stays with its service if the files are edited later. */
function withPinnedHost({ settings, keptImages }: AppDefinition, { domain, isDockerfileApp }: ReadResult) {
  const hostService = domain?.service ?? settings.hostService;
  const isPinned = isDockerfileApp || keptImages !== undefined;
  const host = settings.host && !isPinned ? withService(settings.host, hostService) : settings.host;
  return { ...settings, host, hostService };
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

/**
 * Returns the objects that a version before 0.2.1 applied under the manifests' name. Throws if that name is invalid.
 */
async function findLegacyObjects(api: RestClient, { name, manifests, namespace }: Bundle) {
  if (name === undefined) return [];
  if (!/^[a-z0-9]([a-z0-9-]*[a-z0-9])?$/.test(name))
    throw new DeployError(`"${name}" is not a valid name: use lower-case letters, digits and hyphens`);
  return readLegacyObjects(api, { name, namespace: manifests.find((one) => one.namespace)?.namespace ?? namespace });
}
