/** Adds to a project's bundle what its files on the user's disk say about debugging. */
import { posix } from "node:path";
import type { ConvertedProject } from "../../apps/compose/objects.ts";
import { surveyBuilds } from "../../apps/load/builds/untracked/selection.ts";
import { examineDebugging } from "../../apps/load/debugging/examine.ts";
import type { Bundle } from "../../apps/model/bundle.ts";
import { diskBuildFiles } from "../builds/disk_files.ts";
import { IgnoredFiles } from "../builds/ignored_files.ts";
import type { Cli } from "../cli.ts";
import { deployContext } from "../client/deploy_context.ts";
import type { TargetWithFiles } from "./target.ts";

interface LoadedProject {
  readonly bundle: Bundle;
  readonly converted: Pick<ConvertedProject, "builds">;
  readonly target: TargetWithFiles;
}

export async function bundleWithDebugRules(
  cli: Cli,
  { bundle, converted, target }: LoadedProject,
  allow: readonly string[] = [],
): Promise<Bundle> {
  if (bundle.isSaved) return bundle;
  const { builds } = converted;
  const files = diskBuildFiles(cli);
  const debugRules = await examineDebugging(bundle, builds, { files });
  const mayBeOn = Object.values(debugRules).some((rules) => rules.some((rule) => "remedy" in rule));
  if (!mayBeOn || builds.length === 0) return { ...bundle, debugRules };

  // The file that turns debugging on or off may be one that Git does not track, and that stays out of the image.
  const { directory } = target.definition.fullProject;
  const select = await surveyBuilds(
    { ...(await deployContext(cli)), report: async () => undefined },
    {
      app: { name: target.name, namespace: target.namespace },
      builds,
      files,
      checkout: { directory, envFiles: [], git: new IgnoredFiles(cli, directory) },
      deployer: "owner",
    },
  );
  const selection = select(allow);
  // The plan after the build knows the answer to a question that is still open.
  const undecided = selection.questions.map(({ path }) => posix.resolve(directory, path));
  const isLeftOut = (path: string) => selection.isLeftOut(path);
  const isUndecided = (path: string) => undecided.includes(path);
  return { ...bundle, debugRules: await examineDebugging(bundle, builds, { files, isLeftOut, isUndecided }) };
}
