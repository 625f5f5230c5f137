/** `wherry why APP`: diagnoses each service, prints those that have a problem, and then tells the recent past. */

import { ignoreForbiddenOrNotFound } from "../../../apps/model/record/store.ts";
import { defaultRollbackTarget, recentFailure, savedLogsHint } from "../../../apps/model/releases/release.ts";
import { readSettings } from "../../../apps/model/settings/saved.ts";
import { readDefinition } from "../../../apps/model/settings/stored_definition.ts";
import { readObject } from "../../../client/rest/object.ts";
import type { ClusterApp } from "../../../health/diagnosis/apps.ts";
import { diagnose } from "../../../health/diagnosis/causes/diagnose.ts";
import { appCommand, serviceCommand, wherryCommand } from "../../../health/diagnosis/command_text.ts";
import { asSentence, type Diagnosis } from "../../../health/diagnosis/diagnosis.ts";
import { diagnosisForOwner } from "../../../health/diagnosis/owner_diagnosis.ts";
import { type AppOrigin, type OwnedApp, redeployAdvice } from "../../../health/diagnosis/redeploy_advice.ts";
import { withStartAdvice } from "../../../health/diagnosis/stopped_services.ts";
import { kubernetesTerms, ownerTerms, type Terms } from "../../../health/diagnosis/terms.ts";
import { imageOfApp } from "../../../wherry_api/deploy/image_app.ts";
import { inNamespace } from "../../apps/find_app.ts";
import type { Selection } from "../../apps/selection.ts";
import { pauseText, readAppState, stateToJson } from "../../apps/state.ts";
import type { Cli } from "../../cli.ts";
import { kindOf } from "../../objects/resource_args.ts";
import { printableLines } from "../../output/printable_lines.ts";
import { textWidth, wrapText } from "../../output/word_wrap.ts";
import { withSharedReads } from "../../status/shared_reads.ts";
import { readDiagnosisInput } from "../diagnosis_input.ts";
import { whyText } from "../why_text.ts";
import { noFaultText } from "./past_text.ts";
import { withReleaseSteps } from "./release_steps.ts";
import { type AskedPeriod, tellPast } from "./tell_past.ts";

async function diagnoseWorkload(
  cli: Cli,
  { typeName, namespace, name }: ClusterApp,
  terms: Terms,
  canRollBack: boolean,
): Promise<Diagnosis> {
  const kind = kindOf(cli.kinds, typeName);
  const object = await readObject((await cli.session()).api, kind, namespace, name);
  const input = await readDiagnosisInput(inNamespace(cli, namespace), { kind, object });
  // The app's past tells the findings.
  const pastEvents = input.pastEvents.filter((one) => one.involvedObject.kind !== "Finding");
  return diagnose({ ...input, terms, canRollBack, pastEvents });
}

async function findOrigin(cli: Cli, { id, record }: Selection): Promise<AppOrigin> {
  if (record?.owner.type === "source") return { type: "git", source: record.owner.name };
  if (id.type === "manifests") return { type: "directory" };
  const { api } = await cli.session();
  const definition = await readDefinition(api, id);
  const image = imageOfApp(definition?.files);
  if (image !== undefined) return { type: "image", image };
  const settings = await readSettings(api, id).catch(ignoreForbiddenOrNotFound);
  const directory = settings?.directories.at(-1) ?? definition?.origin?.directory;
  return directory === undefined && definition !== undefined ? { type: "saved" } : { type: "directory", directory };
}

function howToCreateServices(app: OwnedApp, health: string): string {
  if (app.origin.type !== "git")
    return `To create them, ${redeployAdvice(app).text}:\n  ${redeployAdvice(app).command}`;
  // `remove` pauses the source.
  const [purpose, verb] = health === "removed" ? ["To create them", "resume"] : ["To see why", "show"];
  return `${purpose}, run:\n  ${wherryCommand(["source", verb, app.origin.source])}`;
}

export interface WhyOptions extends AskedPeriod {
  readonly isJson: boolean;
}

export async function explainApp(baseCli: Cli, selection: Selection, options: WhyOptions): Promise<void> {
  const cli = await withSharedReads(baseCli);
  const state = await readAppState(cli, selection);
  const { id, health, workloads, releases } = state;
  const terms = id.type === "compose" && !options.isJson ? ownerTerms : kubernetesTerms;
  const canRollBack = id.type !== "compose" || defaultRollbackTarget(releases) !== undefined;
  const diagnosed = await Promise.all(
    workloads.map(async (workload) => ({
      name: workload.name,
      diagnosis: withStartAdvice(await diagnoseWorkload(cli, workload, terms, canRollBack), id, state.allWorkloads),
    })),
  );
  const failing = diagnosed.filter(({ diagnosis }) => diagnosis.causes.length > 0 && diagnosis.health !== "stopped");
  // These are about a release or a domain, and so are the cause of no service.
  const findings = state.findings.filter(({ id }) => !/^(App(Down|Degraded)|JobFailed|Source.*)$/.test(id));
  const nowMs = cli.env.clock.now();
  const width = textWidth(cli.env.terminal);
  const { service } = selection;
  const { past, story } = await tellPast(cli, state, service !== undefined, options, (verb, ...flags) =>
    service ? serviceCommand(verb, id, service.name, ...flags) : appCommand(verb, id, ...flags),
  );
  if (options.isJson) {
    const healthy = workloads.length > 0 && failing.length + findings.length === 0;
    const diagnoses = diagnosed.map(({ diagnosis }) => diagnosis);
    return cli.print(JSON.stringify({ healthy, ...stateToJson(state), diagnoses, past }, null, 4));
  }
  const app = { ...id, origin: await findOrigin(cli, selection) };
  // A Git source's problem is a cause of every service, and is worth reading once.
  const hasOwnCause = ({ causes }: Diagnosis) => causes.some(({ id }) => !id.startsWith("Source"));
  const own = failing.filter(({ diagnosis }) => hasOwnCause(diagnosis));
  const shown = selection.service ? diagnosed : own.length > 0 ? own : failing.slice(0, 1);
  const sections = [
    ...(selection.service ? [] : [`${id.name}: ${health}`]),
    ...shown.map(({ name, diagnosis }) =>
      whyText(
        id.type === "compose" ? diagnosisForOwner(withReleaseSteps(diagnosis, releases), app, name) : diagnosis,
        nowMs,
        width,
      ),
    ),
    ...findings.map(({ finding, command }) =>
      [...wrapText(`${asSentence(finding)}:`, width), `  ${command}`].join("\n"),
    ),
  ];
  const failed = recentFailure(releases) ?? (releases[0]?.isFailedBuild ? releases[0] : undefined);
  if (pauseText(state)) sections.push(`It is ${pauseText(state)}.`);
  else if (health.endsWith("stopped")) sections.push(`To start it, run: ${appCommand("start", id)}`);
  else if (workloads.length === 0) sections.push(`It has no services. ${howToCreateServices(app, health)}`);
  else if (shown.length + findings.length === 0)
    sections.push(story.length > 0 ? noFaultText(past) : "No problems found.");
  if (failed && !findings.some(({ id }) => id.startsWith("Release"))) sections.push(savedLogsHint(id, failed.number));
  await cli.print(printableLines([...sections, ...story].join("\n\n")));
}
