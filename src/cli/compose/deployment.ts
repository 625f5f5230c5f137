/**
 * Loads and applies all or some of a Compose project's services. Every command that deploys a project uses this module.
 */

import type { ApplyBundleOptions } from "../../apps/apply/apply.ts";
import { previewWithImages } from "../../apps/apply/images/resolve.ts";
import type { Preview } from "../../apps/check/preview.ts";
import { type ConversionOptions, projectToObjects } from "../../apps/compose/objects.ts";
import { objectName } from "../../apps/compose/project/names.ts";
import { projectOfNamespace } from "../../apps/compose/project/namespace.ts";
import type { Project } from "../../apps/compose/project/project.ts";
import { withRunningGuests } from "../../apps/compose/project/selection.ts";
import type { BuiltImages } from "../../apps/compose/service/context.ts";
import type { DeployResult } from "../../apps/deploy/deploy_app.ts";
import { loadApp } from "../../apps/load/load_app.ts";
import { type ConvertedApp, convertApp, readResultOf } from "../../apps/load/read/convert.ts";
import { withRelativePaths } from "../../apps/load/read/tree_files.ts";
import type { DeployContext } from "../../apps/model/api/context.ts";
import { type Bundle, implicitNamespace } from "../../apps/model/bundle.ts";
import type { Manifest } from "../../apps/model/objects/manifest.ts";
import { belongsToAny } from "../../apps/model/objects/usage.ts";
import { isComposeWorkloadKind } from "../../apps/model/objects/workloads.ts";
import { withReplicas } from "../../apps/model/settings/service_settings.ts";
import { readDefinition } from "../../apps/model/settings/stored_definition.ts";
import { resourcePath } from "../../client/rest/api_connection.ts";
import { readList } from "../../client/rest/object.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { exactImagesAnnotation } from "../../wherry_api/deploy/exact_images.ts";
import type { Cli } from "../cli.ts";
import { deployContext } from "../client/deploy_context.ts";
import { clusterPaths } from "../deploy/cluster_paths.ts";
import { readCheckedOutCommit } from "../deploy/repository.ts";
import { withServerPaths } from "../deploy/server_paths.ts";
import { currentImages, markDeployedBuilds, readBuildHistory } from "./builds/history.ts";
import { buildsOf } from "./builds/selection.ts";
import { bundleWithDebugRules } from "./debug_rules.ts";
import { checkNotWrittenByDocker } from "./docker_project.ts";
import { localDirectories, projectFiles } from "./files.ts";
import { checkPreview, withAllowFlagHints } from "./hazards.ts";
import { checkNoImportInProgress } from "./import_record.ts";
import { composeContext } from "./progress.ts";
import { type CommandDeploy, runDeploy } from "./run_deploy.ts";
import { DefinitionCollector } from "./stored_definition.ts";
import { projectExists, readNamespace, type TargetWithFiles } from "./target.ts";
import { serviceNamesIn } from "./workload_fields.ts";

/** The services to apply, and their objects. It is unrelated to the Kubernetes kind Deployment. */
export interface ComposeDeployment {
  readonly target: TargetWithFiles;
  readonly project: Project;
  /** The services to apply, by their names in the Compose file. */
  readonly services: readonly string[];
  /** The images that the cluster has built for the project's services. */
  readonly images: BuiltImages;
  /** The log of the builds that this command has run. It is stored with the release. */
  readonly buildLog?: string | undefined;
  readonly converted: ConvertedApp;
  readonly bundle: Bundle;
  /** The workloads of the services to apply. */
  readonly workloads: readonly Manifest[];
  /** Selects additional objects to apply, besides the objects that `workloads` use. */
  readonly alsoApplies?: (manifest: Manifest) => boolean;
}

export const convertProject = (cli: Cli, project: Project, options: ConversionOptions = {}) =>
  projectToObjects(project, { files: projectFiles(cli), directories: localDirectories(cli) }, options);

/**
 * Loads the project for a deploy of `services`. The whole project is converted, because a service's objects depend on
 * the other services. `images` defaults to the services' current images.
 */
export async function loadServices(
  cli: Cli,
  target: TargetWithFiles,
  project: Project,
  services: readonly string[],
  options: Pick<ConversionOptions, "isLenient" | "images"> = {},
): Promise<ComposeDeployment> {
  const { api } = await cli.session();
  const { definition, namespace, flags, replicas = new Map<string, number>() } = target;
  const { settings, projectForImages, saved } = definition;
  const readOrigin = async () => (await readDefinition(api, { type: "compose", name: target.name, namespace }))?.origin;
  const directories = saved?.files ?? withServerPaths(localDirectories(cli), clusterPaths(cli, api, target));
  const collector = new DefinitionCollector(saved?.files ?? projectFiles(cli), directories);
  const scale = Object.fromEntries(Object.entries(settings?.scale ?? {}).filter(([service]) => !replicas.has(service)));
  let history: ReturnType<typeof readBuildHistory> | undefined;
  const imagesOf = async (builds: ReturnType<typeof buildsOf>): Promise<BuiltImages> => {
    if (builds.length === 0) return {};
    history ??= readBuildHistory(api, target);
    return { ...currentImages(await history, builds), ...saved?.images };
  };
  const all = saved ? saved.settings : settings;
  // The Compose commands do not ask Git, and a shallow clone cannot name its repository.
  const withRepository = async () => {
    if (target.repository !== undefined) return target;
    return { ...target, repository: (await readOrigin())?.repository };
  };
  const app = await loadApp(api, {
    // The command has parsed the project with its variables already, to select the services.
    async read({ running = [], earlier }) {
      const enabled = withRunningGuests(project, running);
      const images = options.images ?? (await imagesOf(buildsOf(enabled)));
      const parsed = withReplicas((await projectForImages?.(images, earlier)) ?? enabled, replicas);
      const converted = await convertApp(
        parsed,
        collector.effects,
        { ...settings, scale },
        { ...options, images, earlier },
      );
      const read = readResultOf(parsed, converted, withRelativePaths(definition.paths.join(", ")));
      return { ...read, project: target.name, parsed, converted, images };
    },
    stored: async ({ parsed, converted, images }) => ({
      definition: saved?.stored ?? (await collector.definitionOf(await withRepository(), parsed, converted, images)),
      ...(all && { settings: { all } }),
    }),
    variables: settings?.variables ?? {},
    isNew: (variable) => flags?.newVariables.includes(variable) === true,
    // The Compose commands change no setting.
    isRemoved: (variable) => flags?.removedVariables.includes(variable) ?? true,
    generated: { values: definition.generated },
    namespace,
    isSaved: saved !== undefined,
    owner: saved?.owner,
  });
  const { converted, images } = app.read;
  const bundle = { ...(await app.bundleWith()).bundle, requestedSettings: flags && settings };
  const names = services.map(objectName);
  const workloads = bundle.manifests.filter(
    ({ object }) => isComposeWorkloadKind(object) && serviceNamesIn(object).some((name) => names.includes(name)),
  );
  return { target, project, services, images, converted, bundle, workloads };
}

/** Loads the same workloads again, with other images (default: the services' current images). */
export async function reloadServices(
  cli: Cli,
  deployment: ComposeDeployment,
  images?: BuiltImages,
): Promise<ComposeDeployment> {
  const loaded = await loadServices(cli, deployment.target, deployment.project, deployment.services, { images });
  const workloads = loaded.workloads.filter(({ name }) => deployment.workloads.some((other) => other.name === name));
  return { ...deployment, ...loaded, workloads };
}

/**
 * Returns a filter for the objects to apply: objects used by the chosen workloads, and objects not used by any
 * workload.
 */
export function manifestFilter({ bundle, workloads, alsoApplies }: ComposeDeployment): (manifest: Manifest) => boolean {
  const all = bundle.manifests.map(({ object }) => object).filter(isComposeWorkloadKind);
  const chosen = workloads.map(({ object }) => object);
  return (manifest) =>
    belongsToAny(manifest.object, chosen) || !belongsToAny(manifest.object, all) || alsoApplies?.(manifest) === true;
}

/**
 * Throws if an unfinished `wherry compose import` or a Docker Compose container on this host is using the project's
 * data. The regular deploy checks cannot detect either case.
 */
export async function checkDataNotInUseOnHost(
  cli: Cli,
  { target, converted, workloads }: ComposeDeployment,
): Promise<void> {
  await withAllowFlagHints(checkNoImportInProgress(cli, target));
  const directories = converted.services
    .filter(({ workload }) => workloads.some(({ name }) => name === workload))
    .flatMap(({ mounts }) => mounts)
    .flatMap(({ isWritable, backing }) => (isWritable && backing.type === "hostPath" ? backing.path : []));
  await checkNotWrittenByDocker(cli, target.name, directories);
}

/**
 * Throws if a new project would get a namespace that is already used for something else. By default, the namespace is
 * named after the project.
 */
export async function checkNamespaceIsFree(cli: Cli, target: TargetWithFiles): Promise<void> {
  const { name, namespace } = target;
  const { api } = await cli.session();
  const namespaceObject = await readNamespace(cli, namespace);
  if (typeof namespaceObject !== "object" || cli.flags.namespace !== undefined || namespace === "default") return;
  const { labels, annotations } = namespaceObject.metadata ?? {};
  const owner = projectOfNamespace({ labels: labels ?? {}, annotations: annotations ?? {} });
  const belongsToProject = owner !== undefined && objectName(owner) === objectName(name);
  if (belongsToProject || (await projectExists(cli, target))) return;
  if (owner !== undefined || (await readList(api, podKind, namespace)).length > 0)
    throw new Error(
      `the namespace ${namespace} is in use, and was not created for the project ${name}, so nothing was changed. Choose another project name with -p (--name for wherry deploy), or share the namespace with -n ${namespace}`,
    );
}

/** Previews the deployment without changing anything. Throws if the project cannot be applied. */
export async function checkDeployment(
  cli: Cli,
  deployment: ComposeDeployment,
  options: Pick<DeployOptions, "allow" | "unchangedDependencies" | "prunes"> = {},
): Promise<Preview> {
  await checkNamespaceIsFree(cli, deployment.target);
  const context = await deployContext(cli);
  const check = async () => {
    const result = await previewWithImages(context, await bundleWithDebugRules(cli, deployment, options.allow), {
      ...options,
      only: manifestFilter(deployment),
    });
    checkPreview(result, options.allow);
    return result;
  };
  return withAllowFlagHints(check());
}

export async function ensureNamespace(cli: Cli, { target, bundle }: ComposeDeployment): Promise<void> {
  const manifest = implicitNamespace(bundle);
  if (manifest === undefined || (await readNamespace(cli, target.namespace)) !== undefined) return;
  const { api } = await cli.session();
  await api.json({ method: "POST", path: resourcePath(namespaceKind, undefined), body: manifest.object });
}

export interface DeployOptions
  extends Pick<
      ApplyBundleOptions,
      | "allow"
      | "unchangedDependencies"
      | "prunes"
      | "refreshesServices"
      | "settingsChange"
      | "mustRecreate"
      | "onPreviewed"
    >,
    Pick<CommandDeploy, "review" | "attach" | "flags"> {
  /** Pulls and builds images, and returns the deployment with them. */
  readonly build?: (() => Promise<ComposeDeployment>) | undefined;
  readonly signal?: AbortSignal | undefined;
  /** Reports only changes and errors. */
  readonly isQuiet?: boolean | undefined;
}

/** Deploys the services. If one does not start, prints the reason and returns a result with `isOk: false`. */
export async function deployServices(
  cli: Cli,
  planned: ComposeDeployment,
  { build, review, attach, flags, signal, isQuiet, ...options }: DeployOptions = {},
): Promise<DeployResult> {
  const { target } = planned;
  await checkNamespaceIsFree(cli, target);
  let deployment = planned;
  let isSelected = manifestFilter(deployment);
  const only = (manifest: Manifest) => isSelected(manifest);
  const recreated = new Set<string>();
  const context = await composeContext(cli, recreated);
  const report: DeployContext["report"] = (event) =>
    isQuiet && (event.type === "note" || (event.type === "object" && event.action === "unchanged"))
      ? undefined
      : context.report(event);
  const mustRecreate = async (manifest: Manifest) => {
    const isForced = (await options.mustRecreate?.(manifest)) === true;
    if (isForced) recreated.add(manifest.name);
    return isForced;
  };
  const onPreviewed = async (result: Preview) => {
    await options.onPreviewed?.(result);
    for (const { object, fields } of result.changes)
      if (fields.length === 1 && fields[0]?.path.endsWith(exactImagesAnnotation)) recreated.add(object.name);
  };
  // A quiet deploy prints no notes, so it must not record them as shown.
  const bundleOf = async (loaded: ComposeDeployment) => {
    const bundle = await bundleWithDebugRules(cli, loaded, options.allow);
    return isQuiet ? { ...bundle, fileNotes: undefined } : bundle;
  };
  const buildImages = async () => {
    deployment = (await build?.()) ?? deployment;
    isSelected = manifestFilter(deployment);
    return { bundle: await bundleOf(deployment), buildLog: deployment.buildLog };
  };
  const commit = target.definition.saved ? undefined : await readCheckedOutCommit(cli, planned.project.directory);
  const deploy = {
    bundle: await bundleOf(planned),
    options: { ...options, only, mustRecreate, onPreviewed },
    review,
    build: build && buildImages,
    attach,
    flags,
    origin: { buildLog: planned.buildLog, commit },
    isQuiet,
  };
  const result = await withAllowFlagHints(runDeploy(cli, { ...context, report, signal }, deploy));
  if (deployment.converted.builds.length > 0) await markDeployedBuilds(context.api, target);
  return result;
}
