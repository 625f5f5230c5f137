/** Runs the host's git as an unprivileged user, with limits on time, memory and file size. */

import { spawn } from "node:child_process";
import { existsSync } from "node:fs";
import { chmod, chown, lstat, mkdir, mkdtemp, open, readdir, rm, utimes, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { preferAsOomVictim } from "../../../../env/real/host/oom_victim.ts";
import { totalMemoryBytes } from "../../../../env/real/host/total_memory.ts";
import { proxyFor } from "../../../../env/real/http/proxy_from_env.ts";
import { resolveHost } from "../../../../env/real/net/resolve_host.ts";
import { childMemoryLimitBytes } from "../../../../lib/small_host.ts";
import type { Git, Remote } from "../git.ts";
import {
  commitFormat,
  gitFailure,
  maxDownloadBytes,
  parseBlobs,
  parseBranches,
  parseCommit,
  parseRemoteRef,
  parseTree,
  refPatterns,
  tooManyFilesError,
} from "../git_output.ts";
import { type Connection, gitSettings } from "../git_settings.ts";
import { withGitConcurrencyLimit } from "../limited_git.ts";
import { isForbiddenAddress, parseRepositoryUrl, type RepositoryUrl } from "../repository_url.ts";
import { SourceError } from "../source_error.ts";

export interface HostGitOptions {
  /** Only PATH and the proxy variables are used. */
  readonly environment: Readonly<Record<string, string | undefined>>;
  readonly timeoutMs?: number;
  readonly maxDownloadBytes?: number;
}

const resolveTimeoutMs = 20_000;
const fetchTimeoutMs = 120_000;
const maxMemoryBytes = childMemoryLimitBytes(512 * 1024 * 1024, totalMemoryBytes());
const chunkBytes = 256 * 1024;
const abandonedAfterMs = 3_600_000;
const maxListingBytes = 16 * 1024 * 1024;
/**
 * The UID and GID of the user "nobody", which git runs as. An arbitrary UID would not work, because ssh requires an
 * entry in /etc/passwd. Every distribution has an entry for "nobody".
 */
const nobodyId = 65534;
const directoryPrefix = "wherry-git-";

export function hostGit(options: HostGitOptions): Git {
  return withGitConcurrencyLimit({
    resolve: (remote, ref, signal) =>
      withSandbox(remote, options, options.timeoutMs ?? resolveTimeoutMs, signal, async ({ git, url }) =>
        parseRemoteRef(String(await git(["ls-remote", "--", url, ...refPatterns(ref)])), ref),
      ),

    branches: (remote, signal) =>
      withSandbox(remote, options, options.timeoutMs ?? resolveTimeoutMs, signal, async ({ git, url }) =>
        parseBranches(String(await git(["ls-remote", "--symref", "--", url, "HEAD", "refs/heads/*"]))),
      ),

    fetch: (remote, ref, signal, use) =>
      withSandbox(
        remote,
        options,
        options.timeoutMs ?? fetchTimeoutMs,
        signal,
        async ({ git, url, createDirectory }) => {
          const directory = await createDirectory();
          const format = ref.commitId.length === 64 ? ["--object-format=sha256"] : [];
          await git(["init", "--quiet", "--bare", "--template=", ...format, directory]);
          const gitInRepository = (args: readonly string[], runOptions?: RunOptions) =>
            git([`--git-dir=${directory}`, ...args], runOptions);
          const flags = ["--quiet", "--depth=1", "--no-tags", "--no-recurse-submodules"];
          await gitInRepository(["fetch", ...flags, "--", url, `+${ref.name}:refs/fetched`]);
          const commit = parseCommit(
            String(await gitInRepository(["log", "-1", `--format=${commitFormat}`, "refs/fetched"])),
          );
          const listing = await gitInRepository(["ls-tree", "-r", "-l", "-z", "refs/fetched"], {
            outputLimitError: tooManyFilesError,
          });
          let blobCount = 0;
          return use({
            commit,
            entries: parseTree(String(listing)),
            readBlobs: async (blobs) => {
              const input = [...new Set(blobs.map(({ id }) => `${id}\n`))].join("");
              const maxBytes = blobs.reduce((sum, { size }) => sum + size + 128, 0);
              return parseBlobs(await gitInRepository(["cat-file", "--batch"], { input, maxBytes }));
            },
            streamBlob: ({ id }) =>
              streamViaTempFile(join(directory, "..", `blob-${blobCount++}`), (outputFd) =>
                gitInRepository(["cat-file", "blob", id], { outputFd }),
              ),
          });
        },
      ),
  });
}

/**
 * Lets `write` fill a temporary file, and then yields the file's content. A pipe is not used, because a slow consumer
 * would make git exceed its time limit.
 */
async function* streamViaTempFile(path: string, write: (fd: number) => Promise<unknown>): AsyncGenerator<Uint8Array> {
  const file = await open(path, "wx+", 0o600);
  try {
    await rm(path);
    await write(file.fd);
    for (let position = 0; ;) {
      const { buffer, bytesRead } = await file.read(Buffer.allocUnsafe(chunkBytes), 0, chunkBytes, position);
      if (bytesRead === 0) return;
      position += bytesRead;
      yield buffer.subarray(0, bytesRead);
    }
  } finally {
    await file.close();
  }
}

interface RunOptions {
  /** A file that receives git's standard output. */
  readonly outputFd?: number;
  readonly input?: string;
  readonly maxBytes?: number;
  readonly outputLimitError?: () => SourceError;
}

interface Sandbox {
  readonly url: string;
  /** Resolves to git's standard output. */
  git(args: readonly string[], options?: RunOptions): Promise<Buffer>;
  /** Creates an empty directory that git can write to. */
  createDirectory(): Promise<string>;
}

async function withSandbox<T>(
  remote: Remote,
  options: HostGitOptions,
  timeoutMs: number,
  signal: AbortSignal,
  work: (sandbox: Sandbox) => Promise<T>,
): Promise<T> {
  const searchPath = options.environment.PATH ?? "/usr/local/bin:/usr/bin:/bin";
  requireProgram("git", "git", searchPath);
  for (const program of ["prlimit", "setpriv"]) requireProgram(program, "util-linux", searchPath);
  const connection = await resolveAndCheckRemote(remote, options);
  const isRoot = process.getuid?.() === 0;
  const temporaryDirectories: string[] = [];
  // These directories stay owned by root. Otherwise git, which runs as "nobody", could replace a path in them with a
  // symbolic link before root writes to that path.
  const createTemporaryDirectory = async (parent: string) => {
    const directory = await mkdtemp(join(existsSync(parent) ? parent : tmpdir(), directoryPrefix));
    temporaryDirectories.push(directory);
    if (isRoot) await chmod(directory, 0o711);
    return directory;
  };
  // Touch the directories periodically, so that `removeAbandoned` does not delete them during a build that takes hours.
  const touchTimer = setInterval(() => {
    for (const directory of temporaryDirectories) void utimes(directory, new Date(), new Date()).catch(() => undefined);
  }, abandonedAfterMs / 6);
  try {
    // Put the home directory on tmpfs, so that polling causes no disk writes and credentials are never stored on disk.
    const home = await createTemporaryDirectory("/dev/shm");
    const { files, environment, url } = gitSettings(connection, home);
    for (const [name, text] of Object.entries(files)) {
      await writeFile(join(home, name), text, { mode: 0o400, flag: "wx" });
      if (isRoot) await chown(join(home, name), nobodyId, nobodyId);
    }
    const limits = [`--fsize=${options.maxDownloadBytes ?? maxDownloadBytes}`, `--data=${maxMemoryBytes}`, "--core=0"];
    const user = isRoot ? [`--reuid=${nobodyId}`, `--regid=${nobodyId}`, "--clear-groups"] : [];
    // Wrap git in timeout(1) as a fallback. `run` normally kills git when the time is up, but it cannot if the server
    // itself has been killed.
    const timeout = ["timeout", "--signal=KILL", `${timeoutMs / 1000 + 10}`];
    const prlimitArgs = [...limits, "--", "setpriv", ...user, "--no-new-privs", "--", ...timeout, "git"];
    const env = { ...environment, PATH: searchPath, GIT_CEILING_DIRECTORIES: join(home, "..") };
    return await work({
      url,
      git: (args, runOptions = {}) =>
        run([...prlimitArgs, ...args], { ...runOptions, env, cwd: home, timeoutMs, signal, url: connection.url }),
      createDirectory: async () => {
        await Promise.all(["/dev/shm", "/var/tmp"].map(removeAbandoned));
        const directory = join(await createTemporaryDirectory("/var/tmp"), "repository");
        await mkdir(directory, { mode: 0o700 });
        if (isRoot) await chown(directory, nobodyId, nobodyId);
        return directory;
      },
    });
  } finally {
    clearInterval(touchTimer);
    for (const directory of temporaryDirectories) await rm(directory, { recursive: true, force: true, maxRetries: 3 });
  }
}

function requireProgram(program: string, debianPackage: string, searchPath: string): void {
  if (!searchPath.split(":").some((directory) => existsSync(join(directory, program))))
    throw new SourceError(
      "GitMissing",
      `${program} is not installed on the server. Install it on every server: apt install ${debianPackage}`,
    );
}

async function resolveAndCheckRemote({ url: text, credentials }: Remote, options: HostGitOptions): Promise<Connection> {
  const url = parseRepositoryUrl(text);
  const isHttp = url.transport === "https" || url.transport === "http";
  const proxy = isHttp && URL.canParse(url.text) ? proxyFor(url.text, options.environment) : undefined;
  const resolvedAddresses = await resolveHost(url.host);
  if (resolvedAddresses.length === 0 && proxy === undefined)
    throw new SourceError(
      "Unreachable",
      `cannot resolve the host name ${url.host}. Check the URL and the server's DNS`,
    );
  if (resolvedAddresses.some(isForbiddenAddress))
    throw new SourceError("Invalid", `${url.host} is a link-local or reserved address, which a source may not use`);
  return { url, credentials, proxy, addresses: proxy === undefined ? resolvedAddresses : [] };
}

/**
 * Removes temporary directories left behind by a killed server. A running server keeps updating the modification time
 * of the directories that it uses.
 */
async function removeAbandoned(parent: string): Promise<void> {
  for (const name of await readdir(parent).catch(() => [])) {
    if (!name.startsWith(directoryPrefix) || name.length !== directoryPrefix.length + 6) continue;
    const stats = await lstat(join(parent, name)).catch(() => undefined);
    if (stats?.isDirectory() && stats.uid === process.getuid?.() && Date.now() - stats.mtimeMs > abandonedAfterMs)
      await rm(join(parent, name), { recursive: true, force: true }).catch(() => undefined);
  }
}

interface ProcessOptions extends RunOptions {
  readonly env: Readonly<Record<string, string>>;
  readonly cwd: string;
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
  readonly url: RepositoryUrl;
}

function run(args: readonly string[], options: ProcessOptions): Promise<Buffer> {
  const { env, cwd, timeoutMs, signal, url, input, maxBytes = maxListingBytes } = options;
  const { outputLimitError = () => new SourceError("TooLarge", `${url.host} sent more data than is allowed`) } =
    options;
  const unreachableError = (reason: string) =>
    new SourceError("Unreachable", `cannot read from ${url.host}: ${reason}`);
  const cancelledError = () => unreachableError("the request was cancelled");
  if (signal.aborted) return Promise.reject(cancelledError());
  return new Promise((resolve, reject) => {
    // Start a new session, so that git has no terminal to prompt on, and so that ssh and git's helpers can be killed as
    // one process group.
    const child = spawn("prlimit", args, {
      env,
      cwd,
      detached: true,
      stdio: ["pipe", options.outputFd ?? "pipe", "pipe"],
    });
    preferAsOomVictim(child);
    const chunks: Buffer[] = [];
    let size = 0;
    let stderr = "";
    let failure: SourceError | undefined;
    const kill = (reason: SourceError) => {
      failure ??= reason;
      try {
        if (child.pid !== undefined) process.kill(-child.pid, "SIGKILL");
      } catch {
        // It has already exited.
      }
    };
    const abort = () => kill(cancelledError());
    const timer = setTimeout(
      () =>
        kill(
          unreachableError(`it did not finish responding within ${timeoutMs / 1000} s. Check the URL and the network`),
        ),
      timeoutMs,
    );
    signal.addEventListener("abort", abort, { once: true });
    const finish = (error: Error | undefined) => {
      clearTimeout(timer);
      signal.removeEventListener("abort", abort);
      if (error === undefined) resolve(Buffer.concat(chunks));
      else reject(error);
    };
    child.stdout?.on("data", (chunk: Buffer) => {
      size += chunk.length;
      if (size > maxBytes) kill(outputLimitError());
      else chunks.push(chunk);
    });
    child.stderr?.on("data", (chunk: Buffer) => {
      stderr = (stderr + chunk.toString()).slice(-8192);
    });
    child.on("error", (cause) => finish(new Error("cannot start git", { cause })));
    child.on("close", (code) => finish(failure ?? (code === 0 ? undefined : gitFailure(stderr, url))));
    child.stdin?.on("error", () => child.stdin?.destroy());
    child.stdin?.end(input);
  });
}
