/** Derives the Git provider's API URL and the repository's name from a clone URL. Does no I/O. */

import type { CommitStatusRequest, StatusTarget } from "../definition/commit_status.ts";
import type { Provider } from "../definition/webhook.ts";
import { parseRepositoryUrl, type RepositoryUrl } from "../git/repository_url.ts";
import { SourceError } from "../git/source_error.ts";

const publicHosts = new Map<string, readonly [Provider, apiUrl: string]>([
  ["github.com", ["github", "https://api.github.com"]],
  ["ssh.github.com", ["github", "https://api.github.com"]],
  ["gitlab.com", ["gitlab", "https://gitlab.com/api/v4"]],
  ["altssh.gitlab.com", ["gitlab", "https://gitlab.com/api/v4"]],
  ["codeberg.org", ["gitea", "https://codeberg.org/api/v1"]],
  ["gitea.com", ["gitea", "https://gitea.com/api/v1"]],
]);
const apiPaths = { github: "api/v3", gitlab: "api/v4", gitea: "api/v1" } as const;

const invalid = (message: string) => new SourceError("Invalid", message);

export function locateApi(
  sourceUrl: string,
  request: Pick<CommitStatusRequest, "provider" | "apiUrl">,
): Pick<StatusTarget, "provider" | "apiUrl" | "repository"> {
  const url = parseRepositoryUrl(sourceUrl);
  const [knownProvider, knownApiUrl] = publicHosts.get(url.host) ?? [];
  const provider = request.provider ?? knownProvider;
  if (provider === undefined)
    throw invalid(`the provider of ${url.host} is not known. Specify it: github, gitlab, or gitea (also for Forgejo)`);
  const segments = url.path
    .replace(/\.git\/?$/, "")
    .split("/")
    .filter((segment) => segment !== "");
  if (segments.length < 2 || segments.some((segment) => /^\.+$|%/.test(segment)))
    throw invalid(`the repository's path ${url.path} is not of the form OWNER/NAME, so it has no commit statuses`);
  const isHttp = url.transport.startsWith("http");
  // In GitLab, segments before OWNER/NAME are parent groups. For other providers, they are the server's base path.
  const basePath = isHttp && provider !== "gitlab" ? segments.slice(0, -2) : [];
  const apiUrl = checkedApiUrl(
    request.apiUrl ?? knownApiUrl ?? [originOf(url), ...basePath, apiPaths[provider]].join("/"),
  );
  if (provider !== "gitlab") return { provider, apiUrl, repository: segments.slice(-2).join("/") };
  const gitLabBase = new URL(apiUrl).pathname.split("/").slice(1, -2);
  const hasBase = isHttp && gitLabBase.every((segment, index) => segment === segments[index]);
  return { provider, apiUrl, repository: segments.slice(hasBase ? gitLabBase.length : 0).join("/") };
}

function originOf({ transport, host, port }: RepositoryUrl): string {
  const name = host.includes(":") ? `[${host}]` : host;
  return transport.startsWith("http") ? `${transport}://${name}:${port}` : `https://${name}`;
}

function checkedApiUrl(text: string): string {
  // The message omits the value, which may contain a password.
  if (!/^https?:\/\/[^\s@?#]+$/i.test(text) || !URL.canParse(text))
    throw invalid(
      "the API URL is not valid. Use https://HOST/PATH or http://HOST/PATH, without credentials or a query",
    );
  return new URL(text).href.replace(/\/+$/, "");
}
