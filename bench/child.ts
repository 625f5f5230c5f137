/** Child processes of a benchmark. Each command and each response is one line of JSON, sent one at a time. */
import { type ChildProcess, spawn } from "node:child_process";
import { createInterface } from "node:readline";

export class Child {
  readonly #process: ChildProcess;
  readonly #name: string;
  readonly #answers: { resolve: (answer: unknown) => void; reject: (error: Error) => void }[] = [];
  #log = "";

  constructor(name: string, script: string, setup: unknown) {
    this.#name = name;
    const child = spawn(process.execPath, [script, JSON.stringify(setup)], { stdio: ["pipe", "pipe", "pipe"] });
    this.#process = child;
    child.stderr.on("data", (chunk: Buffer) => {
      this.#log = (this.#log + chunk.toString()).slice(-4000);
    });
    createInterface({ input: child.stdout }).on("line", (line) => {
      const answer: unknown = JSON.parse(line);
      const waiting = this.#answers.shift();
      if (isFailure(answer)) waiting?.reject(new Error(`${this.#name}: ${answer.error}`));
      else waiting?.resolve(answer);
    });
    child.on("exit", (code, signal) => {
      for (const { reject } of this.#answers.splice(0))
        reject(new Error(`${this.#name} exited with ${code ?? signal}: ${this.#log}`));
    });
  }

  get pid(): number {
    return this.#process.pid ?? 0;
  }

  /** Sends a command. `parse` validates the child's response. */
  request<Answer>(question: unknown, read: (answer: unknown) => Answer): Promise<Answer> {
    const answered = new Promise<unknown>((resolve, reject) => {
      this.#answers.push({ resolve, reject });
    });
    if (this.#process.exitCode !== null) throw new Error(`${this.#name} has exited: ${this.#log}`);
    this.#process.stdin?.write(`${JSON.stringify(question)}\n`);
    return answered.then(read);
  }

  async end(): Promise<void> {
    const child = this.#process;
    if (child.exitCode !== null || child.signalCode !== null) return;
    const gone = new Promise<void>((resolve) => child.once("exit", () => resolve()));
    child.stdin?.end();
    const killTimer = setTimeout(() => child.kill("SIGKILL"), 5000);
    await gone;
    clearTimeout(killTimer);
  }
}

function isFailure(answer: unknown): answer is { readonly error: string } {
  return typeof answer === "object" && answer !== null && "error" in answer;
}

/** Runs in the child: responds to each command until standard input is closed. */
export async function serveCommands(answer: (question: unknown) => Promise<unknown>): Promise<void> {
  for await (const line of createInterface({ input: process.stdin })) {
    let answered: unknown;
    try {
      answered = (await answer(JSON.parse(line))) ?? {};
    } catch (error) {
      answered = { error: error instanceof Error ? (error.stack ?? error.message) : String(error) };
    }
    process.stdout.write(`${JSON.stringify(answered)}\n`);
  }
}
