/** Saves the settings of a deploy from the console or from Git, so that a later deploy with the CLI keeps them. */

import type { RestClient } from "../../client/rest/api_connection.ts";
import { findObject } from "../../client/rest/object.ts";
import { isForbidden } from "../../kinds/meta/status_error.ts";
import type { DomainOptions } from "../compose/domain.ts";
import { type Bundle, resolveBundle } from "./bundle.ts";
import type { ReadResult } from "./read/input.ts";
import {
  parseSettingsSecret,
  type SavedSettings,
  settingsPath,
  settingsSecret,
  withoutRolledBackSettings,
} from "./saved_settings.ts";

interface DeployedSettings extends DomainOptions {
  readonly profiles?: readonly string[] | undefined;
  /** The variables to save. Null removes all saved variables. */
  readonly variables?: Readonly<Record<string, string>> | null | undefined;
}

/**
 * Adds the Secret that stores the app's settings to the objects that a deploy applies. Nothing is added if the user may
 * not read Secrets.
 *
 * For a Compose project without a domain, an existing Secret is updated, but no new Secret is created. The reason is
 * that saved variables override .env: once a variable is saved, `wherry compose up` ignores later edits to that
 * variable in .env.
 */
export async function withSettingsSecret(
  api: RestClient,
  bundle: Bundle,
  readResult: ReadResult,
  request: DeployedSettings,
): Promise<Bundle> {
  const { namespace, projectName: name } = bundle;
  if (name === undefined) return bundle;
  const secret = await findObject(api, settingsPath({ name, namespace })).catch((error: unknown) => {
    if (!isForbidden(error)) throw error;
    return "forbidden" as const;
  });
  if (secret === "forbidden" || !(secret || request.host || readResult.isDockerfileApp)) return bundle;
  const stored = parseSettingsSecret(secret);
  const previousSettings = stored && (await withoutRolledBackSettings(api, { name, namespace }, stored));
  const object = settingsSecret(name, settingsOf(request, readResult, previousSettings));
  const { manifests } = await resolveBundle(
    api,
    { ...readResult, objects: [{ source: "settings", object }] },
    namespace,
  );
  return { ...bundle, manifests: [...manifests, ...bundle.manifests] };
}

function settingsOf(
  request: DeployedSettings,
  readResult: ReadResult,
  previousSettings: SavedSettings | undefined,
): SavedSettings {
  const { host, port, tls, variables, profiles = [] } = request;
  const isDockerfileApp = readResult.isDockerfileApp === true;
  // Keep saved variables that the Compose files no longer use, because they may include the password for a removed
  // service's data.
  const unusedVariables = Object.entries(previousSettings?.variables ?? {}).filter(
    ([name]) => !isDockerfileApp && !readResult.variables.some((variable) => variable.name === name),
  );
  const allVariables =
    variables === null ? [] : Object.entries({ ...Object.fromEntries(unusedVariables), ...variables });
  return {
    host: host || undefined,
    hostService: readResult.domain?.service,
    port,
    tls,
    // Sort the variables, so that a repeated request leaves the Secret unchanged.
    variables: Object.fromEntries(allVariables.toSorted(([a], [b]) => (a < b ? -1 : 1))),
    ignoresDotEnv: previousSettings?.ignoresDotEnv,
    files: previousSettings?.isDockerfileApp === isDockerfileApp ? previousSettings.files : undefined,
    profiles: profiles.length > 0 ? [...profiles] : undefined,
    isDockerfileApp,
    directories: previousSettings?.directories ?? [],
  };
}
