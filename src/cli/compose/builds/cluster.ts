/** Builds a project's services in the cluster, from the user's disk. */

import type { ServiceBuild } from "../../../apps/compose/pods/service_builds.ts";
import {
  type BuildServicesOptions,
  type BuiltServices,
  buildServices,
  ServiceBuildFailed,
} from "../../../apps/load/builds/build_services.ts";
import type { Selection } from "../../../apps/load/builds/untracked/selection.ts";
import { archiveWithProgress, showBuildEvent } from "../../builds/show_build.ts";
import type { Cli } from "../../cli.ts";
import { deployContext } from "../../client/deploy_context.ts";
import type { ComposeDeployment } from "../deployment.ts";

/** Runs `builds` in the cluster. With `isQuiet`, the build log is printed only if a build fails. */
export async function buildInCluster(
  cli: Cli,
  { bundle, converted, images }: ComposeDeployment,
  builds: readonly ServiceBuild[],
  selection: Selection,
  {
    isQuiet,
    noCache,
    pull,
    onEvent = (event, { context }) => (isQuiet ? undefined : showBuildEvent(cli, event, context)),
  }: { readonly isQuiet?: boolean | undefined } & Partial<
    Pick<BuildServicesOptions, "noCache" | "pull" | "onEvent">
  > = {},
): Promise<BuiltServices> {
  // Also pass the images that are not being rebuilt, because these builds may use them as base images.
  const existingImages = { ...images };
  for (const { service } of builds) delete existingImages[service];
  try {
    return await buildServices(await deployContext(cli), {
      bundle,
      builds: [...builds, ...converted.builds.filter(({ service }) => Object.hasOwn(existingImages, service))],
      existingImages,
      noCache,
      pull,
      files: selection.files,
      selection,
      archiveOf: ({ context }) => (isQuiet ? context.archive() : archiveWithProgress(cli, context)),
      onEvent,
    });
  } catch (error) {
    if (isQuiet && error instanceof ServiceBuildFailed) await cli.env.terminal.writeError(error.log);
    throw error;
  }
}
