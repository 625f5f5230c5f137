/**
 * Reads the settings of `wherry up` and `wherry witness` from flags, environment variables and a file. A witness is a
 * Raft member that votes but stores no cluster data.
 */
import { z } from "zod";
import { renderHelp, withDefault } from "../../cli/help/render.ts";
import { textWidth } from "../../cli/output/word_wrap.ts";
import { didYouMean } from "../../cli/suggestions.ts";
import {
  environmentVariableOf,
  repeatableSettings,
  type Settings,
  settingText,
} from "../../cluster/installation/service.ts";

/** A setting can be given as a flag, as an environment variable (WHERRY_NAME) or as a key in the configuration file. */
export interface Setting {
  readonly name: string;
  /** The placeholder for its value in the help; "" for a boolean flag. */
  readonly value: string;
  readonly help: string;
  /**
   * The default value as a user would type it, with DATA-DIR standing for the data directory. A test checks that this
   * text matches the schema's default.
   */
  readonly default?: string;
  /** Describes a default that is not a fixed value. */
  readonly defaultDescription?: string;
}

/**
 * Describes a long-running command. Its `--help` and docs/reference/configuration.md are generated from this
 * description.
 */
export interface ServerCommand {
  readonly name: string;
  readonly usage: string;
  readonly description: string;
  readonly groups: readonly { readonly title: string; readonly settings: readonly Setting[] }[];
  readonly notes: readonly string[];
  readonly example: string;
  /** Another program's flags, by name. They are read from flags and from the file. */
  readonly aliases?: ReadonlyMap<string, Alias>;
}

export interface Alias {
  readonly isBoolean?: true;
  /** Returns the settings that the value stands for, or the rest of an error message that starts with the flag. */
  translate(value: string): Settings | string;
}

export const settingsOf = ({ groups }: ServerCommand): Setting[] => groups.flatMap(({ settings }) => settings);

/** An invalid flag, variable or configuration file; the command exits with 2. */
export class ConfigError extends Error {
  override readonly name = "ConfigError";
}

/** The settings are valid, but the host's network is not up yet. The caller waits and retries. */
export class NoAddressYet extends Error {
  override readonly name = "NoAddressYet";

  constructor(message = "this host has no reachable IPv4 address yet") {
    super(message);
  }
}

export const ipv4 = z.ipv4({ error: "must be an IPv4 address such as 192.0.2.7" });
export const port = z.coerce
  .number({ error: "must be a port number" })
  .int("must be a whole number")
  .min(1, "must be at least 1")
  .max(65535, "must be at most 65535");
const labelPattern = "[a-z0-9]([-a-z0-9]*[a-z0-9])?";
export const dnsNameSchema = z.string().regex(new RegExp(`^(?=.{1,63}$)${labelPattern}(\\.${labelPattern})*$`), {
  error: "must be lower-case letters, digits, '-' or '.', at most 63 characters (RFC 1123)",
});

/** Converts a hostname into a valid Node name, such as "my_server" into "my-server". */
export function toNodeName(hostName: string): string {
  const labels = hostName
    .toLowerCase()
    .slice(0, 63)
    .split(".")
    .map((text) => text.replace(/[^a-z0-9]/g, "-").replace(/^-+|-+$/g, ""));
  return labels.filter((text) => text !== "").join(".") || "node";
}

export const absolutePathSchema = z.string().startsWith("/", "must be an absolute path");

/** The schema of a server URL. A missing port defaults to 6443, the API server's default, rather than to 443. */
export const serverUrlSchema = z
  .url({ protocol: /^https$/, error: "must be a URL such as https://192.0.2.7:6443" })
  .transform((url) => url.replace(/\/+$/, ""))
  .transform((url) => (/^https:\/\/[^/]+:\d+(\/|$)/.test(url) ? url : url.replace(/^https:\/\/[^/]+/, "$&:6443")));
export const tokenSchema = z.string().min(16, "must have at least 16 characters");
export const logLevel = z.enum(["debug", "info", "warn", "error"]).default("info");
export const logFormat = z.enum(["text", "json"]).default("text");
export const logSettings: readonly Setting[] = [
  { name: "log-level", value: "LEVEL", help: "Minimum level to log: debug, info, warn or error", default: "info" },
  { name: "log-format", value: "FORMAT", help: "Log format: text or json", default: "text" },
];

/** A list, given as a comma-separated string or as a YAML sequence. */
export const stringList = z.union([
  z.string().transform((text) => text.split(",").filter((part) => part !== "")),
  z.array(z.string()),
]);

export const configSetting: Setting = {
  name: "config",
  value: "FILE",
  help: "YAML configuration file, with flag names as keys",
};
export const serverSetting: Setting = {
  name: "server",
  value: "URL",
  help: "Join the cluster of the server at https://ADDRESS:6443; on later starts, also used to find servers whose address has changed",
};

/** The schemas of the settings that `wherry up` and `wherry witness` share. */
export const sharedSettingSchemas = {
  config: z.string().optional(),
  server: serverUrlSchema.optional(),
  token: tokenSchema.optional(),
  "bind-address": ipv4.default("0.0.0.0"),
  "peer-port": port.default(2380),
  "log-level": logLevel,
  "log-format": logFormat,
};

export interface SettingSources {
  readonly argv: readonly string[];
  readonly environment: Readonly<Record<string, string | undefined>>;
  /** Reads and parses the YAML file. Throws when it cannot be read. */
  readonly readYaml: (path: string) => unknown;
  /** Values that replace the built-in defaults. They come from a restored backup. */
  readonly defaults?: Readonly<Record<string, string>>;
  /**
   * The settings of the Wherry system service that is installed on this host. This process inherits them, unless it
   * sets its own values.
   */
  readonly inherited?: { readonly source: string; readonly values: Settings } | undefined;
}

function unknownSettingError(command: ServerCommand, settingName: string, displayName: string): ConfigError {
  const names = settingsOf(command).map(({ name }) => name);
  return new ConfigError(
    `unknown setting ${displayName}${didYouMean(settingName, names)} (see wherry ${command.name} --help)`,
  );
}

/**
 * Adds a setting to `values`, or the settings that it is an alias of. Returns a problem if it cannot. Repeatable
 * settings accumulate. For any other setting, the last value wins.
 */
function addSetting(
  command: ServerCommand,
  values: Record<string, unknown>,
  name: string,
  value: unknown,
): string | undefined {
  const add = (key: string, added: unknown) => {
    values[key] = repeatableSettings.has(key) && key in values ? `${settingText(values[key])},${added}` : added;
  };
  const alias = command.aliases?.get(name);
  if (alias === undefined) return void add(name, value);
  for (const text of (Array.isArray(value) ? value.join("\n") : String(value)).split("\n")) {
    const translated = alias.translate(text);
    if (typeof translated === "string") return translated;
    for (const entry of Object.entries(translated)) add(...entry);
  }
  return undefined;
}

const isKnown = (command: ServerCommand, name: string) =>
  command.aliases?.has(name) === true || settingsOf(command).some((setting) => setting.name === name);

function fromFlags(command: ServerCommand, argv: readonly string[]): Record<string, unknown> {
  const values: Record<string, unknown> = {};
  for (let index = 0; index < argv.length; index++) {
    const argument = argv[index] ?? "";
    const match = /^--([^=]+)(?:=([\s\S]*))?$/.exec(argument);
    const shortFlag = /^-\w(?==|$)/.exec(argument)?.[0];
    const advice = shortFlag === undefined ? undefined : command.aliases?.get(shortFlag)?.translate("true");
    if (typeof advice === "string") throw new ConfigError(`${shortFlag} ${advice}`);
    if (!match)
      throw new ConfigError(
        `unexpected argument "${argument}": wherry ${command.name} takes only flags; see wherry ${command.name} --help`,
      );
    const name = match[1] ?? "";
    const setting = settingsOf(command).find((candidate) => candidate.name === name);
    if (!isKnown(command, name)) throw unknownSettingError(command, name, `--${name}`);
    const isBoolean = setting?.value === "" || command.aliases?.get(name)?.isBoolean;
    const value = match[2] ?? (isBoolean ? "true" : argv[++index]);
    if (value === undefined) throw new ConfigError(`--${name} needs a value; see wherry ${command.name} --help`);
    const problem = addSetting(command, values, name, value);
    if (problem !== undefined) throw new ConfigError(`--${name} ${problem}`);
  }
  return values;
}

function fromEnvironment(command: ServerCommand, environment: SettingSources["environment"]): Record<string, unknown> {
  const values: Record<string, unknown> = {};
  for (const { name } of settingsOf(command)) {
    const value = environment[environmentVariableOf(name)];
    if (value !== undefined && value !== "") addSetting(command, values, name, value);
  }
  return values;
}

function fromFile(command: ServerCommand, path: string, readYaml: SettingSources["readYaml"]): Record<string, unknown> {
  let content: unknown;
  try {
    content = readYaml(path);
  } catch (cause) {
    const reason = cause instanceof Error ? cause.message : String(cause);
    throw new ConfigError(`cannot read the configuration file ${path}: ${reason}`, { cause });
  }
  if (content === null || content === undefined) return {};
  const record = z.record(z.string(), z.unknown()).safeParse(content);
  if (!record.success) throw new ConfigError(`the configuration file ${path} must be a YAML mapping of keys to values`);
  const values: Record<string, unknown> = {};
  for (const [name, value] of Object.entries(record.data)) {
    if (!isKnown(command, name)) throw unknownSettingError(command, name, `"${name}" in ${path}`);
    const problem = addSetting(command, values, name, value);
    if (problem !== undefined) throw new ConfigError(`"${name}" in ${path} ${problem}`);
  }
  return values;
}

/**
 * Returns the settings from this process's own flags and environment variables. Throws ConfigError for an invalid flag.
 */
export function flagAndEnvSettings(command: ServerCommand, { argv, environment }: SettingSources): Settings {
  const values = { ...fromEnvironment(command, environment), ...fromFlags(command, argv) };
  return Object.fromEntries(Object.entries(values).map(([name, value]) => [name, settingText(value)]));
}

/**
 * Returns the explicitly configured settings, with their values in flag syntax. Throws ConfigError if they cannot be
 * read.
 */
export function givenSettings(command: ServerCommand, sources: SettingSources): Settings {
  const { values } = readSettings(command, z.record(z.string(), z.unknown()), sources);
  return Object.fromEntries(Object.entries(values).map(([name, value]) => [name, settingText(value)]));
}

/**
 * Merges the settings and validates them against `schema`. Flags override environment variables, variables override the
 * file, and the file overrides the defaults. In the result, `givenNames` lists the names that were set, and `sourceOf`
 * describes where a setting came from. Throws ConfigError if a setting is invalid.
 */
export function readSettings<T>(
  command: ServerCommand,
  schema: z.ZodType<T>,
  sources: SettingSources,
): { readonly values: T; readonly givenNames: readonly string[]; readonly sourceOf: (name: string) => string } {
  const flags = fromFlags(command, sources.argv);
  const variables = fromEnvironment(command, sources.environment);
  const inherited: Record<string, unknown> = {};
  for (const [name, value] of Object.entries(sources.inherited?.values ?? {}))
    if (isKnown(command, name)) addSetting(command, inherited, name, value);
  const ownConfigPath = flags.config ?? variables.config;
  const path = ownConfigPath ?? inherited.config;
  const file = typeof path === "string" ? fromFile(command, path, sources.readYaml) : {};
  // The precedence of the file depends on who set --config:
  // - The installed service set it: the service's settings override the file.
  // - This process set it: the file overrides the service's settings.
  const fileAndInherited = ownConfigPath === undefined ? { ...file, ...inherited } : { ...inherited, ...file };
  const merged: Record<string, unknown> = { ...sources.defaults, ...fileAndInherited, ...variables, ...flags };
  const storedSourceOf = (name: string) =>
    name in inherited && fileAndInherited[name] === inherited[name]
      ? `the settings of ${sources.inherited?.source}`
      : name in file
        ? String(path)
        : "the restored backup";
  const sourceOf = (name: string) =>
    name in flags
      ? `--${name}`
      : name in variables
        ? environmentVariableOf(name)
        : `"${name}" in ${storedSourceOf(name)}`;
  const parsed = schema.safeParse(merged);
  if (parsed.success) return { values: parsed.data, givenNames: Object.keys(merged), sourceOf };
  const texts = parsed.error.issues.map((issue) => {
    const name = String(issue.path[0] ?? "");
    // Never print a token, or a password in a URL.
    const quotedValue = name === "token" ? "" : ` ${JSON.stringify(merged[name])?.replace(/\/\/[^/@]*@/g, "//...@")}`;
    return `${sourceOf(name)}${quotedValue} ${issue.message}`;
  });
  throw new ConfigError(texts.join("; "));
}

export function flagUsage({ name, value }: Setting): string {
  return `--${name} ${value}`.trimEnd();
}

export function settingHelp({ name, help }: Setting): string {
  return repeatableSettings.has(name) ? `${help}; repeatable` : help;
}

/**
 * Renders the command's `--help`. `columns` is the width of the terminal, or undefined if the output is not a terminal.
 */
export function serverHelp(command: ServerCommand, columns: number | undefined): string {
  const { usage, description, groups, notes, example } = command;
  const item = (setting: Setting) => ({
    term: flagUsage(setting),
    text: withDefault(settingHelp(setting), setting.default ?? setting.defaultDescription),
  });
  const sourcesNote =
    "Each flag is also an environment variable (--data-dir is WHERRY_DATA_DIR) and a key in the --config file " +
    "(data-dir). Flags override variables, and variables override the file.";
  const sections = groups.map(({ title, settings }) => ({ title, items: settings.map(item) }));
  const width = textWidth({ size: () => (columns ? { columns } : undefined) });
  return renderHelp({ usage, description, sections, notes: [sourcesNote, ...notes], examples: [example] }, width);
}
