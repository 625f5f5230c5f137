/** How a command's settings are read: flags, variables, a file. What each of them means is the command's affair. */
import { z } from "zod";
import { didYouMean } from "../../cli/nearest.ts";

/** One setting of a command that runs: a flag, an environment variable WHERRY_NAME and a key of the configuration file. */
export interface Setting {
  readonly name: string;
  /** What stands behind it in the help; "": a switch, which needs nothing behind it. */
  readonly value: string;
  readonly help: string;
}

interface SettingsOf {
  readonly command: string;
  /** In the order in which `--help` shows them. */
  readonly settings: readonly Setting[];
}

/** A mistake in a flag, a variable or the file; the command exits with 2. */
export class ConfigError extends Error {
  override readonly name = "ConfigError";
}

/** All is right but the machine's network, which comes by itself: whoever starts the command waits. */
export class NoAddressYet extends Error {
  override readonly name = "NoAddressYet";

  constructor() {
    super("this machine has no IPv4 address yet that others can reach");
  }
}

export const ipv4 = z.ipv4({ error: "must be an IPv4 address such as 192.0.2.7" });
export const port = z.coerce
  .number({ error: "must be a port number" })
  .int("must be a whole number")
  .min(1, "must be at least 1")
  .max(65535, "must be at most 65535");
const label = "[a-z0-9]([-a-z0-9]*[a-z0-9])?";
export const dnsLabel = z.string().regex(new RegExp(`^(?=.{1,63}$)${label}(\\.${label})*$`), {
  error: "must be lower-case letters, digits, '-' or '.', at most 63 characters (RFC 1123)",
});

/** A host may have a name that no Node can have, as my_server: the nearest one that can be, "my-server". */
export function validName(hostName: string): string {
  const labels = hostName
    .toLowerCase()
    .slice(0, 63)
    .split(".")
    .map((text) => text.replace(/[^a-z0-9]/g, "-").replace(/^-+|-+$/g, ""));
  return labels.filter((text) => text !== "").join(".") || "node";
}

export const absolutePath = z.string().startsWith("/", "must be an absolute path");

/** Without a port it is 6443, where servers listen unless told otherwise: not https's own, where hardly one does. */
export const serverUrl = z
  .url({ protocol: /^https$/, error: "must be a URL such as https://192.0.2.7:6443" })
  .transform((url) => url.replace(/\/+$/, ""))
  .transform((url) => (/^https:\/\/[^/]+:\d+(\/|$)/.test(url) ? url : url.replace(/^https:\/\/[^/]+/, "$&:6443")));
export const token = z.string().min(16, "must have at least 16 characters");
export const logLevel = z.enum(["debug", "info", "warn", "error"]).default("info");
export const logFormat = z.enum(["text", "json"]).default("text");
export const logSettings: readonly Setting[] = [
  { name: "log-level", value: "LEVEL", help: "debug, info, warn or error (info)" },
  { name: "log-format", value: "FORMAT", help: "text or json (text)" },
];

/** Several, in one text with commas between them, or as a list of the file. */
export const listed = z.union([
  z.string().transform((text) => text.split(",").filter((part) => part !== "")),
  z.array(z.string()),
]);

export const configSetting: Setting = {
  name: "config",
  value: "FILE",
  help: "YAML with the same keys as these flags",
};
export const serverSetting: Setting = {
  name: "server",
  value: "URL",
  help: "a server of the cluster to join, https://ADDRESS:6443; later starts look there for servers that have moved",
};

/** Of every member of the cluster, with data or without. */
export const memberShapes = {
  config: z.string().optional(),
  server: serverUrl.optional(),
  token: token.optional(),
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
}

function variableOf(name: string): string {
  return `WHERRY_${name.toUpperCase().replaceAll("-", "_")}`;
}

function unknownSetting({ command, settings }: SettingsOf, given: string, shown: string): ConfigError {
  const names = settings.map(({ name }) => name);
  return new ConfigError(`unknown setting ${shown}${didYouMean(given, names)} (all of them: wherry ${command} --help)`);
}

const repeatable: ReadonlySet<string> = new Set([
  "disable",
  "dns-forward",
  "load-balancer-pool",
  "ingress-trusted-proxies",
  "ingress-proxy-protocol-from",
]);

function fromFlags(of: SettingsOf, argv: readonly string[]): Record<string, unknown> {
  const values: Record<string, unknown> = {};
  for (let at = 0; at < argv.length; at++) {
    const word = argv[at] ?? "";
    const match = /^--([^=]+)(?:=([\s\S]*))?$/.exec(word);
    if (!match)
      throw new ConfigError(
        `unexpected argument "${word}": wherry ${of.command} takes only flags; see wherry ${of.command} --help`,
      );
    const name = match[1] ?? "";
    const setting = of.settings.find((one) => one.name === name);
    if (setting === undefined) throw unknownSetting(of, name, `--${name}`);
    const value = match[2] ?? (setting.value === "" ? "true" : argv[++at]);
    if (value === undefined) throw new ConfigError(`--${name} needs a value; see wherry ${of.command} --help`);
    // Some may be given several times; of other flags the last one counts.
    values[name] = repeatable.has(name) && typeof values[name] === "string" ? `${values[name]},${value}` : value;
  }
  return values;
}

function fromEnvironment(
  { settings }: SettingsOf,
  environment: SettingSources["environment"],
): Record<string, unknown> {
  const values: Record<string, unknown> = {};
  for (const { name } of settings) {
    const value = environment[variableOf(name)];
    if (value !== undefined && value !== "") values[name] = value;
  }
  return values;
}

function fromFile(of: SettingsOf, path: string, readYaml: SettingSources["readYaml"]): Record<string, unknown> {
  let content: unknown;
  try {
    content = readYaml(path);
  } catch (cause) {
    const why = cause instanceof Error ? cause.message : String(cause);
    throw new ConfigError(`cannot read the configuration file ${path}: ${why}`, { cause });
  }
  if (content === null || content === undefined) return {};
  const record = z.record(z.string(), z.unknown()).safeParse(content);
  if (!record.success) throw new ConfigError(`the configuration file ${path} must hold keys and values`);
  for (const name of Object.keys(record.data))
    if (!of.settings.some((setting) => setting.name === name)) throw unknownSetting(of, name, `"${name}" in ${path}`);
  return record.data;
}

/** A flag wins over a variable, a variable over the file, the file over the default. Throws ConfigError. */
export function readSettings<T>(
  of: SettingsOf,
  schema: z.ZodType<T>,
  sources: SettingSources,
): { readonly values: T; readonly sourceOf: (name: string) => string } {
  const flags = fromFlags(of, sources.argv);
  const variables = fromEnvironment(of, sources.environment);
  const path = flags.config ?? variables.config;
  const file = typeof path === "string" ? fromFile(of, path, sources.readYaml) : {};
  const merged: Record<string, unknown> = { ...file, ...variables, ...flags };
  const sourceOf = (name: string) =>
    name in flags ? `--${name}` : name in variables ? variableOf(name) : `"${name}" in ${String(path)}`;
  const parsed = schema.safeParse(merged);
  if (parsed.success) return { values: parsed.data, sourceOf };
  const texts = parsed.error.issues.map((issue) => {
    const name = String(issue.path[0] ?? "");
    // Nothing secret: no token, and no password in a URL.
    const shown = name === "token" ? "" : ` ${JSON.stringify(merged[name])?.replace(/\/\/[^/@]*@/g, "//...@")}`;
    return `${sourceOf(name)}${shown} ${issue.message}`;
  });
  throw new ConfigError(texts.join("; "));
}

export function flagLines(settings: readonly Setting[]): string[] {
  const width = Math.max(...settings.map(({ name, value }) => name.length + value.length)) + 5;
  return settings.map(({ name, value, help }) => `  ${`--${name} ${value}`.padEnd(width)} ${help}`);
}
