/** One child process that parses deploy files. Each read has its own limits of time, memory and output. */

import { type ChildProcessWithoutNullStreams, spawn } from "node:child_process";
import { readFile } from "node:fs/promises";
import type { Clock, Timer } from "../../../../env/clock.ts";
import { preferAsOomVictim } from "../../../../env/real/host/oom_victim.ts";
import { totalMemoryBytes } from "../../../../env/real/host/total_memory.ts";
import { parseJson } from "../../../../lib/json/text.ts";
import { childMemoryLimitBytes } from "../../../../lib/small_host.ts";
import { type DeployInput, failedRead, type ReadResult } from "../../../model/deploy_input.ts";
import { limits } from "../../../model/objects/input_limits.ts";

/** The first line of an input. The contents of the files follow it. */
export interface InputHeader extends Omit<DeployInput, "files"> {
  readonly files: readonly { readonly path: string; readonly size: number; readonly isExecutable: boolean }[];
}

export interface ReaderProcessOptions {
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

export class ReaderProcess {
  readonly #options: ReaderProcessOptions;
  readonly #child: ChildProcessWithoutNullStreams;
  /** Rejects if the process cannot be started. */
  readonly #closed: Promise<unknown>;
  #isAlive = true;
  #stderrText = "";

  constructor(options: ReaderProcessOptions) {
    // Pass only the variables that Deno needs to find its cache, because the server's environment may hold credentials.
    const env = Object.fromEntries(
      Object.entries(process.env).filter(([name]) => /^(HOME$|DENO_(DIR|NO_))/.test(name)),
    );
    const child = spawn(options.executable, options.args, { cwd: "/", env, stdio: "pipe" });
    this.#options = options;
    this.#child = child;
    this.#closed = new Promise((resolve, reject) => child.on("error", reject).on("close", resolve));
    const markDead = () => {
      this.#isAlive = false;
    };
    child.once("exit", markDead);
    this.#closed.catch(markDead);
    // Ignore a broken pipe, because the exit status shows why the child did not read its input.
    child.stdin.on("error", () => undefined);
    child.stderr.on("data", (chunk: Buffer) => {
      this.#stderrText = (this.#stderrText + chunk.toString()).slice(0, 300);
    });
    preferAsOomVictim(child);
  }

  get isAlive(): boolean {
    return this.#isAlive;
  }

  async memoryBytes(): Promise<number> {
    const status = await readFile(`/proc/${this.#child.pid}/status`, "utf8").catch(() => "");
    return Number(/^RssAnon:\s*(\d+)/m.exec(status)?.[1] ?? 0) * 1024;
  }

  kill(): void {
    this.#isAlive = false;
    this.#child.kill("SIGKILL");
  }

  /** Call it once at a time. The process is dead after a read that throws or exceeds a limit. */
  async read(input: DeployInput): Promise<ReadResult> {
    const { clock, timeoutMs = 20_000 } = this.#options;
    const { maxMemoryBytes = childMemoryLimitBytes(256 << 20, totalMemoryBytes()) } = this.#options;
    const child = this.#child;
    let exceededLimit: string | undefined;
    const killForExceeding = (limit: string) => {
      exceededLimit ??= limit;
      this.kill();
    };
    let isReading = true;
    let memoryTimer: Timer | undefined;
    const checkMemory = async () => {
      const bytes = await this.memoryBytes();
      if (!isReading) return;
      if (bytes > maxMemoryBytes) killForExceeding(`more than ${maxMemoryBytes >> 20} MiB of memory`);
      else memoryTimer = clock.schedule(memoryCheckMs, checkMemory);
    };
    void checkMemory();
    const deadline = clock.schedule(timeoutMs, () => killForExceeding(`more than ${timeoutMs / 1000} s`));

    const output: Buffer[] = [];
    let outputBytes = 0;
    const line = Promise.withResolvers<string>();
    const onOutput = (chunk: Buffer) => {
      outputBytes += chunk.length;
      if (outputBytes > maxOutputBytes) return killForExceeding(`more than ${maxOutputBytes >> 20} MiB for the result`);
      output.push(chunk);
      if (chunk.includes("\n")) line.resolve(Buffer.concat(output).toString());
    };
    child.stdout.on("data", onOutput);
    child.stdin.write(encodeInput(input));

    const text = await Promise.race([line.promise, this.#closed.then(() => undefined)]).finally(() => {
      isReading = false;
      child.stdout.off("data", onOutput);
      deadline.cancel();
      memoryTimer?.cancel();
    });
    if (exceededLimit !== undefined)
      return failedRead(`reading the files takes ${exceededLimit}. ${limitExceededAdvice}`);
    if (text === undefined)
      throw new Error(
        `cannot read the files: ${this.#stderrText.trim() || `the process was stopped by ${child.signalCode}`}`,
      );
    // Safe cast: the child has printed a ReadResult.
    return parseJson(text) as ReadResult;
  }
}

function encodeInput(input: DeployInput): Buffer {
  const entries = [...input.files];
  const header: InputHeader = {
    ...input,
    files: entries.map(([path, file]) => ({ path, size: file.bytes.length, isExecutable: file.isExecutable === true })),
  };
  return Buffer.concat([Buffer.from(`${JSON.stringify(header)}\n`), ...entries.map(([, file]) => file.bytes)]);
}
