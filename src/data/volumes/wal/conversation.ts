/** Talks to a script in a tenant's container. Its output is untrusted, so every read has a size and a time limit. */
import type { Clock } from "../../../env/clock.ts";
import type { LogChunk, RuntimeStream } from "../../../node/container/runtime.ts";
import { BackupError } from "../../backup/backup_error.ts";

const maxLineBytes = 4096;
const maxErrorChars = 400;

export class Conversation {
  /** The last lines of standard error. */
  errors = "";
  readonly #stream: RuntimeStream;
  readonly #output: AsyncIterator<LogChunk>;
  readonly #clock: Clock;
  readonly #signal: AbortSignal;
  readonly #onErrorLine: ((line: string) => void) | undefined;
  #unread: Buffer = Buffer.alloc(0);
  #errorLine = "";

  constructor(stream: RuntimeStream, clock: Clock, signal: AbortSignal, onErrorLine?: (line: string) => void) {
    this.#stream = stream;
    this.#output = stream.output[Symbol.asyncIterator]();
    this.#clock = clock;
    this.#signal = signal;
    this.#onErrorLine = onErrorLine;
  }

  send(data: string | Uint8Array, limitMs = 60_000): Promise<void> {
    return this.#within(limitMs, this.#stream.writeStdin(typeof data === "string" ? Buffer.from(`${data}\n`) : data));
  }

  /** Undefined if the script has ended. */
  nextLine(limitMs: number): Promise<string | undefined> {
    const read = async () => {
      while (!this.#unread.includes(10)) {
        if (this.#unread.length > maxLineBytes) throw new BackupError("the container printed an overlong line");
        const bytes = await this.#nextChunk();
        if (bytes === undefined) return undefined;
        this.#unread = Buffer.concat([this.#unread, bytes]);
      }
      const end = this.#unread.indexOf(10);
      const line = this.#unread.toString("utf8", 0, Math.min(end, maxLineBytes));
      this.#unread = this.#unread.subarray(end + 1);
      return line;
    };
    return this.#within(limitMs, read());
  }

  async line(limitMs = 60_000): Promise<string> {
    return (await this.nextLine(limitMs)) ?? this.#throwEnded();
  }

  async ask(command: string, limitMs?: number): Promise<string> {
    await this.send(command);
    return this.line(limitMs);
  }

  bytes(count: number): Promise<Buffer> {
    const read = async () => {
      const content = Buffer.allocUnsafe(count);
      for (let filled = 0; ;) {
        const copied = this.#unread.copy(content, filled);
        [filled, this.#unread] = [filled + copied, this.#unread.subarray(copied)];
        if (filled === count) return content;
        this.#unread = Buffer.from((await this.#nextChunk()) ?? this.#throwEnded());
      }
    };
    return this.#within(60_000, read());
  }

  close(): void {
    this.#stream.close();
  }

  #throwEnded(): never {
    throw new BackupError(this.errors.trim() || "the container has stopped");
  }

  async #nextChunk(): Promise<Uint8Array | undefined> {
    for (;;) {
      const { done, value } = await this.#output.next();
      if (done) return undefined;
      if (value.stream === "stdout") return value.bytes;
      const text = Buffer.from(value.bytes).toString();
      this.errors = (this.errors + text).slice(-maxErrorChars);
      const lines = (this.#errorLine + text).split("\n");
      this.#errorLine = lines.pop()?.slice(0, maxLineBytes) ?? "";
      for (const line of lines) this.#onErrorLine?.(line);
    }
  }

  #within<T>(limitMs: number, work: Promise<T>): Promise<T> {
    const { promise: stopped, reject } = Promise.withResolvers<never>();
    const abort = () => reject(this.#signal.reason);
    const timer = this.#clock.schedule(limitMs, () =>
      reject(new BackupError(`the container did not answer for ${Math.round(limitMs / 1000)} s`)),
    );
    if (this.#signal.aborted) abort();
    this.#signal.addEventListener("abort", abort);
    return Promise.race([stopped, work]).finally(() => {
      timer.cancel();
      this.#signal.removeEventListener("abort", abort);
    });
  }
}
