/** Finds the registry credentials for an image in a pod's imagePullSecrets, with the kubelet's matching rules. Pure. */
import { z } from "zod";
import type { Secret } from "../../kinds/core/secret.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { RegistryCredentials } from "../container/runtime.ts";

const Entry = z.object({
  username: z.string().optional(),
  password: z.string().optional(),
  auth: z.string().optional(),
  identitytoken: z.string().optional(),
});
const DockerConfig = z.object({ auths: z.record(z.string(), Entry).default({}) });

const hub = "docker.io";

/** "docker.io/library/nginx" for "nginx:1.27": the repository with its registry. */
export function repositoryOf(image: string): string {
  const [first = "", ...rest] = image.split("/");
  const isHost = rest.length > 0 && (/[.:]/.test(first) || first === "localhost");
  const path = (isHost ? rest.join("/") : image).replace(/@.*$/, "").replace(/:[^/:]*$/, "");
  if (isHost && first !== "index.docker.io") return `${first}/${path}`;
  return `${hub}/${path.includes("/") ? path : `library/${path}`}`;
}

interface RegistryLocation {
  readonly host: string;
  readonly port: string;
  /** Without a slash at its ends. */
  readonly path: string;
}

function locationOf(text: string): RegistryLocation {
  const [authority = "", ...path] = text.replace(/^https?:\/\//, "").split("/");
  const [host = "", port = ""] = authority.split(":");
  // What a login for a registry as a whole was named after, in the days of its first two protocols.
  const below = path
    .join("/")
    .replace(/^v[12](\/|$)/, "")
    .replace(/\/$/, "");
  return { host: host === "index.docker.io" || host === "registry-1.docker.io" ? hub : host, port, path: below };
}

/** A part of a host's name, where an asterisk stands for any letters. */
function partMatches(pattern: string, part: string): boolean {
  const [first = "", ...others] = pattern.split("*").map((text) => text.replace(/[^a-zA-Z0-9-]/g, "\\$&"));
  return new RegExp(`^${[first, ...others].join(".*")}$`).test(part);
}

/** "*.example.com/team" is for "eu.example.com/team/web" and all else below, not for "a.b.example.com". */
function isFor(key: string, repository: string): boolean {
  const [wanted, asked] = [locationOf(key), locationOf(repository)];
  const [patterns, parts] = [wanted.host.split("."), asked.host.split(".")];
  return (
    wanted.port === asked.port &&
    asked.path.startsWith(wanted.path) &&
    patterns.length === parts.length &&
    patterns.every((pattern, at) => partMatches(pattern, parts[at] ?? ""))
  );
}

function parse(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    // A secret that is no JSON holds no login; the pull tells.
    return undefined;
  }
}

function loginOf(key: string, entry: z.infer<typeof Entry>): RegistryCredentials | undefined {
  const decoded = Buffer.from(entry.auth ?? "", "base64").toString("utf8");
  const colon = decoded.indexOf(":");
  const username = entry.username ?? (colon < 0 ? "" : decoded.slice(0, colon));
  const password = entry.password ?? (colon < 0 ? "" : decoded.slice(colon + 1));
  const { identitytoken: identityToken } = entry;
  if (username === "" && !identityToken) return undefined;
  return { username, password, serverAddress: key, ...(identityToken ? { identityToken } : {}) };
}

const bare = (key: string) => key.replace(/^https?:\/\//, "");
const descending = (a: string, b: string) => (a === b ? 0 : a < b ? 1 : -1);

/** All logins that fit, in the order in which they are to be tried: the one that names the image most closely first. */
export function credentialsFor(image: string, secrets: readonly Observed<Secret>[]): RegistryCredentials[] {
  const repository = repositoryOf(image);
  const found = secrets.flatMap(({ data = {} }) => {
    const modern = data[".dockerconfigjson"];
    const content = parse(Buffer.from(modern ?? data[".dockercfg"] ?? "", "base64").toString("utf8"));
    const config = DockerConfig.safeParse(modern === undefined ? { auths: content } : content);
    return config.success ? Object.entries(config.data.auths) : [];
  });
  return found
    .filter(([key]) => isFor(key, repository))
    .sort(([a], [b]) => descending(bare(a), bare(b)))
    .flatMap(([key, entry]) => loginOf(key, entry) ?? []);
}
