/**
 * Merges a change request into the definition of a Git source (a repository that Wherry deploys from), and validates
 * its credentials. Does no I/O.
 */

import { describeError } from "../../env/log.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { equalJson } from "../../lib/json/fields.ts";
import { consoleTextOf } from "../../wherry_api/deploy/wording.ts";
import {
  appKindOf,
  checkSettings,
  mergeSettings,
  sourcePolicyNames,
  sourcePolicyOf,
} from "../model/settings/schema.ts";
import type { DraftDefinition } from "./commit/load_commit.ts";
import type { Credentials, SourceChange } from "./definition/source.ts";
import type { Definition } from "./definition/stored_source.ts";
import { parseRepositoryUrl } from "./git/repository_url.ts";
import { SourceError } from "./git/source_error.ts";

const invalid = (message: string) => new SourceError("Invalid", message);

type Passwords = Readonly<Record<string, string>>;

/** The API shows a user as "NAME:", without the hash. A change that repeats such a line keeps that user's password. */
function withKeptHashes(wanted: Passwords, saved: Passwords = {}): Passwords {
  const entries = Object.entries(wanted).map(([host, lines]) => {
    const savedLines = Object.hasOwn(saved, host) ? (saved[host]?.split("\n") ?? []) : [];
    const withHash = (line: string) => (line.endsWith(":") && savedLines.find((one) => one.startsWith(line))) || line;
    return [host, lines.split("\n").map(withHash).join("\n")];
  });
  return Object.fromEntries(entries);
}

/** Throws if the result is invalid. If the kind of app is not known yet, the reader checks the settings later. */
export function withChange(before: DraftDefinition, change: SourceChange): DraftDefinition {
  const { spec } = before;
  const { url = spec.url, ref = spec.ref, path = spec.path, prune = spec.prune } = change;
  const { intervalSeconds = spec.intervalSeconds, autoRollback = spec.autoRollback } = change;
  const { buildsNamedImages = spec.buildsNamedImages } = change;
  // A Compose file replaces the settings that only a Dockerfile app has.
  const kind = before.isDockerfileApp && path !== spec.path && /\.ya?ml$/.test(path) ? "compose" : appKindOf(before);
  const merged = mergeSettings({ ...spec, variables: before.variables }, change, kind);
  const settings = merged.passwords
    ? { ...merged, passwords: withKeptHashes(merged.passwords, spec.passwords) }
    : merged;
  try {
    if (before.isDockerfileApp && path === spec.path) checkSettings(settings, "dockerfile");
  } catch (error) {
    throw new SourceError("Invalid", describeError(error), consoleTextOf(error));
  }
  const { variables = {}, profiles = [], ...otherSettings } = settings;
  const optionalSettings = {
    ...(autoRollback === undefined ? {} : { autoRollback }),
    ...(buildsNamedImages === undefined ? {} : { buildsNamedImages }),
    ...sourcePolicyOf(spec, change),
    ...otherSettings,
  };
  const credentials = { ...keptCredentials(before, url, change), ...change.credentials };
  checkCredentials(url, credentials);
  return {
    ...before,
    spec: { url, ref, path, profiles, intervalSeconds, prune, ...optionalSettings },
    credentials,
    variables,
  };
}

/** Records when variables were changed, because a release does not store the values that only a build uses. */
export function withChangeTimes(before: Definition, after: Definition, nowMs: number): Definition {
  const times = Object.entries(after.variables).flatMap(([name, value]) => {
    const atMs = value === before.variables[name] ? before.variablesSetAtMs?.[name] : nowMs - (nowMs % 1000);
    return atMs === undefined ? [] : [[name, atMs] as const];
  });
  return { ...after, variablesSetAtMs: Object.fromEntries(times) };
}

function serverOf(url: string): string {
  const { transport, host, port } = parseRepositoryUrl(url);
  return `${transport}://${host}:${port}`;
}

/**
 * Returns the stored credentials that still apply after the change. If the new URL has a different host, port or
 * protocol, the credentials are kept only if `keepCredentials` is true.
 */
function keptCredentials({ spec, credentials }: DraftDefinition, url: string, change: SourceChange): Credentials {
  if (change.keepCredentials !== undefined) return change.keepCredentials ? credentials : {};
  if (serverOf(url) === serverOf(spec.url)) return credentials;
  const hasSecret = ({ token, sshKey }: Credentials = {}) => (token ?? sshKey) !== undefined;
  if (!hasSecret(credentials) || hasSecret(change.credentials)) return {};
  const message = `the source's credentials are for ${serverOf(spec.url)}, so they are not sent to ${serverOf(url)}. Give new credentials, or use --keep-credentials to send them, or --no-keep-credentials to delete them`;
  throw new StatusError(409, "Conflict", message, {});
}

export function checkCredentials(url: string, { username, token, ca, sshKey, knownHosts }: Credentials): void {
  const { transport, host, port } = parseRepositoryUrl(url);
  if (transport === "ssh" && sshKey === undefined)
    throw invalid("an SSH URL requires a deploy key. Give one, or use the https URL if the repository is public");
  if (transport === "ssh" && knownHosts === undefined)
    throw invalid(
      `an SSH URL requires the server's host key. Get it with "ssh-keyscan -p ${port} ${host}", verify it, and give it as the known hosts`,
    );
  if (transport !== "ssh" && (sshKey ?? knownHosts) !== undefined)
    throw invalid("an SSH key and known hosts apply only to an SSH URL");
  if (!transport.startsWith("http") && token !== undefined)
    throw invalid("a token applies only to an https or http URL");
  if (transport !== "https" && ca !== undefined) throw invalid("a CA certificate applies only to an https URL");
  if (username !== undefined && token === undefined) throw invalid("a user name requires a token");
}

/** The settings that do not affect what a commit deploys. */
export const nonDeploymentSettings: readonly string[] = ["intervalSeconds", "autoRollback", ...sourcePolicyNames];
const ignoredSettings = Object.fromEntries(nonDeploymentSettings.map((name) => [name, null]));

/** Whether both definitions would deploy the same objects from a given commit, whatever their credentials. */
export const deploysSameObjects = (a: DraftDefinition, b: DraftDefinition): boolean =>
  equalJson({ ...a.spec, ...ignoredSettings }, { ...b.spec, ...ignoredSettings }) &&
  equalJson(a.variables, b.variables);
