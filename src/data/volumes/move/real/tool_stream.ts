/** Runs a program with streams as its input and output. */

import { spawn } from "node:child_process";
import { inDirectory } from "../../../../env/real/fs/isolation/isolate.ts";
import { toolEnvironment } from "../../../../env/real/host/run_tool.ts";
import type { ByteStream } from "../directory_copier.ts";

interface ToolOptions {
  readonly directory: string;
  readonly signal: AbortSignal;
  readonly input?: ByteStream;
  /** Exit codes other than 0 that are not failures. */
  readonly toleratedExitCodes?: readonly number[];
}

const maxErrorLength = 1000;

/**
 * Runs a program and yields its standard output. Throws if the input stream or the program fails. The program has
 * always exited when the iteration ends, even if the caller stops early.
 */
export async function* streamToolOutput(
  program: string,
  args: readonly string[],
  { directory, signal, input, toleratedExitCodes = [] }: ToolOptions,
): AsyncGenerator<Uint8Array> {
  signal.throwIfAborted();
  // Clear TAR_OPTIONS, so that the environment cannot add options to tar.
  const env = { ...toolEnvironment(), TAR_OPTIONS: "" };
  const child = spawn(...inDirectory(directory, [program, ...args]), { env, stdio: ["pipe", "pipe", "pipe"] });
  const kill = () => void child.kill("SIGKILL");
  signal.addEventListener("abort", kill, { once: true });
  let stderrText = "";
  child.stderr.on("data", (chunk: Buffer) => {
    if (stderrText.length < maxErrorLength) stderrText += chunk.toString();
  });
  const exited = new Promise<number | Error>((resolve) => {
    child.on("error", (cause) => resolve(new Error(`cannot run ${program} in ${directory}`, { cause })));
    child.on("close", (code) => resolve(code ?? -1));
  });

  // Ignore write errors. They occur if the program has already exited, and its exit code is the more useful error.
  child.stdin.on("error", () => undefined);
  let inputFailure: { readonly error: unknown } | undefined;
  let hasExited = false;
  let resumeWriting = () => {};
  void exited.then(() => {
    hasExited = true;
    resumeWriting();
  });
  const inputWritten = (async () => {
    for await (const chunk of input ?? []) {
      if (hasExited) return;
      await new Promise<void>((resolve) => {
        resumeWriting = resolve;
        child.stdin.write(chunk, () => resolve());
      });
    }
    child.stdin.end();
  })().catch((error: unknown) => {
    inputFailure = { error };
    kill();
  });

  try {
    // Without a process ID the program did not start, and has no output.
    if (child.pid !== undefined) yield* child.stdout;
    const code = await exited;
    signal.throwIfAborted();
    if (code === 0) await inputWritten;
    if (inputFailure !== undefined) throw inputFailure.error;
    if (code instanceof Error) throw code;
    if (code !== 0 && !toleratedExitCodes.includes(code))
      throw new Error(
        `${program} failed in ${directory} with exit code ${code}: ${stderrText.trim().slice(0, maxErrorLength)}`,
      );
  } finally {
    signal.removeEventListener("abort", kill);
    kill();
    child.stdout.destroy();
    await exited;
  }
}

export async function runTool(program: string, args: readonly string[], options: ToolOptions): Promise<void> {
  for await (const _ of streamToolOutput(program, args, options));
}
