/** Turns the files of a deploy request into the objects to apply and the images to build. It changes nothing. */

import type { RestClient } from "../../../client/rest/api_connection.ts";
import { findObject } from "../../../client/rest/object.ts";
import type { BuiltImages } from "../../compose/context.ts";
import { treeBuildFiles } from "../builds/build_files.ts";
import { type Bundle, resolveBundle } from "../bundle.ts";
import { withRunningGuestsPreserved } from "../compose/running_services.ts";
import { type DeployContext, DeployError } from "../context.ts";
import { readWithGeneratedValues } from "../generated_values.ts";
import type { PreviewOptions } from "../preview.ts";
import type { Reader, ReadResult } from "../read/input.ts";
import { ignoreForbiddenOrNotFound, readRecord } from "../record/store.ts";
import { parseSettingsSecret, settingsPath } from "../settings/saved.ts";
import { withSettingsSecret } from "../shared_settings.ts";
import type { DeployRequest } from "./protocol.ts";
import { toDeployInput } from "./request.ts";
import { readSavedObjects, readSavedRequest, type SavedFilesRef } from "./saved_files.ts";
import { seededRandom } from "./seed.ts";
import { type BuildPlan, planBuilds } from "./uploaded_builds.ts";

export interface LoadOptions {
  readonly read: Reader;
  /** The seed of generated variables (see seed.ts). */
  readonly seed: string;
  /** Called each time the files are parsed. */
  readonly onRead?: (read: ReadResult) => void;
}

export interface LoadedRequest {
  /** The objects to apply, with a placeholder image for each service that must be built. */
  readonly bundle: Bundle;
  /** Where the files are saved for later editing. */
  readonly savedFilesRef: SavedFilesRef | undefined;
  /**
   * The app's hostname, to be saved in its settings. For a Compose project it has the form SERVICE=HOST, so that the
   * hostname stays with the same service if the files are edited later.
   */
  readonly host: string | undefined;
  readonly options: PreviewOptions;
  /** Undefined if no service has a build. */
  readonly buildPlan?: BuildPlan;
  /** Returns the objects to apply, with the given images in place of the placeholders. */
  bundleWith(images: BuiltImages): Promise<Bundle>;
}

const howToPrune = "go back and select the option to delete what is no longer in the files";

/** Throws DeployError if the files are invalid. */
export async function loadRequest(
  context: DeployContext,
  request: DeployRequest,
  { read: parseFiles, seed, onRead }: LoadOptions,
): Promise<LoadedRequest> {
  const { api } = context;
  const { variables = {}, namespace, allow, prune: prunes, recreate = false } = request;
  const input = toDeployInput(request);
  // A "guest" is a Compose service that runs in another service's pod. Keep the guests that are already running, even
  // if the request's Compose profiles do not select them.
  const readInput = withRunningGuestsPreserved(api, parseFiles, namespace);
  const load = async (images?: BuiltImages) => {
    const readWithVariables = async (values: typeof variables) => {
      const result = await readInput({ ...input, images, variables: values });
      onRead?.(result);
      return result;
    };
    const { read, generated } = await readWithGeneratedValues(
      api,
      seededRandom(seed),
      readWithVariables,
      variables,
      namespace,
    );
    const resolved = await resolveRequest(api, read, request);
    const bundle = read.isDockerfileApp ? await withPreviouslyUsedVariables(api, resolved.bundle) : resolved.bundle;
    const host = read.domain && !read.isDockerfileApp ? `${read.domain.service}=${read.domain.host}` : request.host;
    const replacedByDotEnv =
      resolved.savedFilesRef && (await findVariablesReplacedByDotEnv(api, resolved.savedFilesRef, read, request));
    const bundleWithSettings = await withSettingsSecret(api, { ...bundle, generated, replacedByDotEnv }, read, {
      ...request,
      variables,
      host,
    });
    return { ...resolved, bundle: bundleWithSettings, host, builds: read.builds ?? [] };
  };
  const bundleWith = async (images: BuiltImages) => (await load(images)).bundle;
  const { bundle, builds, savedFilesRef, previous, host } = await load();
  const options: PreviewOptions = {
    previous,
    allow,
    prunes,
    howToPrune,
    refreshesServices: true,
    mustRecreate: () => recreate,
  };
  if (builds.length === 0) return { bundle, savedFilesRef, host, options, bundleWith };
  const earlierBuilds = request.builds ?? (savedFilesRef && (await readSavedRequest(api, savedFilesRef)))?.builds ?? [];
  const project = { bundle, builds, files: treeBuildFiles(input.files) };
  const buildPlan = await planBuilds(context, project, earlierBuilds, recreate);
  return { bundle: await bundleWith(buildPlan.images), savedFilesRef, host, options, buildPlan, bundleWith };
}

/**
 * Adds the variables that a Dockerfile app used in its previous deploy to the bundle. A variable that the request omits
 * is marked as having no value (`false`), so that the user is asked to confirm the omission. The names must come from
 * the previous deploy, because a Dockerfile, unlike a Compose file, does not declare its variables.
 */
async function withPreviouslyUsedVariables(api: RestClient, bundle: Bundle): Promise<Bundle> {
  const record = await readRecord(api, { type: "compose", name: bundle.project ?? "", namespace: bundle.namespace });
  const services = bundle.services.map((service) => {
    const names = record?.services.find(({ name }) => name === service.name)?.interpolated ?? [];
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
async function findVariablesReplacedByDotEnv(
  api: RestClient,
  savedFilesRef: SavedFilesRef,
  readResult: ReadResult,
  request: DeployRequest,
) {
  const fromDotEnv = readResult.variables.filter(
    ({ name, isInEnvFile }) => isInEnvFile && request.variables?.[name] === undefined,
  );
  if (fromDotEnv.length === 0) return [];
  const settings = parseSettingsSecret(
    await findObject(api, settingsPath(savedFilesRef)).catch(ignoreForbiddenOrNotFound),
  );
  const variables = (settings ?? (await readSavedRequest(api, savedFilesRef)))?.variables ?? {};
  return fromDotEnv.map(({ name }) => name).filter((name) => Object.hasOwn(variables, name));
}

async function resolveRequest(api: RestClient, readResult: ReadResult, request: DeployRequest) {
  const bundle: Bundle = await resolveBundle(api, readResult, request.namespace);
  const name = bundle.project ?? request.name;
  if (name && !/^[a-z0-9]([a-z0-9-]*[a-z0-9])?$/.test(name))
    throw new DeployError(`"${name}" is not a valid name: use lower-case letters, digits and hyphens`);
  const namespace = bundle.manifests.find((manifest) => manifest.namespace)?.namespace ?? bundle.namespace;
  const savedFilesRef: SavedFilesRef | undefined = name ? { namespace, name } : undefined;
  if (name && bundle.project === undefined && (await readRecord(api, { type: "compose", name, namespace }))) {
    const note = `the files are not saved for later editing, because the Compose project ${name} has this name`;
    return { bundle: { ...bundle, name, notes: [...bundle.notes, note] }, savedFilesRef: undefined, previous: [] };
  }
  const previous =
    savedFilesRef !== undefined && bundle.project === undefined ? await readSavedObjects(api, savedFilesRef) : [];
  return {
    bundle: bundle.project === undefined ? { ...bundle, name: savedFilesRef?.name } : bundle,
    savedFilesRef,
    previous,
  };
}
