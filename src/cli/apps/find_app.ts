/** Finds the apps that the user may see, and the one that a name stands for. See "Names" in DESIGN.md. */

import { objectName } from "../../apps/compose/project/names.ts";
import { projectNamespace } from "../../apps/compose/project/namespace.ts";
import { forksAmong } from "../../apps/model/record/find_fork.ts";
import type { DeploymentId, DeploymentRecord } from "../../apps/model/record/record.ts";
import { ignoreForbiddenOrNotFound, listRecords, readRecord } from "../../apps/model/record/store.ts";
import { settingsPath } from "../../apps/model/settings/saved.ts";
import type { RestClient } from "../../client/rest/api_connection.ts";
import { findObject, readAnyList } from "../../client/rest/object.ts";
import { type AppRef, namespaceToName } from "../../health/diagnosis/command_text.ts";
import { deploymentKind } from "../../kinds/apps/deployment.ts";
import { composeProjectLabel } from "../../wherry_api/deploy/compose_label.ts";
import { checkOwnRoles } from "../access/own_role.ts";
import type { Cli } from "../cli.ts";
import { withFailure } from "../errors.ts";
import { printable } from "../output/table.ts";
import { listSourcesOrEmpty } from "../sources/source_api.ts";
import { didYouMean } from "../suggestions.ts";

export interface App {
  readonly id: DeploymentId;
  /** Undefined if the app was deployed before records existed, or if the user may not read it. */
  readonly record: DeploymentRecord | undefined;
}

export const appArgumentHelp = "Name of the app";

export const sourceNameOf = ({ record }: App) => (record?.owner.type === "source" ? record.owner.name : undefined);

const ownNamespaceOf = (name: string) => (/^[a-z0-9][a-z0-9_-]*$/.test(name) ? projectNamespace(name) : undefined);

/** Selects the workloads that can belong to an app of that name. For "", those are all projects' workloads. */
function workloadSelector(name: string): string {
  const project = name.replace(/^compose\//, "");
  return /[a-z\d]/i.test(project) ? `${composeProjectLabel}=${objectName(project)}` : composeProjectLabel;
}

/** With a `name`, other apps without a record are left out. Returns undefined if the user may list nothing there. */
async function appsIn(api: RestClient, namespace: string | undefined, name: string): Promise<App[] | undefined> {
  const labelSelector = workloadSelector(name);
  const [records, workloads] = await Promise.all([
    listRecords(api, namespace),
    readAnyList(api, deploymentKind, namespace, { labelSelector }).catch(ignoreForbiddenOrNotFound),
  ]);
  if (workloads === undefined && records.length === 0) return undefined;
  const unlisted = new Map<string, DeploymentId>();
  for (const { metadata } of workloads?.items ?? []) {
    const name = metadata?.labels?.[composeProjectLabel];
    const namespace = metadata?.namespace ?? "";
    if (name && !records.some(({ id }) => id.namespace === namespace && objectName(id.name) === objectName(name)))
      unlisted.set(`${namespace}/${name}`, { type: "compose", name, namespace });
  }
  const others = [...unlisted.values()].map(async (id) => {
    const record = await readRecord(api, id);
    return { id: record?.id ?? id, record };
  });
  return [...records.map((record) => ({ id: record.id, record })), ...(await Promise.all(others))];
}

async function visibleApps(cli: Cli, name = ""): Promise<App[]> {
  const { api, namespace } = await cli.session();
  const apps = await appsIn(api, cli.flags.namespace, name);
  if (apps !== undefined || cli.flags.namespace !== undefined) return apps ?? [];
  const namespaces = new Set([namespace, ownNamespaceOf(name) ?? namespace]);
  return (await Promise.all([...namespaces].map((one) => appsIn(api, one, name)))).flatMap((found) => found ?? []);
}

/** A fork has its original's names. It counts only if it was chosen, as a preview is by the name of its source. */
async function withoutForks(cli: Cli, apps: readonly App[], name?: string): Promise<App[]> {
  const { api, namespace } = await cli.session();
  const unchosen = new Set(apps.map(({ id }) => id.namespace)).difference(new Set([namespace, name]));
  const forks = await forksAmong(api, [...unchosen]);
  return apps.filter(({ id }) => !forks.includes(id.namespace));
}

/** Lists the apps by name. Without -n, those of all namespaces but forks. */
export async function listApps(cli: Cli): Promise<App[]> {
  const keyOf = ({ id }: App) => `${id.name} ${id.namespace}`;
  return (await withoutForks(cli, await visibleApps(cli))).toSorted((a, b) => (keyOf(a) < keyOf(b) ? -1 : 1));
}

/** Returns undefined if no app has the name. Throws if it is ambiguous, or if the invitation to it has ended. */
export async function lookUpApp(cli: Cli, name: string): Promise<App | undefined> {
  const apps = await visibleApps(cli, name);
  const named = apps.filter((app) => [app.id.name, `${app.id.type}/${app.id.name}`, sourceNameOf(app)].includes(name));
  // Hints know a project only by its label.
  const found = named.length > 0 ? named : apps.filter(({ id }) => objectName(id.name) === name);
  const matches = await withoutForks(cli, found, name);
  if (matches.length === 0) await checkOwnRoles(cli, { name });
  const matchesIn = (namespace: string | undefined) => matches.filter(({ id }) => id.namespace === namespace);
  const own = matchesIn(ownNamespaceOf(name));
  const current = matchesIn((await cli.session()).namespace);
  const candidates = own.length > 0 ? [...new Set([...own, ...current])] : matches;
  if (candidates.length <= 1) return candidates[0];
  const choices = matches.slice(0, 10).map(({ id }) => printable(`  ${id.type}/${id.name} -n ${id.namespace}`));
  throw new Error(`several apps are named "${name}". Use one of these instead:\n${choices.join("\n")}`);
}

/** Returns a suffix such as `; did you mean "shop"?`, or undefined if there are no other apps. */
export async function nearestApps(cli: Cli, name: string): Promise<string | undefined> {
  const names = (await visibleApps(cli)).map(({ id }) => id.name).filter((one) => one !== name);
  return names.length === 0 ? undefined : printable(didYouMean(name, names)) || ". To list the apps, run: wherry apps";
}

export async function findApp(cli: Cli, name: string): Promise<App> {
  const app = (await lookUpApp(cli, name)) ?? (await findKeptVariables(cli, name));
  cli.events?.setResult({ app: app?.id.name, namespace: app?.id.namespace });
  if (app !== undefined) return app;
  if ((await listSourcesOrEmpty(cli)).some((source) => source.name === name))
    throw new Error(`the Git source ${name} has no app at the moment. For its state, run: wherry source show ${name}`);
  const problem = printable(`there is no app "${name}" that you may see`);
  throw withFailure(new Error(problem + ((await nearestApps(cli, name)) ?? "")), { code: "NotFound" });
}

/** Nothing but its saved variables remains of a removed app without volumes. */
async function findKeptVariables(cli: Cli, name: string): Promise<App | undefined> {
  const ownNamespace = ownNamespaceOf(name);
  if (ownNamespace === undefined) return undefined;
  const id = { type: "compose", name, namespace: cli.flags.namespace ?? ownNamespace } as const;
  const { api } = await cli.session();
  // The record would be that of another app with the same label, as my_app and my-app have.
  if ((await readRecord(api, id)) !== undefined) return undefined;
  const secret = await findObject(api, settingsPath(id)).catch(ignoreForbiddenOrNotFound);
  return secret && { id, record: undefined };
}

/** Returns a `Cli` that behaves as if -n had named the namespace. */
export function inNamespace(cli: Cli, namespace: string): Cli {
  const session = async () => ({ ...(await cli.session()), namespace });
  return { ...cli, flags: { ...cli.flags, namespace }, session };
}

/** Returns " to the namespace X" for an app that is not in its own. Only then does its owner need the term. */
export const toNamespaceText = (app: AppRef): string =>
  namespaceToName(app) === undefined ? "" : ` to the namespace ${app.namespace}`;
