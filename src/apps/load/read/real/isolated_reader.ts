/**
 * Parses users' deploy files in a child process. A few lines of YAML aliases, `extends` or variables can take minutes
 * or gigabytes to expand, which would block the server's event loop and therefore Raft.
 */

import { spawn } from "node:child_process";
import { readFile } from "node:fs/promises";
import type { Clock, Timer } from "../../../../env/clock.ts";
import { preferAsOomVictim } from "../../../../env/real/host/oom_victim.ts";
import { totalMemoryBytes } from "../../../../env/real/host/total_memory.ts";
import { parseJson } from "../../../../lib/json/text.ts";
import { childMemoryLimitBytes } from "../../../../lib/small_host.ts";
import {
  type DeployInput,
  failedRead,
  fileTreeProblem,
  type Reader,
  type ReadResult,
} from "../../../model/deploy_input.ts";
import { limits } from "../../../model/objects/input_limits.ts";

/** The first line of the child's input. The contents of the files follow it. */
export interface InputHeader extends Omit<DeployInput, "files"> {
  readonly files: readonly { readonly path: string; readonly size: number; readonly isExecutable: boolean }[];
}

export interface IsolatedReaderOptions {
  readonly executable: string;
  readonly args: readonly string[];
  readonly clock: Clock;
  readonly timeoutMs?: number;
  readonly maxMemoryBytes?: number;
}

const memoryCheckMs = 20;
/**
 * The maximum size of the child's output. It is larger than `limits.objectBytes`, because the output also contains the
 * line numbers of the objects' fields.
 */
const maxOutputBytes = 3 * limits.objectBytes;
const limitExceededAdvice =
  "Look for a cycle in extends or include, and for aliases or variables that repeat each other";

/**
 * Returns a reader that parses each input in a new child process. Only one child reads at a time; further calls are
 * queued. `prepare` starts the next child early, because its start takes as long as a read.
 */
export function isolatedReader(options: IsolatedReaderOptions): Reader {
  let queue: Promise<unknown> = Promise.resolve();
  let spare: Child | undefined;
  const takeChild = () => {
    const taken = spare ?? startChild(options);
    spare = undefined;
    return taken;
  };
  const prepare = (signal: AbortSignal) => {
    if (spare !== undefined || signal.aborted) return;
    const started = startChild(options);
    spare = started;
    const drop = () => spare === started && takeChild().child.kill("SIGKILL");
    signal.addEventListener("abort", drop, { once: true });
    started.child.once("exit", drop);
    started.closed.catch(drop);
  };
  const read = async (input: DeployInput) => {
    const problem = fileTreeProblem(input.files);
    if (problem !== undefined) return failedRead(problem);
    const result = queue.then(() => readInChild(options, takeChild(), input));
    queue = result.then(
      () => undefined,
      () => undefined,
    );
    return result;
  };
  return Object.assign(read, { prepare });
}

function startChild({ executable, args }: IsolatedReaderOptions) {
  // Pass only the variables that Deno needs to find its cache, because the server's environment may hold credentials.
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => /^(HOME$|DENO_(DIR|NO_))/.test(name)));
  const child = spawn(executable, args, { cwd: "/", env, stdio: "pipe" });
  const closed = new Promise<number | null>((resolve, reject) => child.on("error", reject).on("close", resolve));
  preferAsOomVictim(child);
  return { child, closed };
}
type Child = ReturnType<typeof startChild>;

async function readInChild(
  options: IsolatedReaderOptions,
  { child, closed }: Child,
  input: DeployInput,
): Promise<ReadResult> {
  const { clock, timeoutMs = 20_000, maxMemoryBytes = childMemoryLimitBytes(256 << 20, totalMemoryBytes()) } = options;
  let exceededLimit: string | undefined;
  const killForExceeding = (limit: string) => {
    exceededLimit ??= limit;
    child.kill("SIGKILL");
  };
  let isRunning = true;
  let memoryTimer: Timer | undefined;
  const checkMemory = async () => {
    const status = await readFile(`/proc/${child.pid}/status`, "utf8").catch(() => "");
    if (Number(/^RssAnon:\s*(\d+)/m.exec(status)?.[1]) * 1024 > maxMemoryBytes)
      killForExceeding(`more than ${maxMemoryBytes >> 20} MiB of memory`);
    else if (isRunning) memoryTimer = clock.schedule(memoryCheckMs, checkMemory);
  };
  void checkMemory();
  const deadline = clock.schedule(timeoutMs, () => killForExceeding(`more than ${timeoutMs / 1000} s`));

  const output: Buffer[] = [];
  let outputBytes = 0;
  let stderrText = "";
  child.stdout.on("data", (chunk: Buffer) => {
    outputBytes += chunk.length;
    if (outputBytes > maxOutputBytes) killForExceeding(`more than ${maxOutputBytes >> 20} MiB for the result`);
    else output.push(chunk);
  });
  child.stderr.on("data", (chunk: Buffer) => {
    stderrText = (stderrText + chunk.toString()).slice(0, 300);
  });
  const entries = [...input.files];
  const header: InputHeader = {
    ...input,
    files: entries.map(([path, file]) => ({ path, size: file.bytes.length, isExecutable: file.isExecutable === true })),
  };
  // Ignore a broken pipe, because the exit status shows why the child did not read its input.
  child.stdin.on("error", () => undefined);
  child.stdin.end(
    Buffer.concat([Buffer.from(`${JSON.stringify(header)}\n`), ...entries.map(([, file]) => file.bytes)]),
  );

  const code = await closed.finally(() => {
    isRunning = false;
    deadline.cancel();
    memoryTimer?.cancel();
  });
  if (exceededLimit !== undefined)
    return failedRead(`reading the files takes ${exceededLimit}. ${limitExceededAdvice}`);
  if (code !== 0)
    throw new Error(`cannot read the files: ${stderrText.trim() || `the process was stopped by ${child.signalCode}`}`);
  // Safe cast: the child has printed a ReadResult.
  return parseJson(Buffer.concat(output).toString()) as ReadResult;
}
