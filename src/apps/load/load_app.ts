/** The one loader, which turns an app's files and settings into a `Bundle`. It changes nothing. See DESIGN.md. */

import type { RestClient } from "../../client/rest/api_connection.ts";
import type { Random } from "../../env/random.ts";
import { either } from "../../wherry_api/deploy/wording.ts";
import { objectName } from "../compose/project/names.ts";
import type { BuiltImages } from "../compose/service/context.ts";
import { DeployError } from "../model/api/context.ts";
import type { Bundle } from "../model/bundle.ts";
import type { DeployInput, ReadResult } from "../model/deploy_input.ts";
import { requireEditorsScope } from "../model/releases/scope.ts";
import type { AppDefinition } from "../model/settings/definition.ts";
import { readSettings } from "../model/settings/saved.ts";
import { withDroppedVariables } from "./dropped_variables.ts";
import { earlierDetection } from "./earlier_detection.ts";
import { loadOrGenerateValues, readWithPlaceholders } from "./generated_values.ts";
import { withBackupsOfRollback } from "./kept_backups.ts";
import { withLoginsOverHttps } from "./login_over_https.ts";
import { findEarlierChoices } from "./project/earlier_choices.ts";
import { findProjectNamespace } from "./project/project_namespace.ts";
import { unusedVariablesNotes } from "./read/convert.ts";
import { withGenerated } from "./read/generated.ts";
import { resolveBundle } from "./resolve_bundle.ts";
import { deployedServiceNames } from "./running_services.ts";
import { type SettingsToSave, withSettingsSecret } from "./settings_secret.ts";

type Values = Readonly<Record<string, string>>;

/** What the loader has learnt from the cluster, which a reader cannot see. */
export type ReadChoices = Pick<DeployInput, "variables" | "images" | "running" | "earlier" | "detected">;

/** What only an entry point knows, or can do. */
export interface AppSource<Read extends ReadResult> {
  /** Converts the files with the app's settings. It is called again whenever the choices change the result. */
  read(choices: ReadChoices): Promise<Read>;
  /** Returns what the release stores, and what later deploys reuse. */
  stored(read: Read, images: BuiltImages): Promise<{ definition: AppDefinition; settings?: SettingsToSave }>;
  /** The variables of the app's settings. */
  readonly variables: Values;
  /** Whether this deploy sets the variable, so that the owner is told if the files do not use it. */
  isNew(variable: string): boolean;
  /** Whether the owner has asked to remove the variable, so that its absence needs no confirmation. */
  isRemoved(variable: string): boolean;
  /** The source of new passwords, or the values of a caller that has needed them before it could select services. */
  readonly generated: { readonly random: Random } | { readonly values: Values };
  /** The namespace that the owner has chosen. An object that names another is rejected. */
  readonly namespace: string | undefined;
  /** For manifests: their name, and the namespace of those without one if `namespace` is undefined. */
  readonly manifests?: {
    readonly name: string | undefined;
    readonly defaultNamespace?: string | undefined;
    /** True if they may name other namespaces than `namespace`. */
    readonly maySpanNamespaces?: boolean;
  };
  /** True if the files are saved ones. Any editor may have written those, so they get only an editor's rights. */
  readonly isSaved?: boolean | undefined;
  readonly owner?: Bundle["owner"];
}

export interface LoadedApp<Read extends ReadResult> {
  /** Has the `problem` of invalid files, with what is known about them nevertheless. */
  readonly read: Read;
  /** Without `images`, the reader's default applies to the built services. Throws DeployError for invalid files. */
  bundleWith(images?: BuiltImages): Promise<{ readonly read: Read; readonly bundle: Bundle }>;
}

export async function loadApp<Read extends ReadResult>(
  api: RestClient,
  given: AppSource<Read>,
): Promise<LoadedApp<Read>> {
  const source = withEarlierDetection(api, given);
  const { read: first, generated } = await readWithGeneratedValues(api, source);
  const variables = withGenerated(source.variables, generated);
  return {
    read: first,
    async bundleWith(images) {
      const read = images === undefined ? first : await readAsDeployed(api, source, { variables, images });
      const bundle = await bundleOf(api, source, read, images ?? {});
      return { read, bundle: bundle.project === undefined ? bundle : { ...bundle, generated } };
    },
  };
}

const findProject = async (api: RestClient, { namespace }: AppSource<ReadResult>, name: string) => ({
  name,
  namespace: namespace || (await findProjectNamespace(api, name)),
});

/** An app without a Dockerfile is read again with what its last deploy has detected. */
function withEarlierDetection<Read extends ReadResult>(api: RestClient, source: AppSource<Read>): AppSource<Read> {
  let known: Pick<ReadChoices, "detected"> | undefined;
  const read = async (choices: ReadChoices) => {
    const result = await source.read({ ...choices, ...known });
    if (known !== undefined || !result.code?.app) return result;
    const saved = await readSettings(api, await findProject(api, source, result.code.app));
    known = { detected: earlierDetection(saved, result.code) };
    return known.detected === undefined ? result : source.read({ ...choices, ...known });
  };
  return { ...source, read };
}

/** The values are stored under the project's name, which only a first read can tell. */
async function readWithGeneratedValues<Read extends ReadResult>(api: RestClient, source: AppSource<Read>) {
  const readWith = (generated: Values) =>
    readAsDeployed(api, source, { variables: withGenerated(source.variables, generated) });
  if ("values" in source.generated)
    return { read: await readWith(source.generated.values), generated: source.generated.values };
  const first = await readWithPlaceholders((variables) => source.read({ variables }), source.variables);
  const { project: name, variables } = first;
  if (name === undefined || !variables.some(({ generate }) => generate !== undefined))
    return { read: await readAsDeployed(api, source, { variables: source.variables }, first), generated: {} };
  const project = await findProject(api, source, name);
  const generated = await loadOrGenerateValues(api, project, variables, source.generated.random, source.variables);
  return { read: await readWith(generated), generated };
}

/** Reads the files so that the running sidecars of inactive profiles, and the choices of earlier deploys, are kept. */
async function readAsDeployed<Read extends ReadResult>(
  api: RestClient,
  source: AppSource<Read>,
  given: ReadChoices,
  first?: Read,
): Promise<Read> {
  let choices = given;
  let read = first ?? (await source.read(given));
  const { project: name, inactiveGuests = [] } = read;
  if (name === undefined) return read;
  const project = () => findProject(api, source, name);
  const running = inactiveGuests.length === 0 ? [] : await deployedServiceNames(api, await project());
  if (inactiveGuests.some((guest) => running.includes(objectName(guest)))) {
    choices = { ...choices, running };
    read = await source.read(choices);
  }
  const converted = { objects: read.objects.map(({ object }) => object), services: read.services ?? [] };
  const earlier = await findEarlierChoices(api, project, converted);
  return earlier === undefined ? read : source.read({ ...choices, earlier });
}

async function bundleOf<Read extends ReadResult>(
  api: RestClient,
  source: AppSource<Read>,
  read: Read,
  images: BuiltImages,
): Promise<Bundle> {
  const { namespace, manifests, owner } = source;
  const required = read.project === undefined && manifests?.maySpanNamespaces ? undefined : namespace;
  if (read.problem !== undefined)
    throw new DeployError(read.consoleProblem ? either(read.problem, read.consoleProblem) : read.problem);
  const { definition, settings } = await source.stored(read, images);
  const secured = await withLoginsOverHttps(api, read, definition);
  let bundle = await resolveBundle(api, secured, required, namespace || manifests?.defaultNamespace);
  if (read.isDockerfileApp) bundle = await withDroppedVariables(api, bundle, source.isRemoved);
  if (settings !== undefined) bundle = await withSettingsSecret(api, bundle, read, settings);
  if (source.isSaved) requireEditorsScope(bundle);
  const unused = read.unusedVariables?.filter(source.isNew) ?? [];
  const name = (read.project === undefined && manifests?.name) || undefined;
  const notes = [...bundle.notes, ...unusedVariablesNotes(unused)];
  const loaded = { ...bundle, name, owner, definition, notes };
  return source.isSaved ? withBackupsOfRollback(api, { ...loaded, isSaved: true }) : loaded;
}
