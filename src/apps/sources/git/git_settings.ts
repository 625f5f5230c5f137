/**
 * Builds the configuration files and environment for a git process. Credentials go only into files, never into
 * arguments or environment variables.
 */
import type { GitCredentials } from "./git.ts";
import type { RepositoryUrl } from "./repository_url.ts";

export interface Connection {
  readonly url: RepositoryUrl;
  readonly credentials: GitCredentials;
  /**
   * The host's IP addresses, already checked against the forbidden ranges (such as link-local). git must use these
   * rather than resolve the name again. Empty if a proxy resolves the name.
   */
  readonly addresses: readonly string[];
  readonly proxy: string | undefined;
}

export interface GitSettings {
  /** The files to write to git's home directory, as a map from file name to content. */
  readonly files: Readonly<Record<string, string>>;
  readonly environment: Readonly<Record<string, string>>;
  /** The URL to pass to git. */
  readonly url: string;
}

const bracketIfIpv6 = (address: string) => (address.includes(":") ? `[${address}]` : address);

export function gitSettings(connection: Connection, home: string): GitSettings {
  const { url, credentials, addresses, proxy } = connection;
  const { username = "git", token, ca, sshKey = "", knownHosts = "" } = credentials;
  const [address = url.host] = addresses;
  const config = {
    protocol: { allow: "never" },
    [`protocol "${url.transport}"`]: { allow: "always" },
    core: { hooksPath: "/dev/null", bigFileThreshold: "8m", packedGitLimit: "32m", deltaBaseCacheLimit: "16m" },
    // Keep the download as one pack file, so that the file size limit applies to all of it.
    fetch: { unpackLimit: "1" },
    pack: { threads: "1" },
    gc: { auto: "0" },
    maintenance: { auto: "false" },
    http: {
      followRedirects: "false",
      proxy,
      sslCAInfo: ca === undefined ? undefined : `${home}/ca.crt`,
      curloptResolve:
        addresses.length === 0 || addresses.includes(url.host)
          ? undefined
          : `${url.host}:${url.port}:${addresses.map(bracketIfIpv6).join(",")}`,
      extraHeader:
        token === undefined
          ? undefined
          : `Authorization: Basic ${Buffer.from(`${username}:${token}`).toString("base64")}`,
    },
  };
  const sshConfig = [
    `HostName ${address}`,
    `HostKeyAlias ${url.port === 22 ? url.host : `[${url.host}]:${url.port}`}`,
    `IdentityFile ${home}/ssh_key`,
    `UserKnownHostsFile ${home}/known_hosts`,
    ...["GlobalKnownHostsFile /dev/null", "StrictHostKeyChecking yes", "CheckHostIP no", "IdentitiesOnly yes"],
    ...["IdentityAgent none", "BatchMode yes", "PreferredAuthentications publickey", "ConnectTimeout 15"],
  ];
  // OpenSSH rejects a key that was pasted with CRLF or without its last line break.
  const normalizeLineEndings = (text: string) => `${text.replaceAll("\r", "").trim()}\n`;
  const sshFiles = {
    ssh_config: normalizeLineEndings(sshConfig.join("\n")),
    ssh_key: normalizeLineEndings(sshKey),
    known_hosts: normalizeLineEndings(knownHosts),
  };
  return {
    files: {
      ".gitconfig": configText(config),
      ...(ca === undefined ? {} : { "ca.crt": ca }),
      ...(url.transport === "ssh" ? sshFiles : {}),
    },
    environment: {
      HOME: home,
      LC_ALL: "C",
      GIT_CONFIG_NOSYSTEM: "1",
      GIT_TERMINAL_PROMPT: "0",
      GIT_ALLOW_PROTOCOL: url.transport,
      GIT_SSH_COMMAND: `ssh -F ${home}/ssh_config`,
      GIT_SSH_VARIANT: "ssh",
      GIT_OVERRIDE_VIRTUAL_HOST: bracketIfIpv6(url.host),
    },
    url: url.transport === "git" ? `git://${bracketIfIpv6(address)}:${url.port}${url.path}` : url.text,
  };
}

function configText(sections: Readonly<Record<string, Readonly<Record<string, string | undefined>>>>): string {
  const quoted = (value: string) => `"${value.replace(/["\\]/g, "\\$&").replaceAll("\n", "\\n")}"`;
  return Object.entries(sections)
    .flatMap(([section, values]) => [
      `[${section}]\n`,
      ...Object.entries(values).flatMap(([key, value]) => (value === undefined ? [] : `${key} = ${quoted(value)}\n`)),
    ])
    .join("");
}
