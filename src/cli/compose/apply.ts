/** `wherry apply -f` for a Compose file: deploys as `compose up` does, but with kubectl's flags and output. */

import { preview } from "../../apps/check/preview.ts";
import type { DeployEvent } from "../../apps/model/api/context.ts";
import type { ApplyObjectResult } from "../../apps/model/api/objects.ts";
import { keyOf, type Manifest, refOf } from "../../apps/model/objects/manifest.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { imageNamesOf } from "../../wherry_api/deploy/exact_images.ts";
import type { Cli } from "../cli.ts";
import { deployContext } from "../client/deploy_context.ts";
import { readCheckedOutCommit } from "../deploy/repository.ts";
import type { PushResult } from "../images/push_image.ts";
import { markDeployedBuilds, recordBuilds } from "./builds/history.ts";
import { buildWithLocalDocker } from "./builds/local_docker.ts";
import { withBaseBuilds } from "./builds/selection.ts";
import { selectProjectFiles } from "./builds/untracked_files.ts";
import { bundleWithDebugRules } from "./debug_rules.ts";
import { type ComposeDeployment, checkDataNotInUseOnHost, manifestFilter, reloadServices } from "./deployment.ts";
import { isInFork, movedTagError } from "./fork_images.ts";
import { checkPreview, unconfirmedHazards, withAllowFlagHints } from "./hazards.ts";
import { runDeploy } from "./run_deploy.ts";
import { readNamespace } from "./target.ts";

export interface ProjectApplyOptions {
  readonly isDryRun: boolean;
  /** Whether to build the services' images (--build). */
  readonly shouldBuild: boolean;
  readonly allow: readonly string[] | undefined;
  /** The objects from the non-Compose files on the command line. */
  readonly plainManifests: readonly Manifest[];
  /** Applies `plainManifests`. They are applied before the Compose project, because the project may depend on them. */
  applyPlainManifests(): Promise<void>;
  /** Applies one object according to the command's flags. */
  write(manifest: Manifest): Promise<ApplyObjectResult>;
  show(applied: ApplyObjectResult): Promise<void>;
}

/** Applies a Compose project. Prints any failures, and returns false if an object or a service failed. */
export async function applyProject(
  cli: Cli,
  planned: ComposeDeployment,
  options: ProjectApplyOptions,
): Promise<boolean> {
  const { allow, isDryRun, plainManifests } = options;
  // With --build, the local Docker builds the images. Plan again, ignoring any images that the cluster built earlier.
  const deployment = options.shouldBuild ? await reloadServices(cli, planned, {}) : planned;
  const { target, converted } = deployment;
  const context = await deployContext(cli);
  const isSelected = manifestFilter(deployment);
  await checkNamespace(cli, target.namespace, plainManifests);
  await checkDataNotInUseOnHost(cli, deployment);
  const bundle = await bundleWithDebugRules(cli, deployment, allow);
  const check = async () => {
    const result = await preview(context, bundle, { only: isSelected, allow });
    // The non-Compose files have not been applied yet, and may fix problems that this preview reports. So if there are
    // such files, only an unconfirmed hazard (a risky change that needs --allow) stops the command here. Even a
    // data-loss hazard is tolerated if the files define a PVC, because that PVC may supply the volume that seems to be
    // missing.
    const hasClaims = plainManifests.some(({ kind }) => kind.kind === "PersistentVolumeClaim");
    const hasBlockingHazard = unconfirmedHazards(result.hazards, allow).some(
      ({ kind }) => kind !== "data" || !hasClaims,
    );
    if (plainManifests.length === 0 || hasBlockingHazard) checkPreview(result, allow);
    return result;
  };
  const earlyPreview =
    isDryRun || plainManifests.length > 0 ? await withAllowFlagHints(check(), /* hazardExitCode */ 2) : undefined;
  await options.applyPlainManifests();
  if (isDryRun) {
    for (const text of earlyPreview?.notes ?? []) await cli.warn(`note: ${text}`);
    for (const manifest of bundle.manifests.filter(isSelected)) {
      const action = earlyPreview?.changes.find(({ object }) => keyOf(object) === keyOf(refOf(manifest)))?.action;
      if (action === "replace") await options.show({ object: manifest.object, operation: "configured" });
      else await options.show(await options.write(manifest));
    }
    return true;
  }
  let builtImages: ReadonlyMap<string, PushResult> = new Map();
  const build = async () => {
    if (converted.builds.length > 0 && (await isInFork(cli, target.namespace)))
      throw movedTagError(target.namespace, "--build", "Use wherry deploy, which builds in the cluster");
    const builds = withBaseBuilds(converted.builds, deployment.services);
    builtImages = await buildWithLocalDocker(cli, builds, await selectProjectFiles(cli, deployment, builds, allow));
    await recordBuilds(context.api, target, converted.builds, {});
    // The user may have answered which of the files that Git does not track are in the image.
    return { bundle: await bundleWithDebugRules(cli, deployment, allow) };
  };
  const noteUnbuiltImages = async () => {
    for (const { service, image } of options.shouldBuild ? [] : converted.builds)
      if (deployment.images[service] === undefined)
        await cli.warn(
          `note: ${image} is not built, so the nodes use the image they already have. Use --build to build it and push it to the nodes`,
        );
  };
  const appliedByKey = new Map<string, ApplyObjectResult>();
  const write = async (manifest: Manifest) => {
    const applied = await options.write(manifest);
    appliedByKey.set(keyOf(refOf(manifest)), applied);
    return applied;
  };
  // Print an object's result when its deploy event arrives, not in `write`. Later steps, such as resuming a stopped
  // service, can still change the result, and only the event includes them.
  const report = (event: DeployEvent) => {
    if (event.type !== "object") return context.report(event);
    const applied = appliedByKey.get(keyOf(event.object));
    return applied && event.action !== "deleted" ? options.show({ ...applied, operation: event.action }) : undefined;
  };
  const hasNewImage = ({ object }: Manifest) =>
    imageNamesOf(object).some((image) => builtImages.get(image)?.hasImageChanged);
  const commit = target.definition.saved ? undefined : await readCheckedOutCommit(cli, deployment.project.directory);
  const deploy = {
    bundle,
    origin: { commit },
    build: options.shouldBuild ? build : undefined,
    options: {
      allow,
      only: isSelected,
      refreshesServices: true,
      mustRecreate: hasNewImage,
      onPreviewed: noteUnbuiltImages,
      write,
    },
  };
  const result = await withAllowFlagHints(runDeploy(cli, { ...context, report }, deploy), /* hazardExitCode */ 2);
  if (converted.builds.length > 0) await markDeployedBuilds(context.api, target);
  const orphans = result.preview.changes.filter(({ action }) => action === "orphan");
  const names = orphans.map(({ object: { apiVersion, kind, name } }) =>
    [kind.toLowerCase(), ...apiVersion.split("/").slice(0, -1)].join(".").concat("/", name),
  );
  if (names.length > 0)
    await cli.warn(
      `some objects are no longer in the Compose file but still exist. To delete them, run: wherry delete ${names.join(" ")} -n ${target.namespace}`,
    );
  return result.isOk;
}

/**
 * Throws if the namespace does not exist and the files do not define it. Like kubectl, `apply` does not create it
 * implicitly.
 */
async function checkNamespace(cli: Cli, namespace: string, plainManifests: readonly Manifest[]): Promise<void> {
  if (namespace === "default" || plainManifests.some(({ kind, name }) => kind === namespaceKind && name === namespace))
    return;
  if ((await readNamespace(cli, namespace)) === undefined)
    throw new Error(
      `the namespace ${namespace} does not exist, so nothing was changed. Create it with: wherry create namespace ${namespace}`,
    );
}
