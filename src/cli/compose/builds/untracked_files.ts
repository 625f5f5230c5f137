import type { ServiceBuild } from "../../../apps/compose/service_builds.ts";
import type { Selection } from "../../../apps/deploy/builds/untracked/selection.ts";
import { selectBuildFiles } from "../../builds/untracked_files.ts";
import type { Cli } from "../../cli.ts";
import { privateFilesOf } from "../../deploy/deployed_env.ts";
import type { ComposeDeployment } from "../deployment.ts";

/** Chooses the untracked files for a project's builds. Throws if the user has yet to answer a question. */
export function selectProjectFiles(
  cli: Cli,
  { target }: ComposeDeployment,
  builds: readonly ServiceBuild[],
  allow: readonly string[] | undefined,
): Promise<Selection> {
  const { fullProject } = target.definition;
  const envFiles = [...privateFilesOf(fullProject)].flatMap(([path, { format }]) => (format === "secret" ? [] : path));
  const app = { name: target.name, namespace: target.namespace };
  return selectBuildFiles(cli, { app, builds, directory: fullProject.directory, envFiles, allow });
}
