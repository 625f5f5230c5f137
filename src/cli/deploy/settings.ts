/** Merges the flags of `wherry deploy` with the settings saved by earlier deploys. Does no I/O. */
import type { SavedSettings } from "../../additions/deploy/saved_settings.ts";
import { UsageError } from "../errors.ts";

export interface DeployRequest {
  /** An absolute path. */
  readonly directory: string;
  readonly name?: string | undefined;
  /** Relative to `directory`. */
  readonly files?: string[] | undefined;
  /** For `host` and `port`, false removes the saved value, and undefined keeps it. */
  readonly host?: string | false | undefined;
  readonly port?: number | false | undefined;
  readonly tls?: SavedSettings["tls"];
  /** Null removes a variable. */
  readonly variables: Readonly<Record<string, string | null>>;
  readonly hasEnvFile: boolean;
  readonly profiles?: string[] | undefined;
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

export function mergeSettings(saved: SavedSettings | undefined, request: DeployRequest): SavedSettings {
  const variables = Object.entries({ ...saved?.variables, ...request.variables });
  return {
    host: (request.host ?? saved?.host) || undefined,
    // The service that the domain routes to. It is forgotten when the domain changes.
    hostService: (request.host ?? saved?.host) === saved?.host ? saved?.hostService : undefined,
    port: (request.port ?? saved?.port) || undefined,
    tls: request.tls ?? saved?.tls,
    variables: Object.fromEntries(variables.flatMap(([name, value]) => (value === null ? [] : [[name, value]]))),
    ignoresDotEnv: request.hasEnvFile || saved?.ignoresDotEnv,
    files: request.files ?? saved?.files,
    profiles: request.profiles ?? saved?.profiles,
    // Remember whether the app is deployed from a Dockerfile or from a Compose file. Otherwise, if a project's Compose
    // file went missing, Wherry would deploy the Dockerfile instead, and replace the whole project with that single
    // service. Passing --file resets this setting.
    isDockerfileApp: request.files === undefined ? saved?.isDockerfileApp : undefined,
    directories: [...new Set([...(saved?.directories ?? []), request.directory])].slice(-maxDirectories),
  };
}

/** Throws if a flag would have no effect. */
export function rejectIneffectiveFlags({ host, isDockerfileApp }: SavedSettings, request: DeployRequest): void {
  if (request.tls && !host) throw new UsageError("--tls applies to a domain: add one with --host");
  if (request.port && !host && !isDockerfileApp)
    throw new UsageError("--port applies to a domain: add one with --host, or publish the port in the Compose file");
  if (request.profiles?.length && isDockerfileApp) throw new UsageError("--profile needs a Compose file");
}

/** Lists the settings that come from an earlier deploy, without the values of variables. */
export function describeReusedSettings(settings: SavedSettings, request: DeployRequest): string[] {
  const flags = { host: "--host", port: "--port", tls: "--tls", files: "--file", profiles: "--profile" };
  const reusedFlags = (["host", "port", "tls", "files", "profiles"] as const)
    .filter((key) => request[key] === undefined)
    .flatMap((key) => [settings[key] ?? []].flat().map((value) => `${flags[key]} ${value}`));
  const names = Object.keys(settings.variables).filter((name) => !Object.hasOwn(request.variables, name));
  const variables = `the variable${names.length === 1 ? "" : "s"} ${names.join(", ")}`;
  return names.length === 0 ? reusedFlags : [...reusedFlags, variables];
}
