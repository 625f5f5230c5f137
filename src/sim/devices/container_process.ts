/** A process in a simulated container. It executes a script of simple instructions, which docker.ts describes. */
import { type Clock, sleep } from "../../env/clock.ts";
import type { LogChunk } from "../../node/container/runtime.ts";

const encoder = new TextEncoder();

export class SimProcess {
  /**
   * Resolves when the process exits. The code is 137 after SIGKILL. After SIGTERM it is 143, or 0 if the script has run
   * `exit-on-sigterm`.
   */
  readonly exitCode: Promise<number>;
  readonly #clock: Clock;
  readonly #onOutput: (chunk: LogChunk) => void;
  readonly #output: LogChunk[] = [];
  readonly #wakers = new Set<() => void>();
  readonly #exited = new AbortController();
  #stdin: Uint8Array[] = [];
  #stdinEnded = false;
  #ignoresSigterm = false;
  #sigtermExitCode = 143;
  #hasExited = false;
  /** The HTTP status by "ADDRESS:PORT". Undefined if the script has no `listen`, and so serves every port. */
  readonly #sockets: Map<string, number> | undefined;
  #finish: (code: number) => void = () => undefined;

  constructor(clock: Clock, script: readonly string[], onOutput: (chunk: LogChunk) => void) {
    this.#clock = clock;
    this.#onOutput = onOutput;
    // With a flag as its first argument, a database's image still counts as a server.
    const isScript = script[0] === "sim" || script[0] === "--sim";
    this.#sockets = isScript && script.includes("listen") ? new Map() : undefined;
    this.exitCode = new Promise((resolve) => {
      this.#finish = (code) => {
        if (this.#hasExited) return;
        this.#hasExited = true;
        resolve(code);
        this.#exited.abort();
        this.#wakeAll();
      };
    });
    void this.#run(isScript ? script.slice(1) : []);
  }

  /** The number of output chunks so far. */
  get outputChunkCount(): number {
    return this.#output.length;
  }

  /** The listening sockets as "ADDRESS:PORT". Undefined if the process serves every port. */
  get sockets(): readonly string[] | undefined {
    return this.#sockets && [...this.#sockets.keys()];
  }

  /** The status of the response to an HTTP request to `port`. Undefined if the connection would be refused. */
  statusAt(port: number, from: "network" | "loopback"): number | undefined {
    if (this.#sockets === undefined) return from === "network" ? 200 : undefined;
    const onLoopback = from === "loopback" ? this.#sockets.get(`127.0.0.1:${port}`) : undefined;
    return onLoopback ?? this.#sockets.get(`0.0.0.0:${port}`);
  }

  async #run(script: readonly string[]): Promise<void> {
    for (let at = 0; at < script.length && !this.#hasExited; at++) {
      switch (script[at]) {
        case "print":
          this.#write("stdout", `${script[++at] ?? ""}\n`);
          break;
        case "print-error":
          this.#write("stderr", `${script[++at] ?? ""}\n`);
          break;
        case "sleep":
          await sleep(this.#clock, Number(script[++at]), this.#exited.signal);
          break;
        case "listen":
          this.#sockets?.set(script[++at] ?? "", Number(script[++at]));
          break;
        case "close":
          this.#sockets?.delete(script[++at] ?? "");
          break;
        case "copy":
          await this.#copyStdinToStdout();
          this.#finish(0);
          break;
        case "ignore-sigterm":
          this.#ignoresSigterm = true;
          break;
        case "exit-on-sigterm":
          this.#sigtermExitCode = 0;
          break;
        case "crash-until":
          if (this.#clock.now() < Number(script[++at])) this.#finish(1);
          break;
        case "exit":
          this.#finish(Number(script[++at]));
          break;
        default:
          throw new Error(`The simulated script has an unknown instruction "${script[at]}"`);
      }
    }
  }

  async #copyStdinToStdout(): Promise<void> {
    while (!this.#hasExited) {
      const bytes = this.#stdin.shift();
      if (bytes !== undefined) this.#emit({ stream: "stdout", bytes });
      else if (this.#stdinEnded) return;
      else await this.#wait();
    }
  }

  #write(stream: LogChunk["stream"], text: string): void {
    this.#emit({ stream, bytes: encoder.encode(text) });
  }

  #emit(chunk: LogChunk): void {
    this.#output.push(chunk);
    this.#onOutput(chunk);
    this.#wakeAll();
  }

  #wakeAll(): void {
    for (const wake of [...this.#wakers]) wake();
  }

  #wait(signal?: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      const wake = () => {
        this.#wakers.delete(wake);
        signal?.removeEventListener("abort", wake);
        resolve();
      };
      this.#wakers.add(wake);
      signal?.addEventListener("abort", wake, { once: true });
    });
  }

  /**
   * Yields the output, starting at the chunk with index `from`. With `follow`, continues until the process exits or
   * `signal` is aborted.
   */
  async *read(from: number, follow: boolean, signal: AbortSignal): AsyncGenerator<LogChunk> {
    let at = from;
    while (!signal.aborted) {
      const chunk = this.#output[at];
      if (chunk !== undefined) {
        at++;
        yield chunk;
      } else if (this.#hasExited || !follow) return;
      else await this.#wait(signal);
    }
  }

  writeStdin(bytes: Uint8Array): void {
    this.#stdin.push(bytes.slice());
    this.#wakeAll();
  }

  endStdin(): void {
    this.#stdinEnded = true;
    this.#wakeAll();
  }

  /** Sends SIGTERM. */
  terminate(): void {
    if (!this.#ignoresSigterm) this.#finish(this.#sigtermExitCode);
  }

  /** Sends SIGKILL. */
  kill(): void {
    this.#finish(137);
  }
}
