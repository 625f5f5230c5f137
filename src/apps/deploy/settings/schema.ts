/**
 * An app's settings: what its owner sets outside its files. Saved settings, deploy requests and Git sources all have
 * these fields, and share the rules here. This module does no I/O.
 */

import { z } from "zod";
import { checkValueProblem } from "../../../kinds/networking/check_annotation.ts";
import { equalJson } from "../../../lib/json/fields.ts";
import { tlsModes } from "../../../wherry_api/networking/tls_annotation.ts";
import { parseDomainText } from "../../compose/domain_text.ts";
import { DeployError } from "../context.ts";
import { commandsProblem, databasesProblem } from "./added_services.ts";
import { domainSettingsProblem, withDomainEdits } from "./domains.ts";
import { scaleProblem } from "./service_settings.ts";
import { volumeText } from "./volume_text.ts";

const Text = z.string().max(1024);
const Values = z.record(Text, z.string());

export const AppSettings = z
  .object({
    /** The main domain, as "HOSTNAME" or "SERVICE:PORT=HOSTNAME". The Compose converter validates it. */
    host: Text,
    /** The port on which the app listens (default: from EXPOSE). */
    port: z.number().refine((port) => Number.isInteger(port) && port >= 1 && port <= 65_535, "must be 1 to 65535"),
    /** How the domains get their certificates (default: auto). */
    tls: z.enum(tlsModes),
    /** The other domains. DESIGN.md describes this and the next four settings. */
    domains: Values,
    redirects: Values,
    passwords: Values,
    allowFrom: Values,
    httpsRedirect: z.enum(["on", "off"]),
    /** The path that is requested to check the app's domains, or "off". */
    probe: Text,
    profiles: z.array(Text).max(100),
    variables: Values,
    buildArgs: Values,
    /** Relative to the deployed directory or the repository's root (default: the Dockerfile's directory). */
    buildContext: Text,
    target: Text,
    /** "SOURCE" or "SOURCE:MODE", by the path in the container. An empty source is an anonymous volume. */
    volumes: Values,
    /** The version, by the database's name. An empty version is that of the existing data, or else the default. */
    databases: Values,
    /** Runs before each new version starts. */
    releaseCommand: Text,
    /** Lines of a crontab, by "NAME" in a Dockerfile app and by "SERVICE/NAME" in a Compose project. */
    schedules: Values,
    /** How long the release command may run, as a duration such as "1h". */
    releaseTimeout: Text,
    /** The number of replicas, by service. */
    scale: Values,
    /** Whether the app's volumes are replicated, and its services leave a lost server. */
    failover: z.boolean(),
  })
  .partial();
export type AppSettings = z.infer<typeof AppSettings>;
export type SettingName = keyof AppSettings;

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
 * Behaviour that earlier versions lacked, and that changes a service's environment. An existing app gets it when the
 * related setting changes, so that an unchanged deploy restarts nothing.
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

// The first fields have the order of earlier versions, so that an unchanged deploy leaves the Secret unchanged.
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
  /** The absolute paths from which the app has been deployed. */
  directories: z.array(z.string()),
});
export type SavedSettings = z.infer<typeof SavedSettings>;

/** The settings that a conversion uses. */
export type ConversionSettings = { readonly [Name in keyof SavedSettings]?: SavedSettings[Name] | undefined };

export type AppKind = "compose" | "dockerfile" | "manifests";

export const appKindOf = (app: {
  readonly type?: "compose" | "manifests" | undefined;
  readonly isDockerfileApp?: boolean | undefined;
}): AppKind => (app.isDockerfileApp ? "dockerfile" : (app.type ?? "compose"));

interface Rule {
  readonly flag: string;
  /** Returns why the setting would have no effect, if it would have none. */
  readonly whyIneffective?: (settings: AppSettings, kind: AppKind) => string | false;
  readonly isForBuild?: true;
}

const needsDomain = "applies only to a domain: add one with --host";
const needsDockerfile = (key: string) => (_: AppSettings, kind: AppKind) =>
  kind !== "dockerfile" &&
  `applies only to an app without a Compose file: set ${key} in that file instead, or deploy only the Dockerfile (-f Dockerfile)`;

export const settingRules: Readonly<Record<SettingName, Rule>> = {
  host: { flag: "--host" },
  port: {
    flag: "--port",
    whyIneffective: ({ host }, kind) =>
      kind !== "dockerfile" &&
      (host
        ? parseDomainText(host).port !== undefined && `has no effect, because ${host} names its port: give one of them`
        : `${needsDomain}, or publish the port in the Compose file`),
  },
  tls: { flag: "--tls", whyIneffective: ({ host }) => !host && needsDomain },
  domains: { flag: "--host", whyIneffective: ({ host }) => !host && "needs a main domain: set host too" },
  redirects: { flag: "--redirect" },
  passwords: { flag: "--password" },
  allowFrom: { flag: "--allow-from" },
  httpsRedirect: { flag: "--https-redirect" },
  probe: { flag: "--probe", whyIneffective: ({ host }, kind) => !host && kind === "dockerfile" && needsDomain },
  profiles: { flag: "--profile", whyIneffective: (_, kind) => kind === "dockerfile" && "needs a Compose file" },
  variables: { flag: "--env" },
  buildArgs: { flag: "--build-arg", whyIneffective: needsDockerfile("build.args"), isForBuild: true },
  buildContext: { flag: "--build-context", whyIneffective: needsDockerfile("build.context"), isForBuild: true },
  target: { flag: "--target", whyIneffective: needsDockerfile("build.target"), isForBuild: true },
  volumes: { flag: "--volume", whyIneffective: needsDockerfile("volumes") },
  databases: { flag: "--with", whyIneffective: needsDockerfile("a service for the database") },
  releaseCommand: { flag: "--release-command", whyIneffective: needsDockerfile("a one-shot service") },
  releaseTimeout: {
    flag: "--release-timeout",
    whyIneffective: ({ releaseCommand }, kind) =>
      kind === "dockerfile" && !releaseCommand && "applies only to a release command: add one with --release-command",
  },
  scale: { flag: "--scale" },
  failover: { flag: "--failover" },
  schedules: {
    flag: "--schedule",
    whyIneffective: ({ schedules = {} }, kind) =>
      kind === "compose" &&
      Object.keys(schedules).some((key) => !key.includes("/")) &&
      "needs a service in a Compose project: write SERVICE/NAME in place of NAME",
  },
};

export const settingNames = AppSettings.keyof().options;

export const isSet = (value: SettingsChange[SettingName]): boolean =>
  typeof value === "object" ? Object.values(value ?? {}).some((entry) => entry !== null) : Boolean(value);

/** Returns only the settings among the fields of `fields`, without the empty ones. */
export function settingsOf(fields: Settings): Settings {
  const set = settingNames.filter((name) => isSet(fields[name]));
  const optIns = OptIns.keyof().options.filter((name) => fields[name]);
  return Object.fromEntries([...set, ...optIns].map((name) => [name, fields[name]]));
}

const isMap = (value: unknown): value is Readonly<Record<string, string | null>> =>
  typeof value === "object" && value !== null && !Array.isArray(value);

/**
 * Applies a change to an app's settings. `before` is undefined for a new app. A kept setting that has lost its purpose,
 * such as the TLS mode of a removed domain, is dropped. One that the change sets is left for `checkSettings` to reject.
 */
export function mergeSettings(before: Settings | undefined, requested: SettingsChange, kind: AppKind): Settings {
  const change: SettingsChange = { ...requested, ...withDomainEdits(before ?? {}, requested, kind === "dockerfile") };
  const mergedValue = (name: SettingName) => {
    const [earlier, value] = [before?.[name], change[name]];
    if (!isMap(value)) return value === undefined ? earlier : (value ?? undefined);
    const entries = Object.entries({ ...(isMap(earlier) ? earlier : {}), ...value });
    return Object.fromEntries(entries.filter(([, entry]) => entry !== null));
  };
  const merged: AppSettings = Object.fromEntries(settingNames.map((name) => [name, mergedValue(name)]));
  for (const name of settingNames)
    if (change[name] === undefined && settingRules[name].whyIneffective?.(merged, kind)) merged[name] = undefined;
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

function settingsProblem(settings: Settings, kind: AppKind): string | undefined {
  for (const name of settingNames.filter((one) => isSet(settings[one]))) {
    const { flag, whyIneffective } = settingRules[name];
    const reason =
      kind === "manifests"
        ? "cannot be added to manifests: put the setting in them, or deploy a Compose file or a Dockerfile"
        : whyIneffective?.(settings, kind);
    if (reason) return `${flag} ${reason}`;
  }
  const { port, probe, variables = {}, buildArgs = {}, buildContext = "", volumes = {} } = settings;
  const probeProblem = probe && checkValueProblem(probe);
  if (probeProblem) return `--probe ${JSON.stringify(probe)} ${probeProblem}`;
  if (/^\/|=|:\/\//.test(buildContext))
    return `--build-context ${JSON.stringify(buildContext)} is not a relative path: use a directory of the project, such as "."`;
  for (const [path, source] of Object.entries(volumes))
    if (!/^\/[^:]+$/.test(path) || !/^([./][^:]*|[A-Za-z0-9][\w.-]*)(:(ro|rw))?$|^$/.test(source))
      return `--volume ${JSON.stringify(volumeText([path, source]))} is not NAME:/PATH, ./SOURCE:/PATH or /PATH, with an optional ":ro". Use a value such as data:/var/lib/app`;
  const givenPort = settings.setsPortVariable && kind === "dockerfile" ? variables.PORT : undefined;
  if (port !== undefined && givenPort !== undefined && givenPort !== `${port}`)
    return `--port ${port} contradicts the variable PORT, which is ${JSON.stringify(givenPort)}. Give both the same value, or remove the variable with -e PORT-`;
  if (Buffer.byteLength(JSON.stringify([variables, buildArgs])) > maxVariableBytes)
    return `the variables are larger than ${maxVariableBytes / 1024} KiB. Put large values in a file or a Secret`;
  return (
    domainSettingsProblem(settings) ??
    databasesProblem(settings) ??
    scaleProblem(settings.scale) ??
    commandsProblem(settings, kind === "compose")
  );
}
