/** Deploys an invited user's checkout: their code, with the configuration that the app runs with. */

import { readDefinition } from "../../apps/model/settings/stored_definition.ts";
import { isCiJob, requireRoleDeploy, withOwnApps } from "../access/own_role.ts";
import type { Cli } from "../cli.ts";
import { resolveTarget } from "../compose/target.ts";
import { withAppConfiguration } from "./app_configuration.ts";
import type { DetectedFiles } from "./detect.ts";
import { findProject, readWithoutSettings } from "./find_project.ts";
import { findInvitedApp } from "./invited_app.ts";
import { isCreatorsDirectory } from "./invited_project.ts";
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
    return deployProject(cli, await find(cli), request).catch(async (error: unknown) => {
      throw await withOwnApps(error, cli, namespace);
    });

  const { allow = [] } = request;
  const { deployer, target, mountSources } = await withAppConfiguration(cli, deployed, app, lookedUp, find, allow);
  return deployProject(deployer, target, request, mountSources);
}
