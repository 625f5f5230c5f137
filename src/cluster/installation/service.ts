/** Reads how systemd starts a node: the unit, its drop-ins, its environment files and its configuration file. */
import { type DiskReader, readText } from "./files.ts";
import { expandArguments, parseEnvironmentFile, serviceDirectives, splitArguments } from "./systemd_syntax.ts";

/** Describes one of Wherry's two systemd services: the node, or the witness (a Raft member that only votes). */
export interface ServiceKind {
  readonly unit: string;
  /** The Wherry subcommand that the unit runs. */
  readonly command: string;
  readonly defaultDataDir: string;
  readonly environmentFile: string;
  /** The location of the pointer file, a one-line file that records which data directory this service uses. */
  readonly pointerFile: string;
}

export const nodeService: ServiceKind = {
  unit: "wherry.service",
  command: "up",
  defaultDataDir: "/var/lib/wherry",
  environmentFile: "/etc/default/wherry",
  pointerFile: "/etc/wherry/node",
};

export const witnessService: ServiceKind = {
  unit: "wherry-witness.service",
  command: "witness",
  defaultDataDir: "/var/lib/wherry-witness",
  environmentFile: "/etc/default/wherry-witness",
  pointerFile: "/etc/wherry/witness",
};

export type Settings = Readonly<Record<string, string>>;

export interface SystemdService {
  readonly executable: string;
  /** The paths of the unit file, its drop-ins and its environment files. Missing files are omitted. */
  readonly files: readonly string[];
  /** The paths from all EnvironmentFile directives, including those of missing files. */
  readonly environmentFiles: readonly string[];
  readonly environment: Readonly<Record<string, string>>;
  /** The settings from ExecStart and the environment variables, by flag name. They are not validated. */
  readonly explicitSettings: Settings;
  /** The effective settings: those in the configuration file, overridden by `explicitSettings`. */
  readonly settings: Settings;
}

/** The directories that contain unit files, in systemd's order of precedence. */
const unitDirectories = ["/etc", "/run", "/usr/local/lib", "/lib", "/usr/lib"].map((base) => `${base}/systemd/system`);

export function environmentVariableOf(name: string): string {
  return `WHERRY_${name.toUpperCase().replaceAll("-", "_")}`;
}

/** Formats a value from a configuration file as it would be written in a flag. */
export function settingText(value: unknown): string {
  return Array.isArray(value) ? value.join(",") : String(value);
}

/** Reads the service's definition. Returns undefined if the unit is not installed, or does not run `kind.command`. */
export async function readService(disk: DiskReader, kind: ServiceKind): Promise<SystemdService | undefined> {
  const files = await unitFiles(disk, kind.unit);
  const directives: [string, string][] = [];
  for (const path of files) directives.push(...serviceDirectives((await readText(disk, path)) ?? ""));
  // Returns all values of a directive. As in systemd, an empty assignment such as "ExecStart=" discards the earlier
  // values.
  const valuesOf = (name: string) => {
    const values = directives.filter(([key]) => key === name).map(([, value]) => value);
    return values.slice(values.lastIndexOf("") + 1);
  };
  const environment: Record<string, string> = {};
  for (const item of valuesOf("Environment").flatMap(splitArguments))
    environment[item.split("=")[0] ?? ""] = item.slice(item.indexOf("=") + 1);
  const environmentFiles = valuesOf("EnvironmentFile").map((path) => path.replace(/^-/, ""));
  for (const path of environmentFiles) {
    const text = await readText(disk, path);
    if (text !== undefined) files.push(path);
    Object.assign(environment, parseEnvironmentFile(text ?? ""));
  }
  const args = expandArguments(splitArguments(valuesOf("ExecStart")[0] ?? ""), environment);
  // The Wherry executable may not be the first argument, because ExecStart may use a wrapper such as nice.
  const commandIndex = args.indexOf(kind.command, 1);
  const executable = args[commandIndex - 1]?.replace(/^[-@:+!]+/, "");
  if (executable === undefined) return undefined;
  const explicitSettings = {
    ...settingsInEnvironment(environment),
    ...settingsInArguments(args.slice(commandIndex + 1)),
  };
  const settings = { ...(await settingsInFile(disk, explicitSettings.config)), ...explicitSettings };
  if (environment.DOCKER_HOST && kind === nodeService && settings["docker-host"] === undefined)
    explicitSettings["docker-host"] = settings["docker-host"] = environment.DOCKER_HOST;
  return { executable, files, environmentFiles, environment, explicitSettings, settings };
}

/** The settings that the service has, or will get from its environment file once its unit is installed. */
export async function readServiceSettings(disk: DiskReader, kind: ServiceKind): Promise<Settings> {
  const service = await readService(disk, kind);
  if (service !== undefined) return service.settings;
  const settings = settingsInEnvironment(parseEnvironmentFile((await readText(disk, kind.environmentFile)) ?? ""));
  return { ...(await settingsInFile(disk, settings.config)), ...settings };
}

/** Reads the pointer file. Returns the data directory that the service last used or was set up to use. */
export async function readDataDirPointer(disk: DiskReader, kind: ServiceKind): Promise<string | undefined> {
  const path = (await readText(disk, kind.pointerFile))?.trim();
  return path?.startsWith("/") ? path : undefined;
}

async function unitFiles(disk: DiskReader, unit: string): Promise<string[]> {
  const paths = unitDirectories.map((directory) => `${directory}/${unit}`);
  const found = await Promise.all(paths.map((path) => disk.exists(path)));
  const main = paths[found.indexOf(true)];
  if (main === undefined) return [];
  const dropIns = new Map<string, string>();
  for (const path of paths)
    for (const name of await disk.list(`${path}.d`).catch(() => []))
      if (name.endsWith(".conf") && !dropIns.has(name)) dropIns.set(name, `${path}.d/${name}`);
  return [main, ...[...dropIns].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, path]) => path)];
}

function settingsInEnvironment(environment: Readonly<Record<string, string>>): Settings {
  const variables = Object.entries(environment).filter(([name, value]) => name.startsWith("WHERRY_") && value !== "");
  return Object.fromEntries(
    variables.map(([name, value]) => [name.slice("WHERRY_".length).toLowerCase().replaceAll("_", "-"), value]),
  );
}

/** The settings whose flags may be repeated. If any other flag is repeated, the last value wins. */
export const repeatableSettings: ReadonlySet<string> = new Set([
  "disable",
  "dns-forward",
  "tls-san",
  "node-external-ip",
  "node-label",
  "node-taint",
  "restore-map-node",
  "load-balancer-pool",
  "ingress-trusted-proxies",
  "ingress-proxy-protocol-from",
]);

function settingsInArguments(args: readonly string[]): Settings {
  const settings: Record<string, string> = {};
  for (const [index, argument] of args.entries()) {
    const [, name, inline] = /^--([^=]+)(?:=([\s\S]*))?$/.exec(argument) ?? [];
    if (name === undefined) continue;
    const next = args[index + 1];
    const value = inline ?? (next === undefined || next.startsWith("--") ? "true" : next);
    // The values of k3s's --kubelet-arg and --kube-apiserver-arg can contain commas.
    const separator = repeatableSettings.has(name) ? "," : /^kube.*-arg$/.test(name) ? "\n" : undefined;
    settings[name] = separator !== undefined && name in settings ? settings[name] + separator + value : value;
  }
  return settings;
}

async function settingsInFile(disk: DiskReader, path: string | undefined): Promise<Settings> {
  const text = path?.startsWith("/") ? await readText(disk, path) : undefined;
  if (text === undefined) return {};
  const { parseDocument } = await import("yaml");
  // Ignore syntax errors, and use whatever can be parsed. The node itself reports a malformed file when it starts.
  const content: unknown = parseDocument(text).toJS();
  if (typeof content !== "object" || content === null) return {};
  return Object.fromEntries(Object.entries(content).map(([name, value]) => [name, settingText(value)]));
}
