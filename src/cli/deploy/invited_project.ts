/** Guards an app's configuration against the files of an invited user who runs `compose run` or `compose up`. */
import { posix } from "node:path";
import { readRecord } from "../../apps/model/record/store.ts";
import { type AppDefinition, toFileTree } from "../../apps/model/settings/definition.ts";
import { readSettings } from "../../apps/model/settings/saved.ts";
import { readDefinition } from "../../apps/model/settings/stored_definition.ts";
import { invitedApps, isCiJob, requireRoleDeploy } from "../access/own_role.ts";
import { IgnoredFiles } from "../builds/ignored_files.ts";
import type { Cli } from "../cli.ts";
import { privateFilesOf } from "../compose/builds/deployed_env.ts";
import { findSources, readForLookup } from "../compose/definition.ts";
import type { ComposeDeployment } from "../compose/deployment.ts";
import type { ProjectFlags } from "../compose/project_flags.ts";
import {
  findTargetFromFiles,
  resolveTarget,
  type TargetProject,
  type TargetWithFiles,
  withLocalFiles,
  withSavedFiles,
} from "../compose/target.ts";
import { printable } from "../output/table.ts";
import { withAppConfiguration } from "./app_configuration.ts";

const idOf = ({ name, namespace }: TargetProject) => ({ type: "compose", name, namespace }) as const;

/** Whether an invited user is an admin who has created the app in `directory`, and so has its real files. */
export async function isCreatorsDirectory(cli: Cli, app: TargetProject, directory: string): Promise<boolean> {
  const isAdmin = (await invitedApps(cli.session())).length === 0;
  return isAdmin && (await readSettings((await cli.session()).api, idOf(app)))?.directories[0] === directory;
}

async function isColleaguesCheckout(cli: Cli, target: TargetWithFiles): Promise<boolean> {
  const { api, isInvited } = await cli.session();
  if (!isInvited || (await isCreatorsDirectory(cli, target, target.definition.fullProject.directory))) return false;
  return (await readRecord(api, idOf(target))) !== undefined;
}

/** `job` is set for a CI job: the command line that converts its files, and what that has kept or replaced. */
export type RunTarget = TargetWithFiles & { readonly job?: { readonly deployer: Cli; notes(): string[] } };

/**
 * A run deploys what its container needs, so a colleague's files only select the app. A job's are read as by its
 * deploy, because a pipeline runs the migration of the code that it is about to deploy.
 */
export async function findRunTarget(cli: Cli, flags: ProjectFlags): Promise<RunTarget> {
  const files = await findSources(cli, flags);
  if (files === undefined) return findTargetFromFiles(cli, flags);
  const { api, isInvited } = await cli.session();
  if (!isInvited) return withLocalFiles(cli, files);
  const lookedUp = await readForLookup(cli, files);
  const app = await resolveTarget(cli, lookedUp);
  if (!(await isColleaguesCheckout(cli, app))) return withLocalFiles(cli, files);
  await requireRoleDeploy(cli, app);
  const deployed = await readDefinition(api, idOf(app));
  if (isCiJob(cli)) {
    if (deployed === undefined) return withLocalFiles(cli, files);
    const find = async (one: Cli) => withLocalFiles(one, (await findSources(one, flags)) ?? files);
    const { deployer, target, mountSources } = await withAppConfiguration(cli, deployed, app, lookedUp, find, []);
    return { ...target, job: { deployer, notes: () => mountSources.notes() } };
  }
  if (deployed === undefined)
    throw new Error(
      `nothing was run, because ${app.name} has no saved files, and yours would replace its configuration. Use wherry exec, or ask its owner to deploy it again`,
    );
  await cli.warn(`note: this runs with the files and values that ${app.name} was deployed with, not with yours`);
  return withSavedFiles(cli, app, flags);
}

/** Names the variables, and the files that are not code, in which an invited user's `up` differs from the app. */
export async function noteReplacedConfiguration(cli: Cli, { target, bundle }: ComposeDeployment): Promise<void> {
  const own = bundle.definition;
  if (target.definition.saved || own?.origin === undefined || !(await isColleaguesCheckout(cli, target))) return;
  const deployed = await readDefinition((await cli.session()).api, idOf(target));
  if (deployed === undefined) return;
  const { fullProject } = target.definition;
  const { directory, environment } = fullProject;
  const ignored = new IgnoredFiles(cli, directory);
  const privateFiles = new Set([`${directory}/.env`, ...privateFilesOf(fullProject).keys()]);
  const names = Object.entries(deployed.environment ?? {}).flatMap(([name, value]) =>
    environment[name] === value ? [] : name,
  );
  const ownFiles = contentsOf(own);
  for (const [path, content] of contentsOf(deployed)) {
    const file = posix.join(directory, path);
    if (ownFiles.get(path) !== content && (privateFiles.has(file) || (await ignored.has(file)))) names.push(path);
  }
  const note = `compose up uses your files and values, in place of the app's ${names.join(", ")}. To keep those, use wherry deploy`;
  if (names.length > 0) await cli.warn(printable(`note: ${note}`));
}

/** Returns each stored file in Base64, by its path from the project's directory. */
function contentsOf({ files, origin }: AppDefinition): Map<string, string> {
  const { root = "/", directory = "/", mounts = {} } = origin ?? {};
  const contents = new Map<string, string>();
  const add = (base: string, path: string, base64: string) =>
    contents.set(posix.relative(directory, posix.join(base, path)), base64);
  for (const [path, { bytes }] of toFileTree(files)) add(root, path, Buffer.from(bytes).toString("base64"));
  for (const [source, mount] of Object.entries(mounts))
    for (const { path, base64 } of mount.files === "tooLarge" ? [] : mount.files)
      if (base64 !== undefined) add(source, path, base64);
  return contents;
}
