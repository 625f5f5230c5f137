/** Deploys an invited user's checkout: their code, with the configuration that the app runs with. */
import { posix } from "node:path";
import { readRecord } from "../../apps/deploy/record/store.ts";
import { readDefinition } from "../../apps/deploy/settings/stored_definition.ts";
import { isCiJob, requireRoleDeploy } from "../access/own_role.ts";
import type { Cli } from "../cli.ts";
import { isCreatorsDirectory } from "../compose/invited.ts";
import { resolveTarget } from "../compose/target.ts";
import { printable } from "../output/table.ts";
import { ignoredEnvFilesIn } from "./context_env_files.ts";
import { privateFilesOf, withDeployedEnv } from "./deployed_env.ts";
import type { DetectedFiles } from "./detect.ts";
import { findProject, readWithoutSettings } from "./find_project.ts";
import { IgnoredFiles } from "./ignored_files.ts";
import { findInvitedApp } from "./invited_app.ts";
import { isAboutMounts, KeptMounts } from "./kept_mounts.ts";
import { readLiveFiles } from "./live_files.ts";
import { deployProject } from "./project.ts";
import type { DeployedApp } from "./report.ts";
import type { DeployRequest } from "./settings.ts";

export async function deployAsInvited(
  cli: Cli,
  request: DeployRequest,
  detected: DetectedFiles,
): Promise<DeployedApp | undefined> {
  const lookedUp = await readWithoutSettings(cli, request, detected);
  const isJob = isCiJob(cli);
  const meant = request.name === undefined && !isJob && (await findInvitedApp(cli, request.directory, lookedUp));
  if (meant) return deployAsInvited(cli, { ...request, name: meant }, detected);
  const find = (one: Cli) => findProject(one, request, detected);
  const app = await resolveTarget(cli, lookedUp);
  const { name, namespace } = app;
  await requireRoleDeploy(cli, { name, namespace });
  const { api } = await cli.session();
  const id = { type: "compose", name, namespace } as const;
  const deployed = await readDefinition(api, id);
  if (deployed === undefined || (await isCreatorsDirectory(cli, app, request.directory)))
    return deployProject(cli, await find(cli), request);

  const { isDockerfileApp } = deployed.settings;
  const deployer = isDockerfileApp ? cli : await withDeployedEnv(cli, { name, deployed, isJob }, lookedUp, find);
  const target = await find(deployer);
  const { fullProject } = target.definition;
  const { directory } = fullProject;
  const ignored = new IgnoredFiles(cli, directory);
  const { allow = [] } = request;
  const { services = [] } = (await readRecord(api, id)) ?? {};
  const privateFiles = [...privateFilesOf(fullProject)];
  const mountSources = new KeptMounts(deployer, {
    ...{ app: name, deployed, directory, ignored, isJob, allow },
    privateFiles: privateFiles.map(([path]) => path),
    mounts: services.flatMap(({ name: service, mounts }) => mounts.map((mount) => ({ ...mount, service }))),
    readLive: (mount, isFile) => readLiveFiles(cli, target, mount, isFile),
  });
  const otherAllows = allow.filter((one) => !isAboutMounts(one));
  return deployProject({ ...deployer, mountSources }, target, { ...request, allow: otherAllows }, async (builds) => {
    const declared = privateFiles.flatMap(([path, { format }]) => (format === "secret" ? [] : path));
    const envFiles = await ignoredEnvFilesIn(cli, builds, ignored, declared);
    const names = envFiles.map((path) => posix.relative(directory, path)).join(", ");
    const inBuild = `the build gets this checkout's ${names}, which Git ignores. To keep that out of the image, list it in .dockerignore`;
    for (const note of [...mountSources.notes(), ...(names === "" ? [] : [inBuild])])
      await cli.warn(printable(`note: ${note}`));
  });
}
