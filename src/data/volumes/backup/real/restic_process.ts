/** Runs one restic command under a memory limit, and stops it if it stalls or if Wherry exits. */

import { type ChildProcess, spawn } from "node:child_process";
import { mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { inDirectory } from "../../../../env/real/fs/isolation/isolate.ts";
import { preferAsOomVictim } from "../../../../env/real/host/oom_victim.ts";
import { totalMemoryBytes } from "../../../../env/real/host/total_memory.ts";
import { wholeMebibytes } from "../../../../lib/byte_size.ts";
import { childMemoryLimitBytes } from "../../../../lib/small_host.ts";
import { bucketUrl } from "../../../backup/s3_client.ts";
import { defaultMemoryLimitBytes, type Repository, repositoryLocation } from "../../repository/repository.ts";
import { ResticError } from "../../repository/restic.ts";
import { parseResticError } from "../../repository/restic_errors.ts";
import { quickKeyPrefix } from "./quick_key.ts";

export interface ResticCommand {
  readonly executable: string;
  readonly repository: Repository;
  readonly cacheDirectory: string | undefined;
  readonly args: readonly string[];
  readonly cwd?: string;
  readonly input?: AsyncIterable<Uint8Array>;
  readonly signal: AbortSignal;
  /**
   * Called if restic exits with code 3, which `restic backup` uses if some files could not be read. Without this
   * callback, that code is an error.
   */
  readonly onIncomplete?: (stderr: string) => void;
}

const maxStderrBytes = 16 * 1024;
const monitorIntervalMs = 500;
const stallTimeoutMs = 15 * 60_000;
/**
 * How long restic has after SIGINT to remove its repository lock and exit. After this time, Wherry sends SIGKILL and
 * stops waiting, because a process on a hung file system may never exit.
 */
const killAfterMs = 5000;
const inheritedVariables = /^(PATH|TMPDIR|SSL_CERT_(FILE|DIR)|(HTTPS?|NO)_PROXY|(https?|no)_proxy)$/;

/** Yields restic's standard output, and then throws if restic failed. Leaving the iteration early stops restic. */
export async function* runRestic(command: ResticCommand): AsyncGenerator<Buffer> {
  const { repository, signal, args } = command;
  const abortError = () => new ResticError("Aborted", `restic ${args[0]} was cancelled`);
  const caPem = repository.s3?.caPem;
  const caDirectory = caPem === undefined ? undefined : await mkdtemp(join(tmpdir(), "wherry-restic-"));
  try {
    const caFlags = caDirectory === undefined ? [] : [`--cacert=${caDirectory}/ca.pem`];
    if (caDirectory !== undefined) await writeFile(`${caDirectory}/ca.pem`, caPem ?? "");
    if (signal.aborted) throw abortError();
    const resticProcess = new ResticProcess(command, caFlags);
    const abort = () => resticProcess.stop(abortError());
    signal.addEventListener("abort", abort);
    try {
      yield* resticProcess.output();
    } finally {
      signal.removeEventListener("abort", abort);
      abort();
    }
  } finally {
    if (caDirectory !== undefined) await rm(caDirectory, { recursive: true, force: true });
  }
}

class ResticProcess {
  readonly #command: ResticCommand;
  readonly #child: ChildProcess;
  /** The exit code, or null after a signal. */
  readonly #exit = Promise.withResolvers<number | null>();
  #hasExited = false;
  #stderr = "";
  #failure: { readonly error: unknown } | undefined;

  constructor(command: ResticCommand, caFlags: readonly string[]) {
    const { executable, repository, cacheDirectory, args, cwd = "/", input } = command;
    const limitBytes =
      repository.memoryLimitBytes ?? childMemoryLimitBytes(defaultMemoryLimitBytes, totalMemoryBytes());
    const backend = backendOf(repository);
    const cacheFlags =
      cacheDirectory === undefined || repository.skipsCache
        ? ["--no-cache"]
        : [`--cache-dir=${cacheDirectory}`, "--cleanup-cache"];
    const env = {
      ...Object.fromEntries(Object.entries(process.env).filter(([name]) => inheritedVariables.test(name))),
      ...backend.variables,
      RESTIC_PASSWORD: repository.password,
      RESTIC_KEY_HINT: quickKeyPrefix,
      RESTIC_PROGRESS_FPS: "1",
      GOMEMLIMIT: String(Math.floor(limitBytes * 0.7)),
    };
    const restic = [executable, ...cacheFlags, ...backend.flags, ...caFlags, ...args];
    // Have the kernel kill restic if Wherry exits, because the pods that were paused for the backup then resume. If
    // restic kept running, it would read files while they change, but still tag the snapshot as consistent.
    const argv = ["--pdeathsig", "KILL", "--", ...inDirectory(cwd, restic).flat()];
    const child = spawn("setpriv", argv, { cwd: "/", env, stdio: [input ? "pipe" : "ignore", "pipe", "pipe"] });
    this.#command = command;
    this.#child = child;
    child.stderr?.on("data", (chunk: Buffer) => {
      const text = this.#stderr + chunk.toString();
      const half = maxStderrBytes / 2;
      this.#stderr = text.length > maxStderrBytes ? `${text.slice(0, half)}\n${text.slice(-half)}` : text;
    });
    child.on("error", (error) => {
      this.#failure ??= { error: new ResticError("Failed", `cannot start restic with setpriv: ${error.message}`) };
      this.#exit.resolve(null);
    });
    child.on("close", (code) => this.#exit.resolve(code));
    const monitor = this.#startMonitor(limitBytes);
    void this.#exit.promise.then(() => {
      this.#hasExited = true;
      clearInterval(monitor);
    });
    preferAsOomVictim(child);
    if (input !== undefined) void this.#pipeInput(input);
  }

  async *output(): AsyncGenerator<Buffer> {
    const { args, repository, onIncomplete } = this.#command;
    try {
      if (this.#child.stdout !== null) yield* this.#child.stdout;
    } catch (error) {
      this.stop(error);
    }
    const code = await this.#exit.promise;
    if (this.#failure !== undefined) throw this.#failure.error;
    if (code === 3 && onIncomplete !== undefined) onIncomplete(this.#stderr);
    else if (code === null)
      throw new ResticError("Failed", `restic ${args[0]} was killed: check the kernel log for a lack of memory`);
    else if (code !== 0) throw parseResticError(args[0] ?? "", repositoryLocation(repository), this.#stderr);
  }

  stop(error: unknown): void {
    if (this.#hasExited || this.#failure !== undefined) return;
    this.#failure = { error };
    this.#child.kill("SIGINT");
    const timer = setTimeout(() => {
      this.#child.kill("SIGKILL");
      this.#child.stdout?.destroy();
      this.#exit.resolve(null);
    }, killAfterMs);
    void this.#exit.promise.then(() => clearTimeout(timer));
  }

  /**
   * Pipes the input to restic. If reading the input fails, restic is stopped without closing its standard input.
   * Otherwise restic would see a normal end of file and save the truncated data.
   */
  async #pipeInput(input: AsyncIterable<Uint8Array>): Promise<void> {
    const { stdin } = this.#child;
    if (stdin === null) return;
    // Ignore a broken pipe: it means that restic has failed, and restic's own message is more useful.
    stdin.on("error", () => undefined);
    let resume = () => {};
    void this.#exit.promise.then(() => resume());
    try {
      for await (const chunk of input) {
        if (this.#hasExited || this.#failure !== undefined) return;
        await new Promise<void>((resolve) => {
          resume = resolve;
          stdin.write(chunk, () => resolve());
        });
      }
      if (this.#failure === undefined) stdin.end();
    } catch (error) {
      this.stop(error);
    }
  }

  /**
   * Stops restic if it exceeds the memory limit or stalls. This is needed because GOMEMLIMIT is a soft limit, and
   * because restic waits for ever on a destination that does not respond.
   */
  #startMonitor(limitBytes: number): ReturnType<typeof setInterval> {
    const { args, repository } = this.#command;
    let lastActivity = { atMs: performance.now(), readBytes: 0, cpuTicks: 0 };
    const check = async () => {
      const { memoryBytes, readBytes, cpuTicks } = await usageOf(this.#child.pid);
      if (memoryBytes > limitBytes) {
        const message = `restic ${args[0]} exceeded its memory limit of ${wholeMebibytes(limitBytes)}Mi: raise --memory-limit`;
        this.stop(new ResticError("OutOfMemory", message));
      }
      // Count only activity above these thresholds as progress. Even a stalled restic reads a few bytes and uses some
      // CPU, to print its status and renew its lock.
      if (readBytes > lastActivity.readBytes + 1e6 || cpuTicks > lastActivity.cpuTicks + 500)
        lastActivity = { atMs: performance.now(), readBytes, cpuTicks };
      else if (performance.now() - lastActivity.atMs > stallTimeoutMs) {
        const message = `restic ${args[0]} made no progress for ${stallTimeoutMs / 60_000} minutes: check that ${repository.to} responds`;
        this.stop(new ResticError("Failed", message));
      }
    };
    // Ignore errors, because the files in /proc disappear when the process exits.
    return setInterval(() => void check().catch(() => undefined), monitorIntervalMs);
  }
}

async function usageOf(pid: number | undefined) {
  const read = (name: string) => readFile(`/proc/${pid}/${name}`, "utf8");
  const [status, stat, io] = await Promise.all([read("status"), read("stat"), read("io").catch(() => "")]);
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  return {
    memoryBytes: Number(/^RssAnon:\s*(\d+)/m.exec(status)?.[1] ?? 0) * 1024,
    readBytes: Number(/^rchar: (\d+)/m.exec(io)?.[1] ?? 0),
    cpuTicks: Number(fields[11]) + Number(fields[12]),
  };
}

function backendOf(repository: Repository): { flags: string[]; variables: Record<string, string> } {
  const location = repositoryLocation(repository);
  const { s3 } = repository;
  if (!location.startsWith("s3://")) return { flags: [], variables: { RESTIC_REPOSITORY: `local:${location}` } };
  if (s3 === undefined) throw new ResticError("Failed", `${repository.to} needs an S3 endpoint and credentials`);
  const [bucket = "", ...prefix] = location.slice("s3://".length).split("/");
  const isPathStyle = new URL(bucketUrl(s3, bucket)).host === new URL(s3.endpoint).host;
  const endpoint = new URL(s3.endpoint);
  if (/[^/]/.test(endpoint.pathname))
    throw new ResticError("Failed", `restic cannot use the S3 endpoint ${s3.endpoint}: use an endpoint without a path`);
  return {
    flags: [`--option=s3.bucket-lookup=${isPathStyle ? "path" : "dns"}`],
    variables: {
      RESTIC_REPOSITORY: `s3:${endpoint.origin}/${[bucket, ...prefix].map(encodeURIComponent).join("/")}`,
      AWS_ACCESS_KEY_ID: s3.accessKeyId,
      AWS_SECRET_ACCESS_KEY: s3.secretAccessKey,
      AWS_DEFAULT_REGION: s3.region,
      ...(s3.sessionToken === undefined ? {} : { AWS_SESSION_TOKEN: s3.sessionToken }),
    },
  };
}
