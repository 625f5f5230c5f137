/** Deploys an invited user's checkout: their code, with the configuration that the app runs with. */

import { posix } from "node:path";
import { readDefinition } from "../../apps/deploy/settings/stored_definition.ts";
import { noteOf } from "../../wherry_api/deploy/note.ts";
import { isCiJob, requireRoleDeploy } from "../access/own_role.ts";
import type { Cli } from "../cli.ts";
import { isCreatorsDirectory } from "../compose/invited.ts";
import { resolveTarget } from "../compose/target.ts";
import { showNotices } from "../output/events.ts";
import { printable } from "../output/table.ts";
import { withAppConfiguration } from "./app_configuration.ts";
import { ignoredEnvFilesIn } from "./context_env_files.ts";
import { privateFilesOf } from "./deployed_env.ts";
import type { DetectedFiles } from "./detect.ts";
import { findProject, readWithoutSettings } from "./find_project.ts";
import { findInvitedApp } from "./invited_app.ts";
import { isAboutMounts } from "./kept_mounts.ts";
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
  if (deployed === undefined || (!cli.env.isCodingAgent && (await isCreatorsDirectory(cli, app, request.directory))))
    return deployProject(cli, await find(cli), request);

  const { allow = [] } = request;
  const { deployer, target, mountSources, ignored } = await withAppConfiguration(
    cli,
    deployed,
    app,
    lookedUp,
    find,
    allow,
  );
  const { fullProject } = target.definition;
  const { directory } = fullProject;
  const privateFiles = [...privateFilesOf(fullProject)];
  const otherAllows = allow.filter((one) => !isAboutMounts(one));
  return deployProject(deployer, target, { ...request, allow: otherAllows }, async (builds) => {
    const declared = privateFiles.flatMap(([path, { format }]) => (format === "secret" ? [] : path));
    const envFiles = await ignoredEnvFilesIn(cli, builds, ignored, declared);
    const names = envFiles.map((path) => posix.relative(directory, path)).join(", ");
    const inBuild = `the build gets this checkout's ${names}, which Git ignores. To keep that out of the image, list it in .dockerignore`;
    for (const note of [...mountSources.notes(), ...(names === "" ? [] : [inBuild])])
      await showNotices(cli, noteOf`IgnoredFiles: ${printable(note)}`);
  });
}
