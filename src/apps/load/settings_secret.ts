/** Adds the Secret with the settings that later deploys of an app reuse, whichever entry point makes them. */

import type { RestClient } from "../../client/rest/api_connection.ts";
import { findObject } from "../../client/rest/object.ts";
import { isForbidden } from "../../kinds/meta/status_error.ts";
import { isGeneratedPath } from "../compose/source_code/generated_dockerfile.ts";
import type { Bundle } from "../model/bundle.ts";
import type { ReadResult } from "../model/deploy_input.ts";
import {
  type ProjectRef,
  parseSettingsSecret,
  settingsPath,
  settingsSecret,
  withoutRolledBackSettings,
} from "../model/settings/saved.ts";
import type { ConversionSettings, SavedSettings } from "../model/settings/schema.ts";
import { isSet, settingNames, settingsOf } from "../model/settings/schema.ts";
import { settingTable } from "../model/settings/table.ts";
import { resolveBundle } from "./resolve_bundle.ts";

/** The settings of an entry point that does not know those of a directory. They are merged with the saved ones. */
interface PartialSettings {
  /** Without `variables`, all saved variables are removed. */
  readonly given: ConversionSettings;
  /**
   * True to create the Secret even for a Compose project that has only variables. That is not the default, because
   * saved variables override .env, so `wherry compose up` would ignore later edits of that file.
   */
  readonly creates?: boolean | undefined;
  /** The variables that the user has seen, so that one that is missing from `given` is removed. */
  readonly replaces?: object | undefined;
}

export type SettingsToSave = { readonly all: SavedSettings } | PartialSettings;

export async function withSettingsSecret(
  api: RestClient,
  bundle: Bundle,
  read: ReadResult,
  toSave: SettingsToSave,
): Promise<Bundle> {
  const { namespace, projectName: name } = bundle;
  if (name === undefined) return bundle;
  const settings = "all" in toSave ? toSave.all : await mergeWithSaved(api, { name, namespace }, read, toSave);
  if (settings === undefined) return bundle;
  const object = settingsSecret(name, { ...settings, hostService: read.domain?.service ?? settings.hostService });
  const { manifests } = await resolveBundle(api, { ...read, objects: [{ source: "settings", object }] }, namespace);
  return { ...bundle, manifests: [...manifests, ...bundle.manifests] };
}

/** Returns undefined if nothing needs saving, or if the user may not read Secrets. */
async function mergeWithSaved(
  api: RestClient,
  project: ProjectRef,
  read: ReadResult,
  { given: request, creates = false, replaces = {} }: PartialSettings,
): Promise<SavedSettings | undefined> {
  const secret = await findObject(api, settingsPath(project)).catch((error: unknown) => {
    if (!isForbidden(error)) throw error;
    return "forbidden" as const;
  });
  const hasSettings = settingNames
    .filter((one) => one !== "variables" && one !== "profiles")
    .some((one) => isSet(request[one]) && !settingTable[one].whyIneffective?.(request, "compose"));
  if (secret === "forbidden" || !(creates || secret || hasSettings || read.isDockerfileApp)) return undefined;
  const stored = parseSettingsSecret(secret);
  const previous = stored && (await withoutRolledBackSettings(api, project, stored));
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
    hostService: request.hostService,
    // The earlier order is kept, so that a repeated request leaves the Secret unchanged.
    variables: { ...Object.fromEntries(kept), ...request.variables },
    ignoresDotEnv: request.ignoresDotEnv ?? previous?.ignoresDotEnv,
    files: previous?.isDockerfileApp === isDockerfileApp ? previous.files : undefined,
    isDockerfileApp,
    // Saved files have the Dockerfile that was generated for them.
    detected: read.generated?.detected ?? (read.paths?.some(isGeneratedPath) ? previous?.detected : undefined),
    directories: previous?.directories ?? [],
  };
}
