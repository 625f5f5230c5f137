/** Chooses the files on the user's disk that Git does not track and a build gets. It asks if it must. */
import type { Deployer } from "../../apps/load/builds/untracked/decide.ts";
import { type Selection, type SelectionRequest, surveyBuilds } from "../../apps/load/builds/untracked/selection.ts";
import { type Hazard, hazardText } from "../../apps/model/objects/hazard.ts";
import { readRecord } from "../../apps/model/record/store.ts";
import { type ProjectRef, readSettings } from "../../apps/model/settings/saved.ts";
import { invitedApps, isCiJob } from "../access/own_role.ts";
import type { Cli, GlobalFlags } from "../cli.ts";
import { deployContext } from "../client/deploy_context.ts";
import { withFailure } from "../errors.ts";
import { showNotices } from "../output/events.ts";
import { printable } from "../output/table.ts";
import { ask, canAskAboutHazards } from "../settings/hazard_prompt.ts";
import { shellQuote } from "../ssh.ts";
import { diskBuildFiles } from "./disk_files.ts";
import { type AppVariables, adviseOnVariables, type VariableAdvice } from "./env_file_advice.ts";
import { IgnoredFiles } from "./ignored_files.ts";

export interface BuildsOnDisk extends Pick<SelectionRequest, "app" | "builds"> {
  /** The project's directory. */
  readonly directory: string;
  /** The absolute paths of the project's env files. */
  readonly envFiles: readonly string[];
  /** Absent if the command builds an image, and not an app. */
  readonly variables?: AppVariables;
  readonly allow: readonly string[] | undefined;
}

const usedAllowByCommand = new WeakMap<GlobalFlags, readonly string[]>();

/** Whether a value of --allow was about this command's builds, so that it need not match anything else. */
export const isUsedByBuild = ({ flags }: Pick<Cli, "flags">, id: string): boolean =>
  usedAllowByCommand.get(flags)?.includes(id) === true;

/** Throws, with the flags for either choice, if a question stays open. */
export async function selectBuildFiles(cli: Cli, request: BuildsOnDisk): Promise<Selection> {
  const { app, builds, directory, envFiles, allow = [] } = request;
  const select = await surveyBuilds(await deployContext(cli), {
    app,
    builds,
    files: diskBuildFiles(cli),
    checkout: { directory, envFiles, git: new IgnoredFiles(cli, directory) },
    deployer: builds.length === 0 ? "owner" : await deployerOf(cli, app, directory),
  });
  let selection = select(allow);
  if (selection.hazards.length > 0) {
    const { hazards } = selection;
    const advice = request.variables && (await adviseOnVariables(cli, directory, selection, request.variables));
    const answers = canAskAboutHazards(cli) ? await askAbout(cli, hazards, advice) : [];
    selection = select([...allow, ...answers]);
    if (selection.hazards.length > 0) throw refusal(hazards, advice);
  }
  usedAllowByCommand.set(cli.flags, selection.usedAllow);
  await showNotices(cli, ...selection.notes.map((note) => ({ ...note, text: printable(note.text) })));
  return selection;
}

/** An invited admin is the owner of the apps that they create, in the directory that they created them in. */
async function deployerOf(cli: Cli, app: ProjectRef, directory: string): Promise<Deployer> {
  if (isCiJob(cli)) return "job";
  if (cli.env.isCodingAgent) return "colleague";
  const { api, isInvited } = await cli.session();
  if (!isInvited) return "owner";
  if ((await invitedApps(cli.session())).length > 0) return "colleague";
  const id = { type: "compose", name: app.name, namespace: app.namespace } as const;
  const isNew = (await readRecord(api, id)) === undefined;
  return isNew || (await readSettings(api, id))?.directories[0] === directory ? "owner" : "colleague";
}

const idsWith = (hazards: readonly Hazard[]) => hazards.map(({ id }) => id);
const idsWithout = (hazards: readonly Hazard[]) => hazards.map(({ id, alternativeId }) => alternativeId ?? id);
const hasChoice = (hazards: readonly Hazard[]) => hazards.some(({ alternativeId }) => alternativeId !== undefined);

const quoted = (word: string) => (/^[\w:./@+,-]+$/.test(word) ? word : shellQuote(word));
const flagsOf = (ids: readonly string[], advice?: VariableAdvice) =>
  [
    ...ids.map((id) => `--allow ${quoted(id)}`),
    ...(advice?.envFiles ?? []).map((file) => `--env-file ${quoted(file)}`),
    ...(advice?.overrides ?? []).map((assignment) => `-e ${assignment}`),
  ].join(" ");

const textsOf = (hazards: readonly Hazard[], advice: VariableAdvice | undefined) =>
  hazards.map((hazard) => hazardText(advice && hazard.alternativeId ? { ...hazard, remedy: advice.remedy } : hazard));

/** Asks one question about all paths. Returns the values of --allow for the user's choice, if they have made one. */
async function askAbout(cli: Cli, hazards: readonly Hazard[], advice: VariableAdvice | undefined): Promise<string[]> {
  const lines = textsOf(hazards, advice).map((text) => `warning: ${text}`);
  if (advice !== undefined && advice.envFiles.length > 0)
    lines.push(`To leave it out and keep the variables, press Enter and add: ${flagsOf(idsWithout(hazards), advice)}`);
  const leaveOut = advice?.losesVariables ? "leave it out and run without its variables" : "leave it out";
  lines.push(hasChoice(hazards) ? `Build with it (y), or ${leaveOut} (n)? [y/n] ` : "Build without it? [y/N] ");
  const answer = await ask(cli.env.terminal, lines.map(printable).join("\n"));
  if (/^y(es)?$/i.test(answer)) return idsWith(hazards);
  return hasChoice(hazards) && /^no?$/i.test(answer) ? idsWithout(hazards) : [];
}

function refusal(hazards: readonly Hazard[], advice: VariableAdvice | undefined): Error {
  const choices = hasChoice(hazards)
    ? [
        `To leave it out, add: ${flagsOf(idsWithout(hazards), advice)}`,
        `To build with it, add: ${flagsOf(idsWith(hazards))}`,
      ]
    : [`To build without it, add: ${flagsOf(idsWith(hazards))}`];
  if (hazards.some(({ alternativeId }) => alternativeId?.includes(",")))
    choices.push("To build with only some of the paths, divide them between the two flags.");
  const lines = [...textsOf(hazards, advice).map((text) => `  ${text}`), ...choices.map((choice) => `    ${choice}`)];
  const cause = ["nothing was changed:", ...lines.map(printable), "Wherry remembers the answer."].join("\n");
  return withFailure(new Error(cause), { code: "Hazard", cause, flags: hazards.flatMap(({ id }) => ["--allow", id]) });
}
