import type { ContainerStream } from "../../../wherry_api/node/kubelet_request_handler.ts";

const bytes = (text: string) => new TextEncoder().encode(text);
const text = (frame: Uint8Array) => new TextDecoder().decode(frame);

/**
 * A fake process that reads stdin to the end and then exits with `code`. It writes the input to stdout, and an
 * upper-case copy to stderr.
 */
export class EchoProcess implements ContainerStream {
  readonly output: AsyncIterable<{ stream: "stdout" | "stderr"; bytes: Uint8Array }>;
  readonly exitCode: Promise<number | undefined>;
  readonly terminalSizes: [number, number][] = [];
  closed = false;
  #input: string[] = [];
  #ended = Promise.withResolvers<void>();

  constructor(code: number) {
    const input = this.#input;
    const ended = this.#ended.promise;
    this.output = (async function* () {
      await ended;
      yield { stream: "stdout" as const, bytes: bytes(input.join("")) };
      yield { stream: "stderr" as const, bytes: bytes(input.join("").toUpperCase()) };
    })();
    this.exitCode = ended.then(() => code);
  }
  async writeStdin(chunk: Uint8Array): Promise<void> {
    this.#input.push(text(chunk));
  }
  endStdin(): void {
    this.#ended.resolve();
  }
  async resize(columns: number, rows: number): Promise<void> {
    this.terminalSizes.push([columns, rows]);
  }
  close(): void {
    this.closed = true;
    this.#ended.resolve();
  }
}
