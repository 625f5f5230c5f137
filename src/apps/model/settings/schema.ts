/**
 * An app's settings: what its owner sets outside its files. Saved settings, deploy requests and Git sources all have
 * the fields of table.ts, and share the rules here. This module does no I/O.
 */

import { z } from "zod";
import { checkValueProblem } from "../../../kinds/networking/check_annotation.ts";
import { equalJson } from "../../../lib/json/fields.ts";
import { either, type Message, onlyCli, settingName, worded } from "../../../wherry_api/deploy/wording.ts";
import { DeployError } from "../api/context.ts";
import { commandsProblem, databasesProblem } from "./added_services.ts";
import { domainSettingsProblem, withDomainEdits } from "./domains.ts";
import { hasEntry } from "./entry_keys.ts";
import { limitsProblem } from "./resource_limits.ts";
import { scaleProblem } from "./service_settings.ts";
import { type AppKind, flagWords, policyTable, type SettingDefinition, settingTable, Text, Values } from "./table.ts";
import { updateOrderProblem, withNamedWeb } from "./update_order.ts";
import { volumeText } from "./volume_text.ts";

function schemaOf<Table extends Record<string, SettingDefinition>>(table: Table) {
  const shape = Object.fromEntries(Object.entries(table).map(([name, { schema }]) => [name, schema]));
  // Safe cast: the shape has the table's names.
  return z.object(shape as { [Name in keyof Table]: Table[Name]["schema"] }).partial();
}

export const AppSettings = schemaOf(settingTable);
export type AppSettings = z.infer<typeof AppSettings>;
export type SettingName = keyof AppSettings;

/** An absent field keeps what the app has. */
export const PolicySettings = schemaOf(policyTable);
export type PolicySettings = z.infer<typeof PolicySettings>;

/** The part of the policy that a Git source stores too, and sets with each commit. */
export const SourcePolicy = PolicySettings.pick({ rehearse: true });
type SourcePolicy = z.infer<typeof SourcePolicy>;
export const sourcePolicyNames = SourcePolicy.keyof().options;

/** Returns only the policy among the fields of `spec` and `change`. Unlike in other settings, false is kept. */
export function sourcePolicyOf(spec: SourcePolicy, change: SourcePolicy = {}): SourcePolicy {
  const entries = sourcePolicyNames.map((name) => [name, change[name] ?? spec[name]]);
  return Object.fromEntries(entries.filter(([, value]) => value !== undefined));
}

/** Absent settings are kept. Null removes a setting, or one entry of a map. */
export type SettingsChange = {
  [Name in SettingName]?:
    | (Exclude<AppSettings[Name], undefined> extends Record<string, string>
        ? Readonly<Record<string, string | null>>
        : AppSettings[Name])
    | null
    | undefined;
};

// Safe cast: `SettingsChange` applies the same rule to the type of each field.
export const settingsChangeShape = Object.fromEntries(
  Object.entries(AppSettings.shape).map(([name, field]) => [
    name,
    (field.unwrap() === Values ? z.record(Text, z.string().nullable()) : field).nullish(),
  ]),
) as unknown as { [Name in SettingName]: z.ZodOptional<z.ZodType<Exclude<SettingsChange[Name], undefined>>> };

/**
 * Behaviour that was added later, and that changes a service's environment. An existing app gets it when the related
 * setting changes, so that an unchanged deploy restarts nothing.
 */
export const OptIns = z
  .object({
    /** A Dockerfile app gets the variable PORT. */
    setsPortVariable: z.boolean(),
    /** The variables also reach the services that have `env_file: .env`. */
    extendsDotEnv: z.boolean(),
  })
  .partial();

export const Settings = AppSettings.extend(OptIns.shape);
export type Settings = z.infer<typeof Settings>;

/** What the last deploy of an app without a Dockerfile has chosen. See ../../dockerfiles/DESIGN.md. */
export const Detected = z.object({
  language: z.string(),
  version: z.string().regex(/^\d+(\.\d+)*$/),
  start: z.object({ basis: z.string(), command: z.string() }).optional(),
  /** True if no start script of package.json runs. Without it, a development server that has run keeps running. */
  ignoresStartScript: z.boolean().optional(),
  /** Follows the error of a build or of a first start. */
  versionAdvice: z.string().optional(),
  /** True if the app began as Laravel on SQLite without a volume, and so has got one. */
  hasDefaultStorage: z.boolean().optional(),
  /** True if the URL of `--with postgres` has `sslmode=disable`. */
  disablesPostgresTls: z.boolean().optional(),
});
export type Detected = z.infer<typeof Detected>;

// The first fields have the order in which 0.2.1 stored them, so that an unchanged deploy leaves the Secret unchanged.
export const SavedSettings = z.object({
  host: Settings.shape.host,
  /**
   * The Compose service that `host` was last routed to. It is saved so that the domain stays with this service when
   * profiles or services are added.
   */
  hostService: z.string().optional(),
  ...Settings.pick({ port: true, tls: true }).shape,
  variables: z.record(z.string(), z.string()),
  /** True if the variables came from --env-file, which replaces .env as it does in Docker Compose. */
  ignoresDotEnv: z.boolean().optional(),
  /** The paths of --file, relative to the deployed directory. */
  files: z.array(z.string()).optional(),
  ...Settings.omit({ host: true, port: true, tls: true, variables: true }).shape,
  isDockerfileApp: z.boolean().optional(),
  detected: Detected.optional(),
  /** The absolute paths from which the app has been deployed. */
  directories: z.array(z.string()),
});
export type SavedSettings = z.infer<typeof SavedSettings>;

/** The settings that a conversion uses. */
export type ConversionSettings = { readonly [Name in keyof SavedSettings]?: SavedSettings[Name] | undefined };

export const appKindOf = (app: {
  readonly type?: "compose" | "manifests" | undefined;
  readonly isDockerfileApp?: boolean | undefined;
}): AppKind => (app.isDockerfileApp ? "dockerfile" : (app.type ?? "compose"));

export const settingNames = AppSettings.keyof().options;

export const isSet = (value: SettingsChange[SettingName]): boolean =>
  typeof value === "object" ? Object.values(value ?? {}).some((entry) => entry !== null) : Boolean(value);

/** Returns only the settings among the fields of `fields`, without the empty ones. */
export function settingsOf(fields: Settings): Settings {
  const set = settingNames.filter((name) => isSet(fields[name]));
  const optIns = OptIns.keyof().options.filter((name) => fields[name]);
  return Object.fromEntries([...set, ...optIns].map((name) => [name, fields[name]]));
}

export const isMap = (value: unknown): value is Readonly<Record<string, string | null>> =>
  typeof value === "object" && value !== null && !Array.isArray(value);

/**
 * Applies a change to an app's settings. `before` is undefined for a new app. A kept setting that has lost its purpose,
 * such as the TLS mode of a removed domain, is dropped. One that the change sets is left for `checkSettings` to reject.
 */
export function mergeSettings(before: Settings | undefined, requested: SettingsChange, kind: AppKind): Settings {
  const change: SettingsChange = { ...requested, ...withDomainEdits(before ?? {}, requested, kind === "dockerfile") };
  const normalised = (name: SettingName, value: SettingsChange[SettingName]) =>
    name === "updateOrder" && kind === "dockerfile" && isMap(value) ? withNamedWeb(value) : value;
  const mergedValue = (name: SettingName) => {
    const earlier = normalised(name, before?.[name]);
    const value = normalised(name, change[name]);
    if (!isMap(value)) return value === undefined ? earlier : (value ?? undefined);
    const kept = isMap(earlier) ? earlier : {};
    const respelled = Object.keys(kept).filter((old) => hasEntry(name, value, old));
    const entries = Object.entries({ ...kept, ...Object.fromEntries(respelled.map((key) => [key, null])), ...value });
    return Object.fromEntries(entries.filter(([, entry]) => entry !== null));
  };
  const merged: AppSettings = Object.fromEntries(settingNames.map((name) => [name, mergedValue(name)]));
  for (const name of settingNames)
    if (change[name] === undefined && settingTable[name].whyIneffective?.(merged, kind)) merged[name] = undefined;
  // The table cannot tell whether a timeout has a command, because that may be in a Procfile.
  if (before?.releaseCommand && !merged.releaseCommand && !change.releaseTimeout) merged.releaseTimeout = undefined;
  return withOptIns(before, merged);
}

/** Returns `after` with the opt-ins of `before`, and those that the difference between the two enables. */
export function withOptIns(before: Settings | undefined, after: Settings): Settings {
  const changed = changedSettings(before ?? {}, after);
  return settingsOf({
    ...after,
    setsPortVariable: before === undefined || before.setsPortVariable || changed.includes("port"),
    extendsDotEnv: before === undefined || before.extendsDotEnv || changed.includes("variables"),
  });
}

export const changedSettings = (before: Settings, after: Settings): SettingName[] =>
  settingNames.filter((name) => !equalJson(settingsOf(before)[name], settingsOf(after)[name]));

const maxVariableBytes = 128 * 1024;

/** Throws DeployError if a setting is invalid, would have no effect, or contradicts another. */
export function checkSettings(settings: Settings, kind: AppKind): void {
  const problem = settingsProblem(settings, kind);
  if (problem !== undefined) throw new DeployError(problem);
}

function settingsProblem(settings: Settings, kind: AppKind): Message | undefined {
  for (const name of settingNames.filter((one) => isSet(settings[one]))) {
    const { flag, whyIneffective, title = flagWords(settingTable[name]) } = settingTable[name];
    const reason =
      kind === "manifests"
        ? "cannot be added to manifests: put the setting in them, or deploy a Compose file or a Dockerfile"
        : whyIneffective?.(settings, kind);
    if (reason) return worded`${either(flag, `the setting "${title}"`)} ${reason}`;
  }
  // With `whyIneffective`, --no-failover would drop this protection silently.
  if (settings.syncWrites && !settings.failover)
    return worded`${settingName("--sync-writes")} needs failover, which keeps the copy on a second server. ${either("Deploy with --failover, or with --no-sync-writes", "Turn failover on")}`;
  const { port, probe, variables = {}, buildArgs = {}, buildContext = "", volumes = {} } = settings;
  const probeProblem = probe && checkValueProblem(probe);
  if (probeProblem) return worded`${settingName("--probe")} ${JSON.stringify(probe)} ${probeProblem}`;
  if (/^\/|=|:\/\//.test(buildContext))
    return worded`${settingName("--build-context")} ${JSON.stringify(buildContext)} is not a relative path: use a directory of the project, such as "."`;
  for (const [path, source] of Object.entries(volumes))
    if (!/^\/[^:]+$/.test(path) || !/^([./][^:]*|[A-Za-z0-9][\w.-]*)(:(ro|rw))?$|^$/.test(source))
      return worded`${settingName("--volume")} ${JSON.stringify(volumeText([path, source]))} ${either('is not NAME:/PATH, ./SOURCE:/PATH or /PATH, with an optional ":ro". Use a value such as data:/var/lib/app', "needs an absolute path without a colon, and a name of letters, digits, dots, hyphens and underscores")}`;
  const givenPort = settings.setsPortVariable && kind === "dockerfile" ? variables.PORT : undefined;
  if (port !== undefined && givenPort !== undefined && givenPort !== `${port}`)
    return worded`${settingName("--port")} ${port} contradicts the variable PORT, which is ${JSON.stringify(givenPort)}. Give both the same value, or remove the variable${onlyCli(" with -e PORT-")}`;
  if (Buffer.byteLength(JSON.stringify([variables, buildArgs])) > maxVariableBytes)
    return `the variables are larger than ${maxVariableBytes / 1024} KiB. Put large values in a file or a Secret`;
  return (
    domainSettingsProblem(settings) ??
    databasesProblem(settings) ??
    scaleProblem(settings.scale) ??
    updateOrderProblem(settings.updateOrder) ??
    limitsProblem(settings) ??
    commandsProblem(settings, kind === "compose")
  );
}
