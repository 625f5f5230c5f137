/** Reads an invited user's checkout with the app's own values and files in place of theirs. See DESIGN.md. */
import { readRecord } from "../../apps/model/record/store.ts";
import type { AppDefinition } from "../../apps/model/settings/definition.ts";
import { isCiJob } from "../access/own_role.ts";
import { IgnoredFiles } from "../builds/ignored_files.ts";
import type { Cli } from "../cli.ts";
import { privateFilesOf, withDeployedEnv } from "../compose/builds/deployed_env.ts";
import type { ProjectDefinition } from "../compose/definition.ts";
import type { TargetProject, TargetWithFiles } from "../compose/target.ts";
import { KeptMounts } from "./kept_mounts.ts";
import { readLiveFiles } from "./live_files.ts";

/** `find` reads the project. Convert `target` with `deployer`, and then print the notes of `mountSources`. */
export async function withAppConfiguration(
  cli: Cli,
  deployed: AppDefinition,
  { name, namespace }: TargetProject,
  lookedUp: ProjectDefinition,
  find: (cli: Cli) => Promise<TargetWithFiles>,
  allow: readonly string[],
) {
  const isJob = isCiJob(cli);
  const { isDockerfileApp } = deployed.settings;
  const withEnv = isDockerfileApp ? cli : await withDeployedEnv(cli, { name, deployed, isJob }, lookedUp, find);
  const target = await find(withEnv);
  const { fullProject } = target.definition;
  const { directory } = fullProject;
  const ignored = new IgnoredFiles(cli, directory);
  const { services = [] } = (await readRecord((await cli.session()).api, { type: "compose", name, namespace })) ?? {};
  const mountSources = new KeptMounts(withEnv, {
    app: name,
    deployed,
    directory,
    ignored,
    isJob,
    allow,
    privateFiles: [...privateFilesOf(fullProject).keys()],
    mounts: services.flatMap(({ name: service, mounts }) => mounts.map((mount) => ({ ...mount, service }))),
    readLive: (mount, isFile) => readLiveFiles(cli, target, mount, isFile),
  });
  const deployer: Cli = { ...withEnv, mountSources };
  return { deployer, target, mountSources };
}
