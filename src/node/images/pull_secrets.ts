/**
 * Finds the registry credentials for an image in a pod's imagePullSecrets, with the kubelet's matching rules. Does no
 * I/O.
 */
import { z } from "zod";
import type { Secret } from "../../kinds/core/secret.ts";
import type { Observed } from "../../kinds/kind.ts";
import { tryParseJson } from "../../lib/json/try_parse.ts";
import type { RegistryCredentials } from "../container/runtime.ts";

const AuthEntry = z.object({
  username: z.string().optional(),
  password: z.string().optional(),
  auth: z.string().optional(),
  identitytoken: z.string().optional(),
});
const DockerConfig = z.object({ auths: z.record(z.string(), AuthEntry).default({}) });

const dockerHub = "docker.io";

/** The image's repository with its registry: "docker.io/library/nginx" for "nginx:1.27". */
export function repositoryOf(image: string): string {
  const [first = "", ...rest] = image.split("/");
  const startsWithRegistry = rest.length > 0 && (/[.:]/.test(first) || first === "localhost");
  const path = (startsWithRegistry ? rest.join("/") : image).replace(/@.*$/, "").replace(/:[^/:]*$/, "");
  if (startsWithRegistry && first !== dockerHub && first !== "index.docker.io") return `${first}/${path}`;
  return `${dockerHub}/${path.includes("/") ? path : `library/${path}`}`;
}

interface RegistryLocation {
  readonly host: string;
  readonly port: string;
  /** Has no leading or trailing slash. */
  readonly path: string;
}

function locationOf(text: string): RegistryLocation {
  const [authority = "", ...path] = text.replace(/^https?:\/\//, "").split("/");
  const [host = "", port = ""] = authority.split(":");
  // Strip "/v1/" or "/v2/". In older Docker configs, a key such as "https://index.docker.io/v1/" covers the entire
  // registry.
  const subPath = path
    .join("/")
    .replace(/^v[12](\/|$)/, "")
    .replace(/\/$/, "");
  return {
    host: host === "index.docker.io" || host === "registry-1.docker.io" ? dockerHub : host,
    port,
    path: subPath,
  };
}

/** Matches one label of a hostname against a pattern in which "*" is a wildcard. */
function labelMatches(pattern: string, label: string): boolean {
  const [first = "", ...others] = pattern.split("*").map((text) => text.replace(/[^a-zA-Z0-9-]/g, "\\$&"));
  return new RegExp(`^${[first, ...others].join(".*")}$`).test(label);
}

/**
 * Returns true if a Docker config key covers the repository. For example, "*.example.com/team" matches
 * "eu.example.com/team/web", but not "a.b.example.com/team".
 */
function keyMatches(key: string, repository: string): boolean {
  const scope = locationOf(key);
  const target = locationOf(repository);
  const patterns = scope.host.split(".");
  const labels = target.host.split(".");
  return (
    scope.port === target.port &&
    target.path.startsWith(scope.path) &&
    patterns.length === labels.length &&
    patterns.every((pattern, at) => labelMatches(pattern, labels[at] ?? ""))
  );
}

function credentialsOf(key: string, entry: z.infer<typeof AuthEntry>): RegistryCredentials | undefined {
  const decoded = Buffer.from(entry.auth ?? "", "base64").toString("utf8");
  const colon = decoded.indexOf(":");
  const username = entry.username ?? (colon < 0 ? "" : decoded.slice(0, colon));
  const password = entry.password ?? (colon < 0 ? "" : decoded.slice(colon + 1));
  const { identitytoken: identityToken } = entry;
  if (username === "" && !identityToken) return undefined;
  return { username, password, serverAddress: key, ...(identityToken ? { identityToken } : {}) };
}

const withoutScheme = (key: string) => key.replace(/^https?:\/\//, "");
const descending = (a: string, b: string) => (a === b ? 0 : a < b ? 1 : -1);

function entriesOf(secrets: readonly Observed<Secret>[]): [key: string, entry: z.infer<typeof AuthEntry>][] {
  return secrets.flatMap(({ data = {} }) => {
    const configJson = data[".dockerconfigjson"];
    // Ignore a Secret with invalid JSON. The pull then fails with an authentication error.
    const content = tryParseJson(Buffer.from(configJson ?? data[".dockercfg"] ?? "", "base64").toString("utf8"));
    const config = DockerConfig.safeParse(configJson === undefined ? { auths: content } : content);
    return config.success ? Object.entries(config.data.auths) : [];
  });
}

/** The registries and paths that the Secrets have credentials for, such as "docker.io/" and "*.example.com/team". */
export function credentialScopes(secrets: readonly Observed<Secret>[]): string[] {
  return entriesOf(secrets)
    .map(([key]) => locationOf(key))
    .map(({ host, port, path }) => `${host}${port && `:${port}`}/${path}`);
}

/** All matching credentials in the order to try them, with the most specific key first. */
export function credentialsFor(image: string, secrets: readonly Observed<Secret>[]): RegistryCredentials[] {
  return credentialsForRepository(repositoryOf(image), secrets);
}

export function credentialsForRepository(
  repository: string,
  secrets: readonly Observed<Secret>[],
): RegistryCredentials[] {
  return entriesOf(secrets)
    .filter(([key]) => keyMatches(key, repository))
    .sort(([a], [b]) => descending(withoutScheme(a), withoutScheme(b)))
    .flatMap(([key, entry]) => credentialsOf(key, entry) ?? []);
}
