/** Deploys a template's files for `wherry deploy --template`. It reads nothing from the current directory. */

import { editsOf } from "../../apps/check/edits.ts";
import { templateFileOf } from "../../apps/compose/project/header.ts";
import type { DeployRequest as FilesRequest } from "../../apps/deploy/protocol/protocol.ts";
import { savedRequestOf } from "../../apps/deploy/route/load_request.ts";
import { HazardError } from "../../apps/model/api/context.ts";
import { readRecord } from "../../apps/model/record/store.ts";
import type { AppDefinition } from "../../apps/model/settings/definition.ts";
import { mergeSettings, type SettingsChange } from "../../apps/model/settings/schema.ts";
import { readDefinition } from "../../apps/model/settings/stored_definition.ts";
import { movedToTemplate } from "../../apps/templates/newer_version.ts";
import { composePath, type Template } from "../../apps/templates/protocol.ts";
import { noteOf } from "../../wherry_api/deploy/note.ts";
import { toNamespaceText } from "../apps/find_app.ts";
import type { Cli } from "../cli.ts";
import { withAllowFlagHints } from "../compose/hazards.ts";
import { findTarget, type TargetProject } from "../compose/target.ts";
import { UsageError } from "../errors.ts";
import { showNotices, warningOf } from "../output/events.ts";
import { printableLines } from "../output/printable_lines.ts";
import { domainChangeNotes, replacedDomain } from "../settings/domain_flags.ts";
import { acceptsHazards, ask } from "../settings/hazard_prompt.ts";
import { showLogin } from "../templates/login.ts";
import { readTemplate } from "../templates/template_api.ts";
import { withNamedHost } from "./domain_change.ts";
import { reportDeploy } from "./report.ts";
import { deployFiles } from "./saved_app.ts";
import { type DeployRequest, unsavedSettingNotes } from "./settings.ts";

const replacedFilesId = "data:files";
const namespaceFlagOf = ({ name, namespace }: TargetProject) => (namespace === name ? "" : ` -n ${namespace}`);

export async function deployTemplate(cli: Cli, templateName: string, request: DeployRequest): Promise<void> {
  // Notes and errors quote the template.
  const print = (line: string) => cli.print(printableLines(line));
  const warn = (line: string) => cli.warn(printableLines(line));
  await withAllowFlagHints(deploy({ ...cli, print, warn }, templateName, request)).catch((error: unknown) => {
    if (error instanceof Error) error.message = printableLines(error.message);
    throw error;
  });
}

async function deploy(cli: Cli, templateName: string, request: DeployRequest): Promise<void> {
  const template = await readTemplate(cli, templateName);
  const app = await findTarget(cli, { projectName: request.name ?? template.appName });
  const earlier = await findEarlierDeploy(cli, app, template);
  const answers = await withMissingValues(cli, template, earlier, request.change);
  const change = await withNamedHost(cli, app, earlier?.settings, answers, request.relay?.flags);
  const settings = mergeSettings(earlier?.settings, change, "compose");
  const domain = earlier && replacedDomain(earlier.settings, settings, change);
  if (domain !== undefined && request.name === undefined)
    throw new Error(
      `nothing was changed, because the app ${app.name} exists and has the domain ${domain}. For a second site, add --name with a new name. To move ${app.name} instead, run: wherry deploy --name ${app.name}${namespaceFlagOf(app)} --saved-files --host ${change.host}`,
    );
  const moved = movedToTemplate(earlier?.files ?? [], template.files ?? []);
  const definition = { files: moved.files, paths: [composePath], settings };
  const { saved, ...files } = savedRequestOf(app, definition);
  await cli.warn(`Deploying ${app.name} from the template ${template.name}${toNamespaceText(app)}`);
  const before = earlier?.settings ?? {};
  await showNotices(cli, ...domainChangeNotes(before, settings, change), ...unsavedSettingNotes(before, change));
  for (const note of moved.notes) await showNotices(cli, noteOf`TemplateChanged: ${note}`);
  const allow = request.allow?.filter((id) => id !== replacedFilesId);
  if (earlier && moved.replacesFiles && !request.allow?.includes(replacedFilesId)) {
    await printFileEdits(cli, earlier, definition);
    await confirmReplacedFiles(cli, { ...files, saved }, request);
  }
  const deployed = await deployFiles(cli, { ...files, saved: earlier && saved }, { ...request, allow });
  if (deployed === undefined) return;
  await reportDeploy(cli, deployed);
  const { bundle } = deployed.result;
  if (await showLogin(cli, bundle.definition ?? definition, bundle.generated ?? {}))
    await cli.warn(`To see the login again, run: wherry template login ${app.name}${namespaceFlagOf(app)}`);
}

/** Throws if the name is another app's. */
async function findEarlierDeploy(cli: Cli, app: TargetProject, template: Template) {
  const { api } = await cli.session();
  const id = { type: "compose", name: app.name, namespace: app.namespace } as const;
  const earlier = await readDefinition(api, id);
  if (earlier === undefined && !(await readRecord(api, id))?.services.some(({ isRemoved }) => !isRemoved))
    return undefined;
  if (earlier === undefined || templateFileOf(earlier.files)?.name !== template.name)
    throw new Error(
      `nothing was changed, because the app ${app.name} exists and is not from the template ${template.name}. Choose another name with --name`,
    );
  return earlier;
}

async function printFileEdits(cli: Cli, before: AppDefinition, after: AppDefinition): Promise<void> {
  for (const { path, action, lines } of editsOf(before, after))
    if (path !== undefined)
      await cli.warn([`${path} would be ${action}`, ...lines.map(({ sign, text }) => `  ${sign} ${text}`)].join("\n"));
}

/** Shows what the template's files would change, and throws unless the owner agrees. */
async function confirmReplacedFiles(cli: Cli, files: FilesRequest, request: DeployRequest): Promise<void> {
  const message = `the files of ${files.name} would be replaced: they were edited, or the template has changed`;
  const remedy = `To keep them, run wherry deploy --name ${files.name} --saved-files`;
  const hazard = { id: replacedFilesId, kind: "data", message, remedy } as const;
  if (request.isDryRun) return showNotices(cli, warningOf`FilesReplaced: ${message}`);
  const others = await deployFiles(cli, files, { ...request, isDryRun: true }).then(
    () => undefined,
    (error: unknown) => (error instanceof HazardError ? error : Promise.reject(error)),
  );
  if (others === undefined && (await acceptsHazards(cli, [{ id: hazard.id, text: `${message}. ${remedy}` }]))) return;
  const text = `${others ? `${others.message}\n ` : "nothing was changed, because"} ${message}. ${remedy}`;
  throw new HazardError(text, [hazard, ...(others?.hazards ?? [])]);
}

/** Asks a person for the domain and the required variables that have no value. A script gets one error with all. */
async function withMissingValues(
  { env: { terminal } }: Cli,
  { name, needsDomain, required }: Template,
  earlier: AppDefinition | undefined,
  change: SettingsChange,
): Promise<SettingsChange> {
  const { host, variables = {} } = mergeSettings(earlier?.settings, change, "compose");
  const canAsk = terminal.inputIsTerminal && terminal.outputIsTerminal;
  const missing: string[] = [];
  const askFor = async (question: string, flag: string, isSecret = false) => {
    const answer = canAsk && missing.length === 0 ? await ask(terminal, `${question}: `, isSecret) : "";
    if (answer === "") missing.push(flag);
    return answer;
  };
  const answers = { ...change };
  if (needsDomain && !host) answers.host = await askFor("Domain, such as app.example.com, or auto", "--host DOMAIN");
  for (const variable of required.filter((one) => !variables[one.name])) {
    const hint = variable.hint && ` (${variable.hint})`;
    const isSecret = /PASS|SECRET|TOKEN|KEY/i.test(variable.name);
    const value = await askFor(variable.name + hint, `-e ${variable.name}=VALUE${hint}`, isSecret);
    answers.variables = { ...answers.variables, [variable.name]: value };
  }
  if (missing.length > 0) throw new UsageError(`the template ${name} needs ${missing.join(", ")}`);
  return answers;
}
