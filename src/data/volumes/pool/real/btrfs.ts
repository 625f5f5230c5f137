/** Runs btrfs(8) and the other programs that manage the file system for replicated volumes, and parses their output. */
import { spawn } from "node:child_process";
import { Readable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { toolEnvironment } from "../../../../env/real/host/run_tool.ts";
import { PoolError, type PoolErrorCode } from "../pool.ts";

/** The command timeout. It is long because a snapshot first flushes all dirty pages, which can take minutes. */
const commandTimeoutMs = 300_000;

/** The Debian package that provides each program, for error messages. */
const debianPackageByProgram: Readonly<Record<string, string>> = {
  btrfs: "btrfs-progs",
  "mkfs.btrfs": "btrfs-progs",
  losetup: "mount",
};

interface StartOptions {
  readonly signal: AbortSignal;
  /** The error code to report if the program fails (default: "Failed"). */
  readonly failureCode?: PoolErrorCode;
  /** The exit codes that are not a failure (default: 0). */
  readonly successExitCodes?: readonly number[];
}

/** Starts a program. The returned `exited` promise resolves to its standard error, or rejects with PoolError. */
function start(
  program: string,
  args: readonly string[],
  { signal, failureCode = "Failed", successExitCodes = [0] }: StartOptions,
) {
  const child = spawn(program, args, { stdio: "pipe", env: { ...toolEnvironment(), TZ: "UTC" } });
  const kill = () => void child.kill("SIGKILL");
  signal.addEventListener("abort", kill);
  if (signal.aborted) kill();
  let stderr = "";
  child.stderr?.on("data", (chunk: Buffer) => {
    stderr = (stderr + chunk.toString()).slice(-2000);
  });
  const exited = new Promise<string>((resolve, reject) => {
    child.on("error", (cause) => {
      const advice = `install the package ${debianPackageByProgram[program] ?? "that contains it"} on this node`;
      reject(new PoolError("Unsupported", `cannot run ${program}: ${advice}`, { cause }));
    });
    child.on("close", (code) => {
      if (code !== null && successExitCodes.includes(code)) return resolve(stderr);
      const reason = signal.aborted ? String(signal.reason) : stderr.trim().replaceAll("\n", "; ");
      const isFull = /No space left on device|Disk quota exceeded/.test(stderr);
      reject(new PoolError(isFull ? "NoSpace" : failureCode, `"${program} ${args.join(" ")}" failed: ${reason}`));
    });
  }).finally(() => signal.removeEventListener("abort", kill));
  exited.catch(() => undefined);
  return { child, exited, kill };
}

export async function run(
  program: string,
  args: readonly string[],
  options: Partial<StartOptions> & { readonly input?: Uint8Array } = {},
): Promise<{ stdout: string; stderr: string }> {
  const { child, exited } = start(program, args, { signal: AbortSignal.timeout(commandTimeoutMs), ...options });
  child.stdin?.on("error", () => undefined).end(options.input);
  let stdout = "";
  child.stdout?.on("data", (chunk: Buffer) => {
    stdout += chunk.toString();
  });
  const stderr = await exited;
  return { stdout, stderr };
}

export const runWithDefaults = (program: string, ...args: string[]) => run(program, args);

export const btrfs = async (...args: string[]): Promise<string> => (await runWithDefaults("btrfs", ...args)).stdout;

/** Writes out dirty pages and commits the file system's transaction. If nothing is dirty, nothing is written. */
export async function syncFileSystem(path: string): Promise<void> {
  await runWithDefaults("sync", "--file-system", path);
}

export async function* sendStream(path: string, parent: string | undefined, signal: AbortSignal) {
  const args = ["-q", "send", ...(parent === undefined ? [] : ["-p", parent]), path];
  const { child, exited, kill } = start("btrfs", args, { signal });
  try {
    if (child.pid !== undefined) for await (const chunk of child.stdout) yield chunk as Uint8Array;
    await exited;
  } finally {
    // Stop btrfs and wait for it to exit, because a snapshot cannot be deleted while it is being sent.
    kill();
    child.stdout?.destroy();
    await exited.catch(() => undefined);
  }
}

/**
 * Runs `btrfs receive` on the stream. Returns or throws only after btrfs has exited, so that the caller can clean up.
 * If both the stream and btrfs fail, throws the stream's error.
 */
export async function receiveStream(directory: string, stream: AsyncIterable<Uint8Array>, signal: AbortSignal) {
  const { child, exited, kill } = start("btrfs", ["-q", "receive", directory], { signal, failureCode: "BadStream" });
  child.stdout?.resume();
  let firstFailure: { error: unknown } | undefined;
  async function* input() {
    let isWriting = false;
    try {
      for await (const chunk of stream) {
        isWriting = true;
        yield chunk;
        isWriting = false;
      }
    } catch (error) {
      // If `isWriting` is set, the error is not from the input stream: a write to btrfs failed, and `pipeline` threw
      // that error into this generator at the `yield`.
      if (isWriting) return;
      firstFailure = { error };
      kill();
    }
  }
  // Ignore a broken pipe. If btrfs exits early, its own message is more useful.
  if (child.pid !== undefined)
    pipeline(Readable.from(input(), { objectMode: false }), child.stdin).catch(() => undefined);
  await exited.catch((error: unknown) => {
    firstFailure ??= { error };
  });
  if (firstFailure !== undefined) throw firstFailure.error;
}

export interface Subvolume {
  /** The subvolume's ID, which increases with each subvolume that is created. */
  readonly id: number;
  readonly uuid: string;
  readonly parentUuid: string | undefined;
  readonly receivedUuid: string | undefined;
  readonly createdAtMs: number;
  /** The ID of the last committed transaction that changed the subvolume. */
  readonly generation: number;
  readonly generationAtCreation: number;
  readonly isReadOnly: boolean;
}

export async function showSubvolume(path: string): Promise<Subvolume> {
  const text = await btrfs("subvolume", "show", path);
  const field = (name: string) => {
    const value = new RegExp(`^\\t${name}:\\s+(.+)$`, "m").exec(text)?.[1];
    if (value === undefined) throw new PoolError("Failed", `"btrfs subvolume show ${path}" did not print "${name}"`);
    return value.trim();
  };
  const optional = (name: string) => (field(name) === "-" ? undefined : field(name));
  return {
    id: Number(field("Subvolume ID")),
    uuid: field("UUID"),
    parentUuid: optional("Parent UUID"),
    receivedUuid: optional("Received UUID"),
    createdAtMs: Date.parse(`${field("Creation time").slice(0, 19).replace(" ", "T")}Z`),
    generation: Number(field("Generation")),
    generationAtCreation: Number(field("Gen at creation")),
    isReadOnly: field("Flags").includes("readonly"),
  };
}

/**
 * Lists the subvolumes directly inside a subvolume. Use the returned paths only for display: pods choose the names, so
 * the paths are untrusted.
 */
export async function childSubvolumes(path: string): Promise<string[]> {
  const lines = (await btrfs("subvolume", "list", "-o", path)).matchAll(/^ID \d+ gen \d+ top level \d+ path (.*)$/gm);
  return [...lines].map(([, child = ""]) => child);
}

export async function showQuota(
  path: string,
): Promise<{ usedBytes: number; exclusiveBytes: number; limitBytes: number }> {
  const { stdout, stderr } = await runWithDefaults("btrfs", "qgroup", "show", "-rf", "--raw", path);
  // If the quota data is inconsistent, the kernel enforces no quota until a rescan, so start a rescan. Ignore errors,
  // because the command fails if a rescan is already running.
  if (stderr.includes("inconsistent")) await btrfs("quota", "rescan", path).catch(() => undefined);
  const [, used, exclusive, limit] = /^0\/\d+\s+(\d+)\s+(\d+)\s+(\d+|none)/m.exec(stdout) ?? [];
  if (used === undefined) throw new PoolError("Failed", `${path} has no quota group: ${stdout.trim()}`);
  return {
    usedBytes: Number(used),
    exclusiveBytes: Number(exclusive),
    limitBytes: limit === "none" ? Number.POSITIVE_INFINITY : Number(limit),
  };
}
