/** Lists an app's variables, and deploys a change of them. */

import { secretArgumentPrefix } from "../../apps/compose/context.ts";
import { ignoreForbiddenOrNotFound } from "../../apps/deploy/record/store.ts";
import { readSettings } from "../../apps/deploy/settings/saved.ts";
import { readDefinition } from "../../apps/deploy/settings/stored_definition.ts";
import type { Source } from "../../apps/sources/source.ts";
import { readObject } from "../../client/rest/object.ts";
import { secretKind } from "../../kinds/core/secret.ts";
import { equalJson } from "../../lib/json/fields.ts";
import type { Cli } from "../cli.ts";
import { withAllowFlagHints } from "../compose/hazards.ts";
import { listObjects, workloadKinds } from "../compose/target.ts";
import { containersIn, serviceNamesIn } from "../compose/workload_fields.ts";
import { reportDeploy } from "../deploy/report.ts";
import { deploySavedApp } from "../deploy/saved_app.ts";
import type { DeployRequest } from "../deploy/settings.ts";
import { printable } from "../output/table.ts";
import { callSourceApi, callSourceApiAndConfirm, waitAndReportSync } from "../sources/source_api.ts";
import { withSharedReads } from "../status/shared_reads.ts";
import { type App, sourceNameOf } from "./find_app.ts";
import { projectOf, type Selection } from "./selection.ts";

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
  const [settings, definition] = [await readSettings(api, id), await readDefinition(api, id)];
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

type Options = Pick<DeployRequest, "allow" | "timeoutMs" | "waitsForVerdict"> & {
  readonly takeOver?: true | undefined;
};

/** Deploys the app's saved files, or its Git source's commit, with the change. Null removes a variable. */
export async function changeVariables(
  cli: Cli,
  app: App,
  variables: Readonly<Record<string, string | null>>,
  { takeOver, ...options }: Options,
): Promise<void> {
  const source = await readSource(cli, app);
  if (source === undefined) {
    const request = { ...options, directory: "", change: { variables }, hasEnvFile: false };
    const deployed = await withAllowFlagHints(deploySavedApp(cli, projectOf(app), request));
    return deployed && reportDeploy(cli, deployed);
  }
  const { allow, timeoutMs: timeout = 600_000, waitsForVerdict } = options;
  const changed = await callSourceApiAndConfirm(cli, "PATCH", [source.name], { variables, allow, takeOver });
  await waitAndReportSync(cli, changed, { timeout, waitsForVerdict });
}
