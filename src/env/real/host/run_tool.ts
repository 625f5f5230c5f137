import { spawn } from "node:child_process";
import { withInputFile } from "../fs/input_file.ts";

export interface ToolResult {
  /** The exit code, or -1 if the process was killed by a signal. */
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

/** A tool that hangs (a lock, a namespace that is being torn down) must not hold its pod, or the node's network, for ever. */
const limitMs = 30_000;
const longestShown = 2000;

/** After `su`, and under cron, the PATH lacks the sbin directories. What tools print is read by programs. */
export const toolEnvironment = () => ({
  ...process.env,
  PATH: `${process.env.PATH ?? "/usr/bin:/bin"}:/usr/local/sbin:/usr/sbin:/sbin`,
  LC_ALL: "C",
});

/** Runs a tool of the machine's network. Rejects only when it cannot be started. */
export function run(command: string, args: readonly string[], input = "", timeout = limitMs): Promise<ToolResult> {
  return new Promise((resolve, reject) => {
    const how = { env: toolEnvironment(), timeout, killSignal: "SIGKILL" } as const;
    const start = (stdin: number | "ignore") => spawn(command, args, { stdio: [stdin, "pipe", "pipe"], ...how });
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
      const ended = code === null ? `killed by ${signal} (the timeout is ${timeout / 1000} s)` : "";
      resolve({ code: code ?? -1, stdout, stderr: stderr + ended });
    });
  });
}

/** Resolves with what it printed; rejects with its words when it fails. */
export async function runOrThrow(command: string, args: readonly string[], input = ""): Promise<string> {
  const ran = await run(command, args, input);
  if (ran.code === 0) return ran.stdout;
  const shown = [command, ...args].join(" ");
  // The rules of thousands of Services are no message; nft names the line that it refuses.
  const of = input === "" || input.length > longestShown ? "" : ` with input:\n${input.trim()}\n`;
  throw new Error(
    `Command "${shown}"${of} failed with exit code ${ran.code}: ${ran.stderr.trim().slice(0, longestShown)}`,
  );
}

/** Lines for a tool that reads them from its input. */
export const batch = (lines: readonly string[]) => `${lines.join("\n")}\n`;
