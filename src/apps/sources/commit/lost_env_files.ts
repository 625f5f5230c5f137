/** Finds the env files that an app was built with from a directory, and would lose if a source built its commits. */
import { GitStatus } from "../../builds/context/git_status.ts";
import type { ServiceBuild } from "../../compose/pods/service_builds.ts";
import { surveyBuilds } from "../../load/builds/untracked/selection.ts";
import { withRoot } from "../../load/builds/untracked/upload.ts";
import type { DeployContext } from "../../model/api/context.ts";
import type { Bundle } from "../../model/bundle.ts";
import type { Hazard } from "../../model/objects/hazard.ts";
import { readRecord } from "../../model/record/store.ts";
import type { ContextFiles } from "./context_files.ts";

export interface CommitBuilds {
  readonly bundle: Bundle;
  readonly builds: readonly ServiceBuild[];
  readonly files: ContextFiles;
  /** The project's directory in the repository. */
  readonly path: string;
}

/** Empty unless the source is about to take over an app that a user has deployed. */
export async function lostEnvFileHazards(context: DeployContext, commit: CommitBuilds): Promise<Hazard[]> {
  const { bundle, builds, path } = commit;
  if (bundle.projectName === undefined || builds.length === 0) return [];
  const app = { name: bundle.projectName, namespace: bundle.namespace };
  if ((await readRecord(context.api, { type: "compose", ...app }))?.owner.type !== "user") return [];
  const files = withRoot(commit.files);
  const directory = `/${path}`;
  const checkout = { directory, git: new GitStatus(files, directory), envFiles: [] };
  const select = await surveyBuilds(context, { app, builds, files, checkout, deployer: "job" });
  // The other questions are about files that the commit has, and Git tracks those.
  const lost = select([]).hazards.filter(({ alternativeId }) => alternativeId === undefined);
  const remedy = "A commit has only tracked files, so give the source the variables with --env-file and --build-arg";
  return lost.map((hazard) => ({ ...hazard, remedy }));
}
