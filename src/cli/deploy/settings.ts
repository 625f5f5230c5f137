/** Merges the flags of `wherry deploy` with the settings saved by earlier deploys. Does no I/O. */

import { hasEntry } from "../../apps/model/settings/entry_keys.ts";
import type { ConversionSettings, SavedSettings } from "../../apps/model/settings/schema.ts";
import {
  appKindOf,
  mergeSettings,
  type SettingName,
  type SettingsChange,
  settingNames,
} from "../../apps/model/settings/schema.ts";
import { settingTable, settingTexts } from "../../apps/model/settings/table.ts";
import { withNamedWeb } from "../../apps/model/settings/update_order.ts";
import { quoted } from "../../health/diagnosis/command_text.ts";
import { isRecord } from "../../lib/record.ts";
import { noteOf } from "../../wherry_api/deploy/note.ts";
import type { ReleaseFlags } from "../compose/run_deploy.ts";
import type { Notice } from "../output/events.ts";
import type { RelayRequest } from "../relay/deploy_relay.ts";

export interface DeployRequest extends ReleaseFlags {
  /** An absolute path. */
  readonly directory: string;
  readonly name?: string | undefined;
  /** Relative to `directory`. */
  readonly files?: string[] | undefined;
  readonly change: SettingsChange;
  /** Set by --relay and --no-relay, which are not settings. */
  readonly relay?: RelayRequest | undefined;
  readonly hasEnvFile: boolean;
  /** The absolute paths of --env-file, which a build must not get unasked. */
  readonly envFiles?: readonly string[] | undefined;
  /** True to start from the running release's settings, even if a failed deploy has left others. */
  readonly dropsFailedFlags?: boolean | undefined;
  /** True to run every build step again (--no-cache). */
  readonly noCache?: boolean | undefined;
  /** The IDs of the risky changes that the user accepted with --allow. */
  readonly allow?: readonly string[] | undefined;
  /** True to delete objects that are no longer in the files (--remove-orphans). */
  readonly prunes?: boolean | undefined;
  /** True to print the whole log of each build. */
  readonly isVerbose?: boolean | undefined;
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
  const reusedTexts = (name: SettingName) => {
    const value = settings[name];
    if (!isRecord(value)) return change[name] === undefined ? settingTexts(settingTable[name], value) : [];
    const given =
      name === "updateOrder" && settings.isDockerfileApp ? withNamedWeb(Object(change[name])) : change[name];
    const entries = Object.entries(value).filter(([key]) => !hasEntry(name, given, key));
    return name === "schedules"
      ? entries.map(([key]) => key)
      : settingTexts(settingTable[name], Object.fromEntries(entries));
  };
  const flagsOf = (name: SettingName) => {
    const { flag } = settingTable[name];
    return reusedTexts(name).flatMap((text) => {
      if (name === "httpsRedirect" || name === "requestLog") return text === "off" ? `--no-${flag.slice(2)}` : [];
      if (name === "continuousBackup") return text === "off" ? `--no-${flag.slice(2)}` : flag;
      return settings[name] === true ? flag : `${flag} ${quoted(text)}`;
    });
  };
  const flags = [
    ...settingNames.filter((name) => name !== "variables").flatMap(flagsOf),
    ...(files === undefined ? (settings.files ?? []) : []).map((file) => `--file ${quoted(file)}`),
  ];
  const names = reusedTexts("variables");
  return names.length === 0 ? flags : [...flags, `the variable${names.length === 1 ? "" : "s"} ${names.join(", ")}`];
}

/** Says what the flags do not do, although the owner may expect it. */
export function changeNotes(saved: ConversionSettings | undefined, { change, hasEnvFile }: DeployRequest): Notice[] {
  const isNew = ([name, version]: [string, unknown]) =>
    name !== "redis" && version !== null && saved?.databases?.[name] === undefined;
  const [added] = Object.entries(change.databases ?? {}).find(isNew) ?? [];
  const notes =
    added !== undefined && Object.keys(saved?.volumes ?? {}).length > 0
      ? [
          noteOf`EmptyDatabase: the database of --with ${added} starts empty. If the app has an SQLite file in a volume, that file stays, and its rows are not copied`,
        ]
      : [];
  // After --env-file, a removal leaves out one of the file's variables.
  return [...notes, ...unsavedSettingNotes(saved, hasEnvFile ? { ...change, variables: undefined } : change)];
}

/** A removal affects only the saved settings, so it does nothing to what the app's files set. */
export function unsavedSettingNotes(saved: ConversionSettings | undefined, change: SettingsChange): Notice[] {
  const unsavedKeys = (name: SettingName) => {
    const entries = change[name];
    const savedEntries = saved?.[name];
    return Object.entries(isRecord(entries) ? entries : {}).flatMap(([key, value]) =>
      value === null && !hasEntry(name, savedEntries, key) ? key : [],
    );
  };
  return settingNames.flatMap((name) => {
    if (name === "variables")
      return unsavedKeys(name).map(
        (key) =>
          noteOf`NothingToRemove: ${key} has no saved value to remove. If .env or the Compose file sets it, remove it there`,
      );
    const { flag, composeKey } = settingTable[name];
    if (composeKey === undefined) return [];
    const subjects =
      change[name] === null && !saved?.[name] ? [flag] : unsavedKeys(name).map((key) => `${flag} ${key}`);
    const hint = saved?.isDockerfileApp ? "" : `. If the Compose file has it, as ${composeKey}, remove it there`;
    return subjects.map((subject) => noteOf`NothingToRemove: ${subject} has no saved value to remove${hint}`);
  });
}
