import { spawn } from "node:child_process";
import { withInputFile } from "../fs/input_file.ts";

export interface ToolResult {
  /** The exit code, or -1 if the process was killed by a signal. */
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

/**
 * A tool can hang on a lock or a namespace that is being torn down. It must not block a pod or the node's network
 * indefinitely.
 */
const defaultTimeoutMs = 30_000;
const maxQuotedLength = 2000;

/** After `su`, and under cron, the PATH lacks the sbin directories. LC_ALL=C keeps the output parseable. */
export const toolEnvironment = () => ({
  ...process.env,
  PATH: `${process.env.PATH ?? "/usr/bin:/bin"}:/usr/local/sbin:/usr/sbin:/sbin`,
  LC_ALL: "C",
});

/** Runs a host tool such as ip or nft. Rejects only if the tool cannot be started. */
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

/** Resolves to the tool's standard output. If the tool fails, rejects with its standard error. */
export async function runOrThrow(command: string, args: readonly string[], input = ""): Promise<string> {
  const result = await run(command, args, input);
  if (result.code === 0) return result.stdout;
  const commandLine = [command, ...args].join(" ");
  // Omit a long input, such as the rules of thousands of Services. nft quotes the line that it rejects.
  const quotedInput = input === "" || input.length > maxQuotedLength ? "" : ` with input:\n${input.trim()}\n`;
  throw new Error(
    `Command "${commandLine}"${quotedInput} failed with exit code ${result.code}: ${result.stderr.trim().slice(0, maxQuotedLength)}`,
  );
}

/** Joins commands into the standard input of a tool in batch mode. */
export const batch = (lines: readonly string[]) => `${lines.join("\n")}\n`;
