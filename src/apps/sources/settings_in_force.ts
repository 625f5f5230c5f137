import type { RestClient } from "../../client/rest/api_connection.ts";
import { savedEditsOf } from "../check/edits.ts";
import type { Preview } from "../check/preview.ts";
import { type InForce, inForceOf, readRunningDefinition } from "../model/settings/in_force.ts";
import { readRouteDrift } from "../model/settings/route_drift.ts";
import { type StoredSource, toApiSource } from "./definition/stored_source.ts";

/**
 * Returns what runs of a source's settings. `api` acts as the caller, who must be able to read the app's releases. A
 * password that is in force is spelled as in the source's API, without its hash, so that a client can compare the two.
 */
export async function readSourceInForce(api: RestClient, source: StoredSource): Promise<InForce | undefined> {
  const { status, revision, definition: saved } = source;
  const running = status.deployment && (await readRunningDefinition(api, status.deployment));
  if (running === undefined) return undefined;
  const isApplied = status.applied?.revision === revision && status.applied.error === undefined;
  const isCurrent = isApplied && !running.isRollback;
  // An apply that changes nothing makes no release.
  const builtAtMs = Date.parse((isCurrent ? status.applied?.at : running.builtAt) ?? "") || 0;
  const setSinceBuild = Object.entries(saved.variablesSetAtMs ?? {}).flatMap(([name, atMs]) =>
    atMs > builtAtMs ? name : [],
  );
  const inForce = inForceOf(running.definition, saved.variables, isCurrent, setSinceBuild);
  const shown = toApiSource(source).spec.passwords;
  const passwords = Object.entries(inForce.settings.passwords ?? {}).map(([host, lines]) => [
    host,
    lines === saved.spec.passwords?.[host] ? shown?.[host] : lines,
  ]);
  return { ...inForce, settings: { ...inForce.settings, passwords: Object.fromEntries(passwords) } };
}

export async function readSourceRouteDrift(
  api: RestClient,
  { status: { deployment } }: StoredSource,
): Promise<string | undefined> {
  const running = deployment && (await readRunningDefinition(api, deployment));
  return deployment && running && readRouteDrift(api, deployment, running.definition.settings);
}

/** Adds the source's settings that do not run yet to the preview of a change, which deploys them too. */
export async function withUndeployedSettings(
  api: RestClient,
  source: StoredSource,
  preview: Preview,
): Promise<Preview> {
  const { state, spec } = toApiSource(source);
  const inForce = state === "Synced" ? undefined : await readSourceInForce(api, source);
  if (inForce === undefined) return preview;
  // The preview masks every value, so the values only have to differ.
  const variablesOf = (names: readonly string[], value: string) =>
    Object.fromEntries(names.map((name) => [name, value]));
  const { settings, undeployedVariables } = inForce;
  const stillSet = undeployedVariables.filter((name) => Object.hasOwn(source.definition.variables, name));
  const running = { files: [], settings: { ...settings, variables: variablesOf(undeployedVariables, "running") } };
  const saved = { files: [], settings: { ...spec, variables: variablesOf(stillSet, "saved") } };
  return { ...preview, savedEdits: savedEditsOf(running, saved, preview.edits) };
}
