/** Compares an app's saved settings with those of the release that runs. See "In force" in DESIGN.md. */
import type { RestClient } from "../../../client/rest/api_connection.ts";
import type { DeploymentId } from "../record/record.ts";
import { ignoreForbiddenOrNotFound } from "../record/store.ts";
import { readContent } from "../releases/content.ts";
import { readReleases } from "../releases/ledger.ts";
import { appliedReleases, isInPlace, type Release } from "../releases/release.ts";
import { type AppDefinition, unsavedBuildValue } from "./definition.ts";
import { AppSettings } from "./schema.ts";
import { definitionIn } from "./stored_definition.ts";

export interface InForce {
  /** Without the variables. */
  readonly settings: AppSettings;
  /** The variables whose saved value, or whose removal, has not reached the services. */
  readonly undeployedVariables: readonly string[];
}

/** Only a release that was applied completely has a `failure`. */
const wasAppliedCompletely = (release: Release) =>
  isInPlace(release) || (release.failure !== undefined && !release.unreplaced?.length);

/**
 * Reads the definition of the newest release that was applied completely. Returns undefined if there is none, or if it
 * has no definition that the user may read.
 */
export async function readRunningDefinition(api: RestClient, id: DeploymentId) {
  const releases = appliedReleases((await readReleases(api, id).catch(ignoreForbiddenOrNotFound)) ?? []);
  const running = releases.find(wasAppliedCompletely);
  if (running === undefined) return undefined;
  const content = await readContent(api, id, running.number).catch(ignoreForbiddenOrNotFound);
  const definition = content && definitionIn(content);
  return definition && { definition, isNewest: running === releases[0], isRollback: running.restores !== undefined };
}

/**
 * `mayBeUnused` is true if the release was made from these variables. A Git source's release stores only those that
 * its services use, so a missing one then says nothing.
 */
export function inForceOf(
  { settings, environment }: Pick<AppDefinition, "settings" | "environment">,
  saved: Readonly<Record<string, string>>,
  mayBeUnused = false,
): InForce {
  const deployed = new Map(Object.entries({ ...environment, ...settings.variables }));
  const changed = Object.keys(saved).filter((name) =>
    deployed.has(name) ? ![saved[name], unsavedBuildValue].includes(deployed.get(name)) : !mayBeUnused,
  );
  const removed = Object.keys(settings.variables ?? {}).filter((name) => !Object.hasOwn(saved, name));
  return {
    settings: AppSettings.parse({ ...settings, variables: undefined }),
    undeployedVariables: [...changed, ...removed].sort(),
  };
}
