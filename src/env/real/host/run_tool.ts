import { spawn } from "node:child_process";
import { withInputFile } from "../fs/input_file.ts";

export interface ToolResult {
  /** The exit code, or -1 if the process was killed by a signal. */
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

/**
 * How long a tool may run before it is killed. A tool can hang on a lock or on a namespace that is being torn down, and
 * must not block a pod or the node's network indefinitely.
 */
const defaultTimeoutMs = 30_000;
const maxQuotedLength = 2000;

/**
 * The environment for host tools. It adds the sbin directories, which PATH lacks after `su` and under cron, and sets
 * LC_ALL=C to keep the output parseable.
 */
export const toolEnvironment = () => ({
  ...process.env,
  PATH: `${process.env.PATH ?? "/usr/bin:/bin"}:/usr/local/sbin:/usr/sbin:/sbin`,
  LC_ALL: "C",
});

/** Runs a host tool such as ip or nft. Throws only if the tool cannot be started. */
export function run(
  command: string,
  args: readonly string[],
  input = "",
  timeout = defaultTimeoutMs,
): Promise<ToolResult> {
  return new Promise((resolve, reject) => {
    const options = { env: toolEnvironment(), timeout, killSignal: "SIGKILL" } as const;
    const start = (stdin: number | "ignore") => spawn(command, args, { stdio: [stdin, "pipe", "pipe"], ...options });
    const child = input === "" ? start("ignore") : withInputFile(input, start);
    let stdout = "";
    let stderr = "";
    child.stdout?.on("data", (chunk: Buffer) => {
      stdout += chunk.toString();
    });
    child.stderr?.on("data", (chunk: Buffer) => {
      stderr += chunk.toString();
    });
    child.on("error", (cause) =>
      reject(new Error(`Cannot run ${command}: install it (packages iproute2, nftables, util-linux)`, { cause })),
    );
    child.on("close", (code, signal) => {
      const killReason = code === null ? `killed by ${signal} (the timeout is ${timeout / 1000} s)` : "";
      resolve({ code: code ?? -1, stdout, stderr: stderr + killReason });
    });
  });
}

/**
 * Runs a host tool and returns its standard output. If the tool fails, throws an error that includes its standard
 * error.
 */
export async function runOrThrow(command: string, args: readonly string[], input = ""): Promise<string> {
  const result = await run(command, args, input);
  if (result.code === 0) return result.stdout;
  const commandLine = [command, ...args].join(" ");
  // Omit a long input, such as the nftables rules for thousands of Services. nft's own error message already quotes the
  // rejected line.
  const quotedInput = input === "" || input.length > maxQuotedLength ? "" : ` with input:\n${input.trim()}\n`;
  throw new Error(
    `Command "${commandLine}"${quotedInput} failed with exit code ${result.code}: ${result.stderr.trim().slice(0, maxQuotedLength)}`,
  );
}

/** Joins commands into the standard input of a tool in batch mode. */
export const batchInput = (lines: readonly string[]) => `${lines.join("\n")}\n`;
