/**
 * Builds images for the Compose commands. The build runs in the cluster if possible, and otherwise in the local Docker.
 */

import { Option } from "@commander-js/extra-typings";
import { BuildFailed } from "../../../apps/builds/protocol.ts";
import type { ServiceBuild } from "../../../apps/compose/pods/service_builds.ts";
import type { BuiltServices } from "../../../apps/load/builds/build_services.ts";
import { remoteContextOf } from "../../../apps/load/builds/files/prepare.ts";
import type { Selection } from "../../../apps/load/builds/untracked/selection.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import type { Cli } from "../../cli.ts";
import { type ComposeDeployment, ensureNamespace } from "../deployment.ts";
import { isInFork, movedTagError } from "../fork_images.ts";
import { buildInCluster } from "./cluster.ts";
import { recordBuilds } from "./history.ts";
import { buildWithLocalDocker, canBuildLocally } from "./local_docker.ts";
import { selectProjectFiles } from "./untracked_files.ts";

export const builderOption = new Option(
  "--builder <name>",
  "Build in the cluster or with the local Docker (default: the cluster, if it can and no service sets image)",
).choices(["cluster", "local"] as const);

export interface BuilderFlags {
  readonly builder?: "cluster" | "local" | undefined;
  readonly quietBuild?: boolean | undefined;
  /** May answer the questions about untracked files. */
  readonly allow?: readonly string[] | undefined;
}

/** Builds the images, and records them for later commands. Returns the build log if the build ran in the cluster. */
export async function buildAndRecord(
  cli: Cli,
  deployment: ComposeDeployment,
  builds: readonly ServiceBuild[],
  flags: BuilderFlags,
): Promise<string | undefined> {
  const { name, namespace, definition } = deployment.target;
  if (definition.saved !== undefined) {
    const { owner, stored } = definition.saved;
    const ofUser = stored.keptImages
      ? "wherry deploy in its directory"
      : `wherry deploy --name ${name} -n ${namespace} --saved-files --no-cache`;
    const command = owner.type === "source" ? `wherry source sync ${owner.name} --no-cache` : ofUser;
    throw new Error(`nothing was built, because that needs a local Compose file. To build ${name}, run ${command}`);
  }
  const keepsTags = await isInFork(cli, namespace);
  if (keepsTags && flags.builder === "local") throw movedTagError(namespace, "--builder local", "Omit that flag");
  const builder = keepsTags ? "cluster" : flags.builder;
  const selection = await selectProjectFiles(cli, deployment, builds, flags.allow);
  const built = await tryClusterBuild(cli, deployment, builds, selection, { ...flags, builder });
  if (built === undefined) {
    // The answers about the files are stored in the namespace.
    if (selection.usedAllow.length > 0) await ensureNamespace(cli, deployment);
    await buildWithLocalDocker(cli, builds, selection, flags.quietBuild);
  }
  await recordBuilds((await cli.session()).api, deployment.target, builds, built?.images ?? {});
  for (const { service, image } of flags.quietBuild ? [] : builds)
    await cli.warn(` Image ${built?.images[service]?.image ?? image} Built`);
  if (built !== undefined && builder === undefined && !flags.quietBuild)
    await cli.warn(
      `note: built in the cluster, which sets no Docker tag such as ${builds[0]?.image}. If you need the tag, add --builder local`,
    );
  return built?.log;
}

/** Returns undefined if the local Docker should build instead. */
async function tryClusterBuild(
  cli: Cli,
  deployment: ComposeDeployment,
  builds: readonly ServiceBuild[],
  selection: Selection,
  { builder, quietBuild }: BuilderFlags,
): Promise<BuiltServices | undefined> {
  const decideFallbackAndWarn = async (reason: string | undefined) => {
    if (builder === "cluster" || reason === undefined || !(await canBuildLocally(cli))) return false;
    await cli.warn(`note: the local Docker builds, without the cluster's memory limit, because ${reason}`);
    return true;
  };
  if (builder === "local" || (await decideFallbackAndWarn(fallbackReasonFromFiles(deployment, builds))))
    return undefined;
  try {
    return await buildInCluster(cli, deployment, builds, selection, { isQuiet: quietBuild });
  } catch (error) {
    if (await decideFallbackAndWarn(fallbackReasonFromError(error))) return undefined;
    throw error;
  }
}

function fallbackReasonFromFiles(
  { project, images }: ComposeDeployment,
  builds: readonly ServiceBuild[],
): string | undefined {
  const remote = builds.find((build) => remoteContextOf(build) !== undefined);
  if (remote !== undefined) return `a context of ${remote.service} is a URL`;
  // If a service sets `image`, prefer the local Docker, because the user's scripts may push or run that tag. This does
  // not apply if the service already uses an image that the cluster built.
  const buildWithTag = builds.find(({ service }) => project.services[service]?.image && images[service] === undefined);
  return (
    buildWithTag &&
    `${buildWithTag.service} has image: ${buildWithTag.image}, and only Docker can set that tag. If you do not need the tag, add --builder cluster`
  );
}

/**
 * Returns why the local Docker should retry a build that failed in the cluster, or undefined if it should not. A build
 * is not retried if one of its steps failed or it exceeded a resource limit. The local Docker has no such limits, so
 * the retry could take the node down.
 */
function fallbackReasonFromError(error: unknown): string | undefined {
  if (error instanceof BuildFailed) {
    // The user's Docker may have the base image, or a login for its registry.
    const mayWorkLocally = ["NoNode", "ContextTooLarge", "BaseImageUnavailable"].includes(error.failure.reason);
    return mayWorkLocally ? `the cluster ${error.message}` : undefined;
  }
  if (!(error instanceof StatusError)) return undefined;
  return [400, 403, 413].includes(error.code) ? `the cluster rejected the build: ${error.message}` : undefined;
}
