/** Parses what git prints. A remote server controls much of it, so all of it is untrusted. */

import type { Commit, RemoteBranch, RemoteRef, TreeEntry } from "./git.ts";
import type { RepositoryUrl } from "./repository_url.ts";
import { SourceError } from "./source_error.ts";

/** The patterns to pass to `git ls-remote`. A branch takes precedence over a tag of the same name. */
export function refPatterns(ref: string | undefined): string[] {
  if (ref === undefined) return ["HEAD"];
  const names = /^refs\/(heads|tags)\//.test(ref) ? [ref] : [`refs/heads/${ref}`, `refs/tags/${ref}`];
  return names.flatMap((name) => (name.startsWith("refs/tags/") ? [`${name}^{}`, name] : [name]));
}

export function parseRemoteRef(output: string, ref: string | undefined): RemoteRef {
  const ids = new Map([...output.matchAll(/^([0-9a-f]{40}|[0-9a-f]{64})\t(\S+)$/gm)].map(([, id, name]) => [name, id]));
  for (const pattern of refPatterns(ref)) {
    const commitId = ids.get(pattern);
    if (commitId !== undefined) return { name: pattern.replace("^{}", ""), commitId };
  }
  throw new SourceError(
    "NotFound",
    ref === undefined
      ? "the repository has no default branch. Push a commit, or name a branch"
      : `the repository has no branch or tag "${ref}". Push it, or choose another one`,
  );
}

/** Parses `git ls-remote --symref`. Its patterns match the end of a name, so other refs can be among the lines. */
export function parseBranches(output: string): RemoteBranch[] {
  const defaultName = /^ref: refs\/heads\/(\S+)\tHEAD$/m.exec(output)?.[1];
  return [...output.matchAll(/^([0-9a-f]{40}|[0-9a-f]{64})\trefs\/heads\/(\S+)$/gm)].map(
    ([, commitId = "", name = ""]) => ({ name, commitId, isDefault: name === defaultName }),
  );
}

export const commitFormat = "%H%x00%ct%x00%an%x00%s";

export function parseCommit(output: string): Commit {
  const [id = "", seconds = "", author = "", subject = ""] = output.split("\0");
  const sanitizeLine = (text: string) => text.replace(/\p{Cc}/gu, "").slice(0, 200);
  const timeMs = /^\d{1,11}$/.test(seconds) ? Number(seconds) * 1000 : 0;
  return {
    id,
    subject: sanitizeLine(subject),
    author: sanitizeLine(author),
    time: `${new Date(timeMs).toISOString().slice(0, 19)}Z`,
  };
}

const maxTreeEntries = 50_000;

/** Parses `git ls-tree -r -l -z`. */
export function parseTree(output: string): Map<string, TreeEntry> {
  const entries = new Map<string, TreeEntry>();
  for (const line of output.split("\0")) {
    const [, mode, id = "", size = "", path = ""] = /^(\d{6}) \w+ ([0-9a-f]+) +(\d+|-)\t(.+)$/s.exec(line) ?? [];
    if (mode === undefined) continue;
    // Reject unsafe path components. git never creates them, but a malicious server can send them.
    if (path.split("/").some((part) => part === "" || part === "." || part === ".."))
      throw new SourceError("Invalid", 'the commit contains a file whose path has an empty, "." or ".." component');
    const type = mode === "120000" ? "symlink" : mode === "160000" ? "submodule" : "file";
    entries.set(path, { type, id, size: Number(size) || 0, isExecutable: mode === "100755" });
    if (entries.size > maxTreeEntries) throw tooManyFilesError();
  }
  return entries;
}

export function tooManyFilesError(): SourceError {
  return new SourceError("TooLarge", `the commit has more than ${maxTreeEntries} files. Use a smaller repository`);
}

/** Parses `git cat-file --batch`. Each blob is copied, so that it does not keep the whole output buffer alive. */
export function parseBlobs(output: Buffer): Map<string, Uint8Array> {
  const blobs = new Map<string, Uint8Array>();
  for (let offset = 0; offset < output.length;) {
    const start = output.indexOf("\n", offset) + 1;
    const [, id, size] = /^([0-9a-f]+) blob (\d+)\n$/.exec(output.toString("latin1", offset, start)) ?? [];
    if (id === undefined) throw new SourceError("Invalid", "the server sent a commit in which a file is missing");
    blobs.set(id, new Uint8Array(output.subarray(start, start + Number(size))));
    offset = start + Number(size) + 1;
  }
  return blobs;
}

export const maxDownloadBytes = 256 * 1024 * 1024;

/**
 * Maps git's standard error to a predefined message. The original text is never shown, because it can quote the remote
 * host's response. Showing it would let a user read responses from any host that Wherry can reach.
 */
export function gitFailure(stderr: string, { host, port, transport }: RepositoryUrl): SourceError {
  const localOutput = stderr.replace(/^(remote:|fatal: remote error:).*$/gm, "");
  const unreachableError = (reason: string) =>
    new SourceError("Unreachable", `cannot connect to ${host} port ${port}: ${reason}. Check the URL and the network`);
  const authenticationError = (message: string) => new SourceError("AuthenticationFailed", message);
  const status = /returned error: (\d{3})/.exec(localOutput)?.[1];
  // If the file size limit kills git's index-pack subprocess, the subprocess prints nothing, so "invalid index-pack
  // output" is the only error line. If index-pack fails for another reason, it prints a second error line.
  const hitFileSizeLimit =
    /invalid index-pack output/.test(localOutput) && localOutput.match(/^(fatal|error):/gm)?.length === 1;
  if (hitFileSizeLimit || /File too large|died of signal 25|Out of memory|Cannot allocate memory/i.test(localOutput))
    return new SourceError(
      "TooLarge",
      `the commit is too large: the limit is a download of ${maxDownloadBytes / 2 ** 20} MiB. Use a smaller repository`,
    );
  if (/No space left on device/.test(localOutput))
    return new SourceError("TooLarge", "there is no space for the commit in the server's /var/tmp. Free some space");
  if (/cannot run ssh|ssh: (command )?not found/.test(localOutput))
    return new SourceError("GitMissing", "ssh is not installed on the server. Run: apt install openssh-client");
  if (/Host key verification failed/.test(localOutput))
    return authenticationError(
      `the host key of ${host} is not among the source's known hosts. Verify the key, then update them`,
    );
  if (/Load key|invalid format/.test(localOutput))
    return authenticationError(
      "the SSH key cannot be loaded. Use a private key in OpenSSH's format, without a passphrase",
    );
  if (/Permission denied \(/.test(localOutput))
    return authenticationError(`${host} rejected the SSH key. Add its public key as a deploy key`);
  if (
    /could not read (Username|Password)|Authentication failed/.test(localOutput) ||
    status === "401" ||
    status === "403"
  )
    return authenticationError(
      `${host} denied access. Check the URL, and give a valid token if the repository is private`,
    );
  if (/certificate|CAfile|CA cert/i.test(localOutput))
    return unreachableError(
      "its TLS certificate is not trusted. If a private CA issued it, give that CA's certificate",
    );
  if (/Connection refused|Couldn't connect|Could not connect|Failed to connect/i.test(localOutput))
    return unreachableError("the connection failed");
  if (/timed out|too slow/i.test(localOutput)) return unreachableError("the connection timed out");
  if (/No route to host|Network is unreachable/.test(localOutput)) return unreachableError("there is no route to it");
  if (/Could not resolve/.test(localOutput)) return unreachableError("its name or the proxy's name does not resolve");
  if (status?.startsWith("3"))
    return new SourceError(
      "NotFound",
      `${host} responded with a redirect, which is not followed. Use the exact clone URL, which usually ends in .git`,
    );
  if (status !== undefined && status !== "404") return unreachableError(`it responded with HTTP status ${status}`);
  if (/dumb http/.test(localOutput))
    return new SourceError("Invalid", `${host} supports only Git's dumb HTTP protocol. Use git http-backend, or SSH`);
  if (/gnutls|SSL|TLS/.test(localOutput) && transport === "https") return unreachableError("the TLS connection failed");
  if (/early EOF|unexpected disconnect|Connection reset|Connection closed/.test(localOutput))
    return unreachableError("the connection was closed");
  return new SourceError(
    "NotFound",
    `${host} port ${port} does not serve a readable Git repository at this path. Check the URL and the access rights`,
  );
}
