/** Lists an app's variables, and deploys a change of them. */

import { secretArgumentPrefix } from "../../apps/compose/service/context.ts";
import { isRuntimeVariable } from "../../apps/compose/source_code/runtime_limits.ts";
import { isStopped } from "../../apps/model/objects/stopped.ts";
import { stopRecordOf } from "../../apps/model/record/last_images.ts";
import { ignoreForbiddenOrNotFound, readRecord } from "../../apps/model/record/store.ts";
import { readReleases } from "../../apps/model/releases/ledger.ts";
import { appliedReleases } from "../../apps/model/releases/release.ts";
import { readSettings } from "../../apps/model/settings/saved.ts";
import { readDefinition } from "../../apps/model/settings/stored_definition.ts";
import { startOfStoppedText } from "../../apps/plan/hazards/protection_changes.ts";
import { type Source, sourcesPath } from "../../apps/sources/definition/source.ts";
import { shortCommit } from "../../apps/sources/definition/source_text.ts";
import { readObject } from "../../client/rest/object.ts";
import { secretKind } from "../../kinds/core/secret.ts";
import { equalJson } from "../../lib/json/fields.ts";
import { noteOf } from "../../wherry_api/deploy/note.ts";
import { type App, sourceNameOf } from "../apps/find_app.ts";
import { projectOf, type Selection } from "../apps/selection.ts";
import type { Cli } from "../cli.ts";
import { withAllowFlagHints } from "../compose/hazards.ts";
import { listObjects, workloadKinds } from "../compose/target.ts";
import { containersIn, serviceNamesIn } from "../compose/workload_fields.ts";
import { ExitError, leftToPerson } from "../errors.ts";
import { type Notice, showNotices } from "../output/events.ts";
import { printable } from "../output/table.ts";
import { callSourceApi, callSourceApiAndConfirm, waitAndReportSync } from "../sources/source_api.ts";
import { withSharedReads } from "../status/shared_reads.ts";
import { reportDeploy } from "./report.ts";
import { deploySavedApp } from "./saved_app.ts";
import type { DeployRequest } from "./settings.ts";

export interface Variable {
  readonly name: string;
  /** The services that get it, or whose settings use it. */
  readonly services: readonly string[];
  readonly value?: string | undefined;
}

/** Any editor can write the record, so the source must name the app too. */
export async function readSource(cli: Cli, app: App): Promise<Source | undefined> {
  const name = sourceNameOf(app);
  if (name === undefined) return undefined;
  const source = await callSourceApi(cli, "GET", [name]);
  if (equalJson(source.status.deployment, app.id)) return source;
  throw new Error(printable(`the app's record names the Git source ${name}, which deploys another app`));
}

/** Lists what the containers get, and the saved variables that none gets. With values, a name may have several. */
export async function listVariables(baseCli: Cli, selection: Selection, withValues: boolean): Promise<Variable[]> {
  const cli = await withSharedReads(baseCli);
  const { api } = await cli.session();
  const { id, record, service } = selection;
  const secretValue = async ({ name = "", key }: { readonly name?: string | undefined; readonly key: string }) =>
    Buffer.from((await readObject(api, secretKind, id.namespace, name)).data?.[key] ?? "", "base64").toString();
  const found: Variable[] = [];
  for (const { object } of await listObjects(cli, id, workloadKinds))
    for (const container of containersIn(object).filter(({ name }) => serviceNamesIn(object).includes(name)))
      for (const { name, value = "", valueFrom: { secretKeyRef } = {} } of container.env ?? []) {
        // The conversion has escaped the value for Kubernetes.
        const read = () => (secretKeyRef ? secretValue(secretKeyRef) : value.replaceAll("$$", "$"));
        if (!name.startsWith(secretArgumentPrefix))
          found.push({ name, services: [container.name], value: withValues ? await read() : undefined });
      }
  const settings = await readSettings(api, id);
  const definition = await readDefinition(api, id);
  const source = await readSource(cli, selection).catch(ignoreForbiddenOrNotFound);
  const saved = { ...definition?.environment, ...definition?.settings.variables, ...settings?.variables };
  for (const name of new Set([...Object.keys(saved), ...(source?.variables ?? [])])) {
    const users = record?.services.filter((one) => one.interpolated?.includes(name) && !one.isRemoved) ?? [];
    if (!found.some((one) => one.name === name))
      found.push({
        name,
        services: users.map(({ workload }) => workload),
        value: withValues ? saved[name] : undefined,
      });
  }
  const chosen = found.filter(({ services }) => service === undefined || services.includes(service.name));
  return [...Map.groupBy(chosen, ({ name, value }) => `${name}=${value}`).values()]
    .flatMap((same) => (same[0] ? { ...same[0], services: same.flatMap(({ services }) => services) } : []))
    .toSorted((a, b) => a.name.localeCompare(b.name));
}

/** Null removes a variable. */
type Change = Readonly<Record<string, string | null>>;
type Options = Pick<DeployRequest, "allow" | "timeoutMs" | "waitsForVerdict" | "policy">;

/** Names the services whose Compose file has a value of its own for a variable that was just set. */
export async function overriddenNotes(cli: Cli, selection: Selection, variables: Change): Promise<Notice[]> {
  // The selection has the record from before the change.
  const record = await readRecord((await cli.session()).api, selection.id);
  const usesVariable = (service: string, name: string) =>
    record?.services.some(
      ({ workload, interpolated, description }) =>
        workload === service && (interpolated?.includes(name) || (description?.recipe && isRuntimeVariable(name))),
    );
  return (await listVariables(cli, selection, true)).flatMap(({ name, value, services }) =>
    services
      .filter((service) => Object.hasOwn(variables, name) && variables[name] !== value && !usesVariable(service, name))
      .map(
        (service) =>
          noteOf`ValueOverridden: ${service} keeps the value of ${name} that its Compose file or env_file has`,
      ),
  );
}

/** Deploys what the app runs now, with the change. */
export async function changeVariables(cli: Cli, app: App, variables: Change, options: Options): Promise<void> {
  const source = await readSource(cli, app);
  const workloads = await listObjects(cli, app.id, workloadKinds);
  // The server applies a Git source's change, so no plan of this process would refuse it.
  const stopped = workloads.filter(({ object }) => stopRecordOf(object) !== undefined);
  if (cli.env.isCodingAgent && stopped.length > 0) throw leftToPerson(startOfStoppedText(stopped));
  if (workloads.some(({ object }) => isStopped(object)))
    await showNotices(cli, noteOf`StartsStopped: a release starts the stopped services`);
  const request = { ...options, directory: "", change: { variables }, hasEnvFile: false, isVariableChange: true };
  const deploySavedFiles = async () => {
    const deployed = await withAllowFlagHints(deploySavedApp(cli, projectOf(app), request, source?.name));
    return deployed && reportDeploy(cli, deployed);
  };
  if (source === undefined) return deploySavedFiles();
  const { allow, timeoutMs: timeout = 600_000, waitsForVerdict } = options;
  const change = { variables, keepUser: true };
  const nextStep = await whyCommitIsHeldBack(cli, app, source);
  if (nextStep === undefined) {
    const undo = await undoOf(cli, app, source, variables);
    const changed = await callSourceApiAndConfirm(cli, "PATCH", [source.name], { ...change, allow });
    return waitAndReportSync(cli, changed, { timeout, waitsForVerdict }).catch(async (error: unknown) => {
      if (error instanceof ExitError) await takeBack(cli, source, undo);
      throw error;
    });
  }
  // The source stores the change last, so that it cannot deploy in between. It must therefore be asked first.
  const { api } = await cli.session();
  await api.json({
    method: "PATCH",
    path: `${sourcesPath}/${source.name}`,
    body: { ...change, sync: false, dryRun: true },
  });
  await deploySavedFiles();
  await callSourceApi(cli, "PATCH", [source.name], { ...change, sync: false });
  await showNotices(cli, noteOf`CommitHeldBack: ${nextStep}`);
}

/** Returns the earlier values, or undefined if the source has kept one to itself. */
async function undoOf(cli: Cli, { id }: App, source: Source, change: Change): Promise<Change | undefined> {
  const earlier = (await readDefinition((await cli.session()).api, id))?.settings.variables ?? {};
  const names = Object.keys(change);
  if (names.some((name) => source.variables.includes(name) && earlier[name] === undefined)) return undefined;
  return Object.fromEntries(
    names.map((name) => [name, source.variables.includes(name) ? (earlier[name] ?? null) : null]),
  );
}

/** Otherwise a value that has failed would fail every later commit too. */
async function takeBack(cli: Cli, { name }: Source, variables: Change | undefined): Promise<void> {
  const { status } = await callSourceApi(cli, "GET", [name]);
  if (variables === undefined || status.error?.reason !== "RolledBack")
    return cli.warn(
      "The Git source keeps the change, so later commits get it too. If it was the cause, change it back.",
    );
  await callSourceApi(cli, "PATCH", [name], { variables, keepUser: true, sync: false });
  await cli.warn("The variables are as they were before, so no commit is needed.");
}

/** Returns undefined if a sync would deploy the commit that runs, or one that the next poll deploys anyway. */
async function whyCommitIsHeldBack(cli: Cli, { id }: App, { name, pausedBy, status }: Source) {
  if (pausedBy !== undefined) return `the Git source stays paused. To resume it, run: wherry source resume ${name}`;
  const failed = status.error?.commit;
  const [running] = appliedReleases(await readReleases((await cli.session()).api, id));
  if (failed === undefined || running === undefined || failed.id === running.commit?.id) return undefined;
  return `the commit ${shortCommit(failed)} is still not deployed. To try it with this change, run: wherry source sync ${name}`;
}
