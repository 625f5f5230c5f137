import type { ServiceBuild } from "../../../apps/compose/pods/service_builds.ts";
import type { Selection } from "../../../apps/load/builds/untracked/selection.ts";
import { fieldOf } from "../../../lib/record.ts";
import { selectBuildFiles } from "../../builds/untracked_files.ts";
import type { Cli } from "../../cli.ts";
import type { ComposeDeployment } from "../deployment.ts";
import { privateFilesOf } from "./deployed_env.ts";

/**
 * Chooses the untracked files for a project's builds. Throws if the user has yet to answer a question.
 * `deployEnvFiles` is set only by `wherry deploy`, and has the absolute paths of its --env-file.
 */
export function selectProjectFiles(
  cli: Cli,
  { target }: ComposeDeployment,
  builds: readonly ServiceBuild[],
  allow: readonly string[] | undefined,
  deployEnvFiles?: readonly string[],
): Promise<Selection> {
  const { fullProject, settings, projectForImages, givenEnvFiles = [] } = target.definition;
  const ofServices = [...privateFilesOf(fullProject)].flatMap(([path, { format }]) =>
    format === "secret" ? [] : path,
  );
  const envFiles = [...ofServices, ...givenEnvFiles, ...(deployEnvFiles ?? [])];
  const isDockerfileApp = projectForImages !== undefined;
  const names = new Set([
    ...Object.values(fullProject.services).flatMap((service) => Object.keys(fieldOf(service, "environment") ?? {})),
    ...(isDockerfileApp ? Object.keys(settings?.variables ?? {}) : (fullProject.referencedVariables ?? [])),
  ]);
  const variables = {
    names,
    defaultNames: isDockerfileApp && settings?.variables?.PORT === undefined ? ["PORT"] : [],
    files: isDockerfileApp ? envFiles : ofServices,
    takesEnvFile: isDockerfileApp && deployEnvFiles !== undefined,
  };
  const app = { name: target.name, namespace: target.namespace };
  return selectBuildFiles(cli, { app, builds, directory: fullProject.directory, envFiles, variables, allow });
}
