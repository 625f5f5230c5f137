import { spawn } from "node:child_process";

export interface CommandResult {
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

export interface CommandOptions {
  readonly env?: Readonly<Record<string, string>>;
  readonly input?: string | Uint8Array;
  readonly timeoutMs?: number;
  readonly cwd?: string;
}

/** If the command has a `--timeout` flag, allow that long plus time to report the timeout. */
function defaultTimeoutMs(args: readonly string[]): number {
  const seconds = /(?:^| )--timeout[= ](\d+)s(?: |$)/.exec(args.join(" "))?.[1] ?? 0;
  return Math.max(60_000, (Number(seconds) + 10) * 1000);
}

/** Runs a command and collects its output. Rejects only if the command cannot be started or times out. */
export function capture(
  command: string,
  args: readonly string[],
  options: CommandOptions = {},
): Promise<CommandResult> {
  return new Promise((resolve, reject) => {
    const child = spawn(command, [...args], {
      env: { ...process.env, ...options.env },
      cwd: options.cwd,
      stdio: ["pipe", "pipe", "pipe"],
    });
    const stdout: Buffer[] = [];
    const stderr: Buffer[] = [];
    const timeoutMs = options.timeoutMs ?? defaultTimeoutMs(args);
    const commandLine = [command, ...args].join(" ");
    const timer = setTimeout(() => {
      child.kill("SIGKILL");
      const output = `${Buffer.concat(stdout)}${Buffer.concat(stderr)}`.slice(-2000);
      reject(new Error(`Cannot finish "${commandLine}" within ${timeoutMs} ms; it wrote: ${output}`));
    }, timeoutMs);
    child.stdout.on("data", (chunk: Buffer) => stdout.push(chunk));
    child.stderr.on("data", (chunk: Buffer) => stderr.push(chunk));
    child.on("error", (cause) => {
      clearTimeout(timer);
      reject(new Error(`Cannot start "${commandLine}"`, { cause }));
    });
    child.on("close", (code) => {
      clearTimeout(timer);
      resolve({ code, stdout: Buffer.concat(stdout).toString(), stderr: Buffer.concat(stderr).toString() });
    });
    child.stdin.on("error", () => child.stdin.destroy());
    child.stdin.end(options.input ?? "");
  });
}

/** Like `capture`, but returns only standard output, and rejects if the command fails. */
export async function must(command: string, args: readonly string[], options: CommandOptions = {}): Promise<string> {
  const { code, stdout, stderr } = await capture(command, args, options);
  if (code !== 0) throw new Error(`"${[command, ...args].join(" ")}" exited with ${code}: ${stderr}${stdout}`);
  return stdout;
}

/** Disables disk-pressure eviction, so that tests do not depend on how full the host's disk is. */
export const noDiskEviction: readonly string[] = ["--eviction-hard", "memory.available<100Mi"];

/**
 * Polls until `condition` returns a value other than undefined or false. On timeout, its last error is the cause.
 * Many conditions start a process, so polling at a fixed short interval would occupy a whole core. The pause therefore
 * grows with the time that the condition takes and with the time waited so far, up to a second.
 */
export async function eventually<T>(
  description: string,
  condition: () => Promise<T | undefined | false> | T | undefined | false,
  timeoutMs = 30_000,
): Promise<T> {
  const startedAt = performance.now();
  let lastError: unknown;
  for (;;) {
    const attemptedAt = performance.now();
    try {
      const value = await condition();
      if (value !== undefined && value !== false) return value;
      lastError = undefined;
    } catch (error) {
      lastError = error;
    }
    const now = performance.now();
    if (now - startedAt > timeoutMs)
      throw new Error(`Timed out after ${timeoutMs} ms waiting for ${description}`, { cause: lastError });
    const pauseMs = 50 + Math.min(950, 8 * (now - attemptedAt), (now - startedAt) / 2);
    await new Promise((resolve) => setTimeout(resolve, pauseMs));
  }
}

/** The environment of `wherry up`. A test of the built-in backups turns them on with their flag. */
export const nodeEnvironment = (flags: readonly string[]): NodeJS.ProcessEnv =>
  flags.includes("--agent") ? process.env : { ...process.env, WHERRY_BUILT_IN_BACKUPS: "off" };
