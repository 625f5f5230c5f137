/** Chooses the files on the user's disk that Git does not track and a build gets. It asks if it must. */
import type { Deployer } from "../../apps/deploy/builds/untracked/decide.ts";
import { type Selection, type SelectionRequest, surveyBuilds } from "../../apps/deploy/builds/untracked/selection.ts";
import { type Hazard, hazardText } from "../../apps/deploy/plan/hazard.ts";
import { readRecord } from "../../apps/deploy/record/store.ts";
import { type ProjectRef, readSettings } from "../../apps/deploy/settings/saved.ts";
import { invitedApps, isCiJob } from "../access/own_role.ts";
import type { Cli, GlobalFlags } from "../cli.ts";
import { IgnoredFiles } from "../deploy/ignored_files.ts";
import { deployContext } from "../deploy_context.ts";
import { withFailure } from "../errors.ts";
import { ask, canAskAboutHazards } from "../hazard_prompt.ts";
import { showNotices } from "../output/events.ts";
import { printable } from "../output/table.ts";
import { shellQuote } from "../ssh.ts";
import { diskBuildFiles } from "./disk_files.ts";

export interface BuildsOnDisk extends Pick<SelectionRequest, "app" | "builds"> {
  /** The project's directory. */
  readonly directory: string;
  /** The absolute paths of the project's env files. */
  readonly envFiles: readonly string[];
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
  const answers = [...allow];
  for (const hazard of canAskAboutHazards(cli) ? select(allow).hazards : []) {
    const answer = await askAbout(cli, hazard);
    if (answer === undefined) break;
    answers.push(answer);
  }
  const selection = select(answers);
  if (selection.hazards.length > 0) throw refusal(selection.hazards);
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

/** Returns the value of --allow for the user's choice, or undefined if they have made none. */
async function askAbout(cli: Cli, hazard: Hazard): Promise<string | undefined> {
  const { id, alternativeId } = hazard;
  const question = alternativeId ? "Build with it (y), or leave it out (n)? [y/n] " : "Build without it? [y/N] ";
  const answer = await ask(cli.env.terminal, `warning: ${printable(hazardText(hazard))}\n${question}`);
  if (/^y(es)?$/i.test(answer)) return id;
  return /^no?$/i.test(answer) ? alternativeId : undefined;
}

const flagOf = (id: string) => `--allow ${/^[\w:./@+-]+$/.test(id) ? id : shellQuote(id)}`;

function refusal(hazards: readonly Hazard[]): Error {
  const lines = hazards.flatMap((hazard) => {
    const { id, alternativeId } = hazard;
    const choices = alternativeId
      ? [`To leave it out, add: ${flagOf(alternativeId)}`, `To build with it, add: ${flagOf(id)}`]
      : [`To build without it, add: ${flagOf(id)}`];
    return [`  ${hazardText(hazard)}`, ...choices.map((choice) => `    ${choice}`)];
  });
  const cause = ["nothing was changed:", ...lines.map(printable), "Wherry remembers the answer."].join("\n");
  return withFailure(new Error(cause), { code: "Hazard", cause, flags: hazards.flatMap(({ id }) => ["--allow", id]) });
}
