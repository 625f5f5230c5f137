/** Compares an app's saved settings with those of the release that runs. See "In force" in DESIGN.md. */
import type { RestClient } from "../../../client/rest/api_connection.ts";
import type { DeploymentId } from "../record/record.ts";
import { ignoreForbiddenOrNotFound } from "../record/store.ts";
import { readContent } from "../releases/content.ts";
import { readReleases } from "../releases/ledger.ts";
import { appliedReleases, isInPlace, type Release } from "../releases/release.ts";
import { type AppDefinition, unsavedBuildValue } from "./definition.ts";
import { readLiveProtections } from "./live_protections.ts";
import { AppSettings } from "./schema.ts";
import { definitionIn, readDefinition } from "./stored_definition.ts";

export interface InForce {
  /** Without the variables. */
  readonly settings: AppSettings;
  /** The variables whose saved value, or whose removal, has not reached the services. */
  readonly undeployedVariables: readonly string[];
}

interface Running {
  readonly definition: Pick<AppDefinition, "settings" | "environment">;
  readonly isNewest: boolean;
  readonly isRollback: boolean;
  readonly builtAt?: string | undefined;
}

/** Only a release that was applied completely has a `failure`. */
const wasAppliedCompletely = (release: Release) =>
  isInPlace(release) || (release.failure !== undefined && !release.unreplaced?.length);

/**
 * Reads the definition of the newest release that was applied completely, which is empty if no release was. Returns
 * undefined if there is no release, or no definition that the user may read. `builtAt` is the time of the release that
 * made the images.
 */
async function readLastCompleteDefinition(api: RestClient, id: DeploymentId): Promise<Running | undefined> {
  const releases = appliedReleases((await readReleases(api, id).catch(ignoreForbiddenOrNotFound)) ?? []);
  const running = releases.find(wasAppliedCompletely);
  if (running === undefined)
    return releases.length === 0 ? undefined : { definition: { settings: {} }, isNewest: false, isRollback: false };
  const content = await readContent(api, id, running.number).catch(ignoreForbiddenOrNotFound);
  const definition = content && definitionIn(content);
  const builtAt = releases.find(({ number }) => number === (running.restores ?? running.number))?.at;
  const isRollback = running.restores !== undefined;
  return definition && { definition, isNewest: running === releases[0], isRollback, builtAt };
}

/** A later release that has stopped halfway may have changed the protections, so those are read from the routes. */
export async function readRunningDefinition(api: RestClient, id: DeploymentId): Promise<Running | undefined> {
  const running = await readLastCompleteDefinition(api, id);
  if (running === undefined || running.isNewest) return running;
  const { settings } = running.definition;
  const live = await readLiveProtections(api, id, settings).catch(ignoreForbiddenOrNotFound);
  return { ...running, definition: { ...running.definition, settings: { ...settings, ...live } } };
}

/** Returns the definition that runs, or the saved one if that is unknown. */
export async function readDefinitionInForce(api: RestClient, id: DeploymentId): Promise<AppDefinition | undefined> {
  const running = await readRunningDefinition(api, id);
  return running ? { files: [], ...running.definition } : readDefinition(api, id);
}

/**
 * `mayBeUnused` is true if the release was made from these variables. A Git source's release stores only those that
 * its services use, so a missing one then says nothing. A release does not store the value of a variable that only a
 * build uses, so such a variable counts as changed if it is among `setSinceBuild`.
 */
export function inForceOf(
  { settings, environment }: Running["definition"],
  saved: Readonly<Record<string, string>>,
  mayBeUnused = false,
  setSinceBuild: readonly string[] = [],
): InForce {
  const deployed = new Map(Object.entries({ ...environment, ...settings.variables }));
  const changed = Object.keys(saved).filter((name) => {
    const value = deployed.get(name);
    if (value === undefined) return !mayBeUnused;
    return value === unsavedBuildValue ? setSinceBuild.includes(name) : value !== saved[name];
  });
  const removed = Object.keys(settings.variables ?? {}).filter((name) => !Object.hasOwn(saved, name));
  return {
    settings: AppSettings.parse({ ...settings, variables: undefined }),
    undeployedVariables: [...changed, ...removed].sort(),
  };
}
