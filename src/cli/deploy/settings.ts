/** Merges the flags of `wherry deploy` with the settings saved by earlier deploys. Does no I/O. */

import { entryText, perDomainText } from "../../additions/compose/domain_text.ts";
import { databaseText } from "../../additions/deploy/settings/added_service_text.ts";
import { usersOf } from "../../additions/deploy/settings/password_hash.ts";
import type { SavedSettings, Settings } from "../../additions/deploy/settings/schema.ts";
import {
  appKindOf,
  mergeSettings,
  type SettingName,
  type SettingsChange,
  settingNames,
  settingRules,
} from "../../additions/deploy/settings/schema.ts";
import { volumeText } from "../../additions/deploy/settings/volume_text.ts";

export interface DeployRequest {
  /** An absolute path. */
  readonly directory: string;
  readonly name?: string | undefined;
  /** Relative to `directory`. */
  readonly files?: string[] | undefined;
  readonly change: SettingsChange;
  readonly hasEnvFile: boolean;
  /** True to run every build step again (--no-cache). */
  readonly noCache?: boolean | undefined;
  /** The IDs of the risky changes that the user accepted with --allow. */
  readonly allow?: readonly string[] | undefined;
  /** True to delete objects that are no longer in the files (--remove-orphans). */
  readonly prunes?: boolean | undefined;
  readonly timeoutMs?: number | undefined;
  readonly rollsBack?: boolean | undefined;
  readonly isDryRun?: boolean | undefined;
}

/** The maximum number of entries in `directories`, the saved list of directories from which the app was deployed. */
const maxDirectories = 20;

/**
 * Returns the files to deploy, and the kind of app that they must be. Without the kind, a project whose Compose file
 * went missing would be replaced by its Dockerfile's single service. Passing --file resets it.
 */
export const filesToDeploy = (saved: SavedSettings | undefined, { files }: DeployRequest) =>
  files === undefined ? { files: saved?.files, isDockerfileApp: saved?.isDockerfileApp } : { files };

export function withFlags(
  saved: SavedSettings | undefined,
  request: DeployRequest,
  isDockerfileApp: boolean,
): SavedSettings {
  const { variables = {}, ...settings } = mergeSettings(saved, request.change, appKindOf({ isDockerfileApp }));
  return {
    ...settings,
    variables,
    // The service that the domain routes to. It is forgotten when the domain changes.
    hostService: settings.host === saved?.host ? saved?.hostService : undefined,
    ignoresDotEnv: request.hasEnvFile || saved?.ignoresDotEnv,
    files: filesToDeploy(saved, request).files,
    isDockerfileApp,
    directories: [...new Set([...(saved?.directories ?? []), request.directory])].slice(-maxDirectories),
  };
}

/** Lists the settings that come from an earlier deploy, without the values of variables and build arguments. */
export function describeReusedSettings(settings: SavedSettings, { change, files }: DeployRequest): string[] {
  const reusedEntries = (
    name:
      | "variables"
      | "buildArgs"
      | "volumes"
      | "databases"
      | "schedules"
      | "domains"
      | "redirects"
      | "passwords"
      | "allowFrom",
  ) => Object.entries(settings[name] ?? {}).filter(([key]) => !Object.hasOwn(change[name] ?? {}, key));
  const valuesOf = (name: Exclude<SettingName, "variables" | "httpsRedirect">) => {
    if (name === "databases") return reusedEntries(name).map(databaseText);
    if (name === "releaseCommand")
      return change[name] === undefined && settings[name] ? [JSON.stringify(settings[name])] : [];
    if (name === "buildArgs" || name === "schedules") return reusedEntries(name).map(([key]) => key);
    if (name === "volumes") return reusedEntries(name).map(volumeText);
    if (name === "domains") return reusedEntries(name).map((entry) => `+${entryText(entry)}`);
    if (name === "redirects" || name === "allowFrom") return reusedEntries(name).map(perDomainText);
    if (name === "passwords")
      return reusedEntries(name).map(([host, lines]) => perDomainText([host, `${usersOf(lines)}`]));
    return change[name] === undefined ? [settings[name] ?? []].flat() : [];
  };
  const flags = [
    ...settingNames.flatMap((name) =>
      name === "variables" || name === "httpsRedirect"
        ? []
        : valuesOf(name).map((value) => `${settingRules[name].flag} ${value}`),
    ),
    ...(settings.httpsRedirect === "off" && change.httpsRedirect === undefined ? ["--no-https-redirect"] : []),
    ...(files === undefined ? (settings.files ?? []) : []).map((file) => `--file ${file}`),
  ];
  const names = reusedEntries("variables").map(([name]) => name);
  return names.length === 0 ? flags : [...flags, `the variable${names.length === 1 ? "" : "s"} ${names.join(", ")}`];
}

/** `-e NAME-` removes only a saved value, so it does nothing to a variable that the app's files set. */
export function unsavedVariableNotes(saved: Pick<Settings, "variables"> | undefined, change: SettingsChange): string[] {
  return Object.entries(change.variables ?? {})
    .filter(([name, value]) => value === null && !Object.hasOwn(saved?.variables ?? {}, name))
    .map(
      ([name]) => `note: ${name} has no saved value to remove. If .env or the Compose file sets it, remove it there`,
    );
}
