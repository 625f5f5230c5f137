/** Finds the app that an invited person means, if their checkout is not named after it. */
import { posix } from "node:path";
import { readDefinition } from "../../apps/model/settings/stored_definition.ts";
import { invitedApps } from "../access/own_role.ts";
import type { Cli } from "../cli.ts";
import type { ProjectDefinition } from "../compose/definition.ts";
import { identifyRepository } from "./repository.ts";

/**
 * Returns their only app that was deployed from the same file of the same repository. Undefined if the project has the
 * name of one of their apps.
 */
export async function findInvitedApp(
  cli: Cli,
  directory: string,
  local: ProjectDefinition,
): Promise<string | undefined> {
  const apps = (await invitedApps(cli.session())).filter(
    (one) => (cli.flags.namespace ?? one.namespace) === one.namespace,
  );
  if (apps.length === 0 || apps.some(({ app }) => app === local.name)) return undefined;
  const repository = await identifyRepository(cli, directory);
  if (repository === undefined) return undefined;
  const { api } = await cli.session();
  const matches = [];
  for (const { app, namespace } of apps.filter(({ role }) => role === "deploy")) {
    const { origin, paths = [] } = (await readDefinition(api, { type: "compose", name: app, namespace })) ?? {};
    const isSameFile = posix.basename(paths[0] ?? "") === posix.basename(local.paths[0] ?? "");
    if (origin?.repository === repository && isSameFile) matches.push(app);
  }
  return matches.length === 1 ? matches[0] : undefined;
}
