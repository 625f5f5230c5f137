/** Saves the settings of a deploy from the console or from Git, so that a later deploy with the CLI keeps them. */

import type { RestClient } from "../../client/rest/api_connection.ts";
import { findObject } from "../../client/rest/object.ts";
import { isForbidden } from "../../kinds/meta/status_error.ts";
import { type Bundle, resolveBundle } from "./bundle.ts";
import type { ReadResult } from "./read/input.ts";
import { parseSettingsSecret, settingsPath, settingsSecret, withoutRolledBackSettings } from "./settings/saved.ts";
import type { ConversionSettings, SavedSettings } from "./settings/schema.ts";
import { isSet, settingNames, settingsOf } from "./settings/schema.ts";
import { settingTable } from "./settings/table.ts";

interface SaveChoices {
  /** True to create the Secret also for a Compose project without a domain. */
  readonly creates?: boolean | undefined;
  /** The variables that the user has seen, so that one that is missing from the request is removed. */
  readonly replaces?: object | undefined;
}

/**
 * Adds the Secret that stores the app's settings to the objects that a deploy applies. Nothing is added if the user may
 * not read Secrets. Without `request.variables`, all saved variables are removed.
 *
 * For a Compose project without a domain, an existing Secret is updated, but no new Secret is created. The reason is
 * that saved variables override .env: once a variable is saved, `wherry compose up` ignores later edits to that
 * variable in .env.
 */
export async function withSettingsSecret(
  api: RestClient,
  bundle: Bundle,
  readResult: ReadResult,
  request: ConversionSettings,
  { creates = false, replaces = {} }: SaveChoices = {},
): Promise<Bundle> {
  const { namespace, projectName: name } = bundle;
  if (name === undefined) return bundle;
  const secret = await findObject(api, settingsPath({ name, namespace })).catch((error: unknown) => {
    if (!isForbidden(error)) throw error;
    return "forbidden" as const;
  });
  const hasSettings = settingNames
    .filter((one) => one !== "variables" && one !== "profiles")
    .some((one) => isSet(request[one]) && !settingTable[one].whyIneffective?.(request, "compose"));
  if (secret === "forbidden" || !(creates || secret || hasSettings || readResult.isDockerfileApp)) return bundle;
  const stored = parseSettingsSecret(secret);
  const previousSettings = stored && (await withoutRolledBackSettings(api, { name, namespace }, stored));
  const object = settingsSecret(name, settingsToSave(request, readResult, previousSettings, replaces));
  const { manifests } = await resolveBundle(
    api,
    { ...readResult, objects: [{ source: "settings", object }] },
    namespace,
  );
  return { ...bundle, manifests: [...manifests, ...bundle.manifests] };
}

function settingsToSave(
  request: ConversionSettings,
  read: ReadResult,
  previous: SavedSettings | undefined,
  replaces: object,
): SavedSettings {
  const isDockerfileApp = read.isDockerfileApp === true;
  // Keep saved variables that the Compose files no longer use, because they may include the password for a removed
  // service's data.
  const isUnused = (name: string) =>
    !isDockerfileApp && !read.readsDotEnv && !read.variables.some((one) => one.name === name);
  const kept = Object.entries(previous?.variables ?? {}).filter(
    ([name]) => request.variables && (name in request.variables || (isUnused(name) && !(name in replaces))),
  );
  return {
    ...settingsOf(request),
    hostService: read.domain?.service ?? request.hostService,
    // The earlier order is kept, so that a repeated request leaves the Secret unchanged.
    variables: { ...Object.fromEntries(kept), ...request.variables },
    ignoresDotEnv: request.ignoresDotEnv ?? previous?.ignoresDotEnv,
    files: previous?.isDockerfileApp === isDockerfileApp ? previous.files : undefined,
    isDockerfileApp,
    directories: previous?.directories ?? [],
  };
}
