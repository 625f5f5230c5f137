/** Child processes of a benchmark. Each command and each response is one line of JSON, sent one at a time. */
import { type ChildProcess, spawn } from "node:child_process";
import { createInterface } from "node:readline";

export class Child {
  readonly #process: ChildProcess;
  readonly #name: string;
  readonly #pending: { resolve: (response: unknown) => void; reject: (error: Error) => void }[] = [];
  #log = "";

  /** `wrapper` is a command that executes its arguments, such as nsenter. */
  constructor(name: string, script: string, setup: unknown, wrapper: readonly string[] = []) {
    this.#name = name;
    const [program = process.execPath, ...args] = [...wrapper, process.execPath, script, JSON.stringify(setup)];
    const child = spawn(program, args, { stdio: ["pipe", "pipe", "pipe"] });
    this.#process = child;
    child.stderr.on("data", (chunk: Buffer) => {
      this.#log = (this.#log + chunk.toString()).slice(-4000);
    });
    createInterface({ input: child.stdout }).on("line", (line) => {
      const response: unknown = JSON.parse(line);
      const waiting = this.#pending.shift();
      if (isFailure(response)) waiting?.reject(new Error(`${this.#name}: ${response.error}`));
      else waiting?.resolve(response);
    });
    child.on("exit", (code, signal) => {
      for (const { reject } of this.#pending.splice(0))
        reject(new Error(`${this.#name} exited with ${code ?? signal}: ${this.#log}`));
    });
  }

  get pid(): number {
    return this.#process.pid ?? 0;
  }

  get isRunning(): boolean {
    return this.#process.exitCode === null && this.#process.signalCode === null;
  }

  /** Sends a command. `parse` validates the child's response. */
  request<Result>(command: unknown, parse: (response: unknown) => Result): Promise<Result> {
    if (!this.isRunning) throw new Error(`${this.#name} has exited: ${this.#log}`);
    const result = new Promise<unknown>((resolve, reject) => {
      this.#pending.push({ resolve, reject });
    });
    this.#process.stdin?.write(`${JSON.stringify(command)}\n`);
    return result.then(parse);
  }

  async end(): Promise<void> {
    const child = this.#process;
    if (!this.isRunning) return;
    const exited = new Promise<void>((resolve) => child.once("exit", () => resolve()));
    child.stdin?.end();
    const killTimer = setTimeout(() => child.kill("SIGKILL"), 5000);
    await exited;
    clearTimeout(killTimer);
  }
}

function isFailure(response: unknown): response is { readonly error: string } {
  return typeof response === "object" && response !== null && "error" in response;
}

/** Runs in the child: responds to each command until standard input is closed. */
export async function serveCommands(execute: (command: unknown) => Promise<unknown>): Promise<void> {
  for await (const line of createInterface({ input: process.stdin })) {
    let result: unknown;
    try {
      result = (await execute(JSON.parse(line))) ?? {};
    } catch (error) {
      result = { error: error instanceof Error ? (error.stack ?? error.message) : String(error) };
    }
    process.stdout.write(`${JSON.stringify(result)}\n`);
  }
}
