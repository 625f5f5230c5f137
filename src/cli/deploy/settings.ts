/** Merges the flags of `wherry deploy` with the settings saved by earlier deploys. Does no I/O. */

import { entryText, perDomainText } from "../../apps/compose/domain_text.ts";
import type { PolicyChange } from "../../apps/deploy/route/protocol.ts";
import { databaseText } from "../../apps/deploy/settings/added_service_text.ts";
import { usersOf } from "../../apps/deploy/settings/password_hash.ts";
import type { ConversionSettings, SavedSettings } from "../../apps/deploy/settings/schema.ts";
import {
  appKindOf,
  mergeSettings,
  type SettingName,
  type SettingsChange,
  settingNames,
  settingRules,
} from "../../apps/deploy/settings/schema.ts";
import { volumeText } from "../../apps/deploy/settings/volume_text.ts";
import { isRecord } from "../../lib/record.ts";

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
  /** True to ask the registries for newer images (--pull). */
  readonly pull?: boolean | undefined;
  /** The IDs of the risky changes that the user accepted with --allow. */
  readonly allow?: readonly string[] | undefined;
  /** True to delete objects that are no longer in the files (--remove-orphans). */
  readonly prunes?: boolean | undefined;
  readonly timeoutMs?: number | undefined;
  readonly rollsBack?: boolean | undefined;
  readonly policy?: PolicyChange | undefined;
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
      | "scale"
      | "domains"
      | "redirects"
      | "passwords"
      | "allowFrom",
  ) => Object.entries(settings[name] ?? {}).filter(([key]) => !Object.hasOwn(change[name] ?? {}, key));
  const valuesOf = (name: Exclude<SettingName, "variables" | "httpsRedirect" | "failover">) => {
    if (name === "databases") return reusedEntries(name).map(databaseText);
    if (name === "releaseCommand")
      return change[name] === undefined && settings[name] ? [JSON.stringify(settings[name])] : [];
    if (name === "buildArgs" || name === "schedules") return reusedEntries(name).map(([key]) => key);
    if (name === "scale") return reusedEntries(name).map((entry) => entry.join("="));
    if (name === "volumes") return reusedEntries(name).map(volumeText);
    if (name === "domains") return reusedEntries(name).map((entry) => `+${entryText(entry)}`);
    if (name === "redirects" || name === "allowFrom") return reusedEntries(name).map(perDomainText);
    if (name === "passwords")
      return reusedEntries(name).map(([host, lines]) => perDomainText([host, `${usersOf(lines)}`]));
    return change[name] === undefined ? [settings[name] ?? []].flat() : [];
  };
  const flags = [
    ...settingNames.flatMap((name) =>
      name === "variables" || name === "httpsRedirect" || name === "failover"
        ? []
        : valuesOf(name).map((value) => `${settingRules[name].flag} ${value}`),
    ),
    ...(settings.httpsRedirect === "off" && change.httpsRedirect === undefined ? ["--no-https-redirect"] : []),
    ...(settings.failover && change.failover === undefined ? ["--failover"] : []),
    ...(files === undefined ? (settings.files ?? []) : []).map((file) => `--file ${file}`),
  ];
  const names = reusedEntries("variables").map(([name]) => name);
  return names.length === 0 ? flags : [...flags, `the variable${names.length === 1 ? "" : "s"} ${names.join(", ")}`];
}

/** Where a Compose file has the settings that only a Dockerfile app saves, and the scheduled commands. */
const composeKeys: Partial<Record<SettingName, string>> = {
  buildArgs: "build.args",
  buildContext: "build.context",
  target: "build.target",
  volumes: "volumes",
  databases: "a service",
  releaseCommand: "a one-shot service",
  schedules: "x-wherry-schedules",
  releaseTimeout: "the label wherry.io/release-timeout",
  scale: "deploy.replicas",
};

/** A removal affects only the saved settings, so it does nothing to what the app's files set. */
export function unsavedSettingNotes(saved: ConversionSettings | undefined, change: SettingsChange): string[] {
  const unsavedKeys = (name: SettingName) => {
    const [entries, savedEntries] = [change[name], saved?.[name]];
    return Object.entries(isRecord(entries) ? entries : {}).flatMap(([key, value]) =>
      value === null && !(isRecord(savedEntries) && Object.hasOwn(savedEntries, key)) ? key : [],
    );
  };
  return settingNames.flatMap((name) => {
    if (name === "variables")
      return unsavedKeys(name).map(
        (key) => `note: ${key} has no saved value to remove. If .env or the Compose file sets it, remove it there`,
      );
    const [{ flag }, composeKey] = [settingRules[name], composeKeys[name]];
    if (composeKey === undefined) return [];
    const subjects =
      change[name] === null && !saved?.[name] ? [flag] : unsavedKeys(name).map((key) => `${flag} ${key}`);
    const hint = saved?.isDockerfileApp ? "" : `. If the Compose file has it, as ${composeKey}, remove it there`;
    return subjects.map((subject) => `note: ${subject} has no saved value to remove${hint}`);
  });
}
