import { normalisedProjectName } from "../../apps/compose/project/namespace.ts";
import { composeFileNames } from "../../apps/compose/syntax/file_names.ts";
import type { Generated } from "../../apps/dockerfiles/generate.ts";
import { earlierDetection } from "../../apps/load/earlier_detection.ts";
import { generateFor } from "../../apps/load/read/source_code.ts";
import { decodeText } from "../../apps/model/api/text.ts";
import { findFork } from "../../apps/model/record/find_fork.ts";
import { readRecord } from "../../apps/model/record/store.ts";
import { differingFlags, findPendingSettings } from "../../apps/model/settings/pending.ts";
import { appsDeployedFrom, readSettings } from "../../apps/model/settings/saved.ts";
import type { SavedSettings } from "../../apps/model/settings/schema.ts";
import { appKindOf, checkSettings } from "../../apps/model/settings/schema.ts";
import { readDefinition as readSavedDefinition } from "../../apps/model/settings/stored_definition.ts";
import { noteOf } from "../../wherry_api/deploy/note.ts";
import { invitedApps } from "../access/own_role.ts";
import { toNamespaceText } from "../apps/find_app.ts";
import type { Cli } from "../cli.ts";
import {
  checkedProjectName,
  findSources,
  noFileError,
  type ProjectDefinition,
  type ProjectSources,
  readDefinition,
  readForLookup,
} from "../compose/definition.ts";
import {
  listObjects,
  projectExists,
  resolveTarget,
  type TargetProject,
  type TargetWithFiles,
  warnAboutOverriddenVariables,
  withGeneratedValues,
  workloadKinds,
} from "../compose/target.ts";
import { UsageError } from "../errors.ts";
import { showNotices } from "../output/events.ts";
import { printableLines } from "../output/printable_lines.ts";
import { absolutePath, baseName, directoryOf } from "../path.ts";
import { readUserFile } from "../read_file.ts";
import { type DetectedFiles, detectAppType, givesWayToCode } from "./detect.ts";
import { reviewDomainChange, withNamedHost } from "./domain_change.ts";
import { identifyRepository } from "./repository.ts";
import { changeNotes, type DeployRequest, describeReusedSettings, filesToDeploy, withFlags } from "./settings.ts";

/**
 * Returns the app's name, namespace and definition. The files are read twice. The first read finds the app's name. The
 * second read applies the settings that earlier deploys saved under that name.
 */
export async function findProject(
  cli: Cli,
  request: DeployRequest,
  detectedWithoutSettings: DetectedFiles,
): Promise<TargetWithFiles> {
  const { api } = await cli.session();
  const target = await resolveTarget(cli, await readWithoutSettings(cli, request, detectedWithoutSettings));
  const [fork, deployed, failed] = await Promise.all([
    findFork(api, target.namespace),
    readSettings(api, target),
    findPendingSettings(api, target),
  ]);
  const pending = failed?.isOwn && !request.dropsFailedFlags ? failed : undefined;
  if (request.dropsFailedFlags && failed === undefined)
    await showNotices(
      cli,
      noteOf`NoFailedFlags: --drop-failed-flags has nothing to drop. The flags of a release that was not rolled back are the app's settings, so give a wrong one another value`,
    );
  const saved = pending?.settings ?? deployed;
  if (request.name === undefined && !saved?.directories.includes(request.directory))
    await checkNameIsUnambiguous(cli, target, request.directory, saved, fork !== undefined);
  const hints = { ...filesToDeploy(saved, request), host: request.change.host ?? undefined };
  const found = await detectAppType(cli, request.directory, hints);
  const detected = givesWayToCode(found, request)
    ? await detectAppType(cli, request.directory, { isDockerfileApp: true })
    : found;
  if (detected.ambiguity !== undefined && !(await projectExists(cli, target)))
    throw new Error(
      printableLines(
        `${detected.ambiguity} with -f. To build the app, add -f ${detected.alternative} to the command, and a flag such as --with postgres if it needs a database`,
      ),
    );
  const change = await withNamedHost(cli, target, saved, request.change, request.relay?.flags);
  const flagged = withFlags(saved, { ...request, change }, detected.isDockerfileApp === true);
  checkSettings(flagged, appKindOf(detected));
  const { code, tree, unloadedPaths, ignoredPaths } = detected;
  const source = { files: tree, unloadedPaths, ignoredPaths };
  const generated = code && generateFor({ ...flagged, ...source, detected: earlierDetection(saved, code) }, code);
  const settings = { ...flagged, detected: generated?.detected };
  const domainNotes = reviewDomainChange(target.namespace, fork, saved ?? {}, settings, change);

  const { name, namespace } = target;
  const files = await findAppSources(cli, request, detected, settings, generated);
  const definition = await readDefinition(cli, files.sources, files.options, name);
  const origin = generated ? "its source code" : definition.paths.map(baseName).join(", ");
  await cli.warn(`Deploying ${name} from ${origin}${toNamespaceText(target)}`);
  for (const { text } of generated?.summary ?? []) await cli.warn(printableLines(text));
  // A fork saves the original's domains, and does not serve them.
  const reused = describeReusedSettings(settings, request).filter((flag) => !fork || !/^--(host|redirect) /.test(flag));
  if (reused.length > 0)
    await cli.warn(
      printableLines(`Kept from the last deploy${pending ? `, ${pending.fate}` : ""}: ${reused.join(", ")}`),
    );
  const changedNow = differingFlags(saved, settings);
  const inherited = saved && deployed ? differingFlags(deployed, saved).filter((one) => !changedNow.includes(one)) : [];
  if (inherited.length > 0)
    await showNotices(
      cli,
      noteOf`FailedFlagsRepeated: this deploy repeats the failed deploy's change of ${inherited.join(", ")}. If that was the mistake, add --drop-failed-flags`,
    );
  await showNotices(cli, ...domainNotes, ...changeNotes(saved, request));
  for (const note of detected.notes)
    await showNotices(cli, { ...note, text: `${note.text}. To deploy other files, name them with -f` });
  if (!settings.isDockerfileApp) await warnAboutOverriddenVariables(cli, files, target, settings);
  const removedVariables = Object.keys({ ...deployed?.variables, ...request.change.variables }).filter(
    (variable) => !Object.hasOwn(settings.variables, variable),
  );
  const newVariables = Object.keys(request.change.variables ?? {});
  const flags = { newVariables, removedVariables };
  const repository = await identifyRepository(cli, request.directory);
  return { ...(await withGeneratedValues(cli, { name, namespace, definition, flags })), repository };
}

export async function readWithoutSettings(
  cli: Cli,
  request: DeployRequest,
  detected: DetectedFiles,
): Promise<ProjectDefinition> {
  const settings = withFlags(undefined, request, detected.isDockerfileApp === true);
  return readForLookup(cli, await findAppSources(cli, request, detected, settings));
}

/**
 * Throws if this directory was already deployed under another name, or if an app with this name was deployed from
 * elsewhere. The second case happens easily, because an app is named after its directory by default, and unrelated
 * projects often use the same directory name, such as "app".
 */
async function checkNameIsUnambiguous(
  cli: Cli,
  target: TargetProject,
  directory: string,
  saved: SavedSettings | undefined,
  isFork: boolean,
) {
  const { name, namespace } = target;
  const { api } = await cli.session();
  const [earlierApp] = await appsDeployedFrom(api, directory, cli.flags.namespace);
  if (earlierApp !== undefined)
    throw new Error(
      `nothing was changed, because this directory was deployed as ${earlierApp.name} in the namespace ${earlierApp.namespace}. To update that app, add --name ${earlierApp.name} -n ${earlierApp.namespace}. To deploy it as ${name} too, add --name ${name}`,
    );
  // A fork, or the app of an invitation, is there to be deployed to, from any checkout.
  if (isFork || (await invitedApps(cli.session())).some(({ app }) => app === name)) return;
  // Do not throw if a Git source manages the app. That case is rejected later, with a more helpful error.
  const id = { type: "compose", name, namespace } as const;
  const record = await readRecord(api, id);
  if (record?.owner.type === "source" || !(await projectExists(cli, target))) return;
  // Only undeleted volumes are left, which wait for this deploy.
  if (record === undefined && (await listObjects(cli, target, workloadKinds)).length === 0) return;
  // The Compose commands save no settings, but their releases name the directory.
  if ((await readSavedDefinition(api, id))?.origin?.directory === directory) return;
  const origin = saved?.directories.length
    ? `from ${printableLines(saved.directories.join(", "))}`
    : "with another command";
  throw new Error(
    `nothing was changed, because an app named ${name} was deployed ${origin}. If this is the same app, add --name ${name} once. Otherwise choose another name with --name`,
  );
}

async function findAppSources(
  cli: Cli,
  request: DeployRequest,
  detected: DetectedFiles,
  settings: SavedSettings,
  generated?: Generated,
): Promise<ProjectSources> {
  if (detected.isDockerfileApp) return dockerfileSources(cli, request, detected, settings, generated);
  const { directory, name } = request;
  const { paths } = detected;
  // If the project uses a default file name, let Compose search for the files, because that search also honours
  // COMPOSE_FILE.
  const usesDefaultFile = settings.files === undefined && composeFileNames.includes(paths[0] ?? "");
  const found = await findSources(
    { ...cli, env: { ...cli.env, workingDirectory: directory } },
    {
      file: usesDefaultFile ? undefined : paths,
      projectName: name,
      profile: settings.profiles,
      envFile: settings.ignoresDotEnv ? [] : undefined,
    },
  );
  if (found === undefined) throw noFileError();
  return { ...found, options: { ...found.options, settings } };
}

async function dockerfileSources(
  cli: Cli,
  { directory, name: chosenName }: DeployRequest,
  { paths: [relativePath = ""], tree }: DetectedFiles,
  settings: SavedSettings,
  generated: Generated | undefined,
): Promise<ProjectSources> {
  const name = chosenName === undefined ? normalisedProjectName(baseName(directory)) : checkedProjectName(chosenName);
  if (name === "") throw new UsageError(`the app cannot be named after ${directory}: choose a name with --name`);
  const path = absolutePath(directory, relativePath);
  const procfile = `${directoryOf(path)}/Procfile`;
  const hasProcfile = (await cli.env.files.kindOf(procfile)) === "file";
  const dockerfileApp = {
    root: directory,
    hasEnvFile: await cli.env.disk.exists(`${directoryOf(path)}/.env`),
    hasArtisan: await cli.env.disk.exists(`${directoryOf(path)}/artisan`),
    procfileText: hasProcfile ? decodeText(await readUserFile(cli.env.disk, procfile)) : undefined,
    notes: generated?.notes,
  };
  const sources = [{ path, text: generated?.dockerfile ?? new TextDecoder().decode(tree.get(relativePath)?.bytes) }];
  return { name, sources, options: { environment: {}, profiles: [], dockerfileApp, settings } };
}
