/** Splits bytes into lines, with a limit on their length. */
export class LineReader {
  readonly #maxBytes: number;
  readonly #decoder = new TextDecoder();
  #chunks: Uint8Array[] = [];
  #bufferedByteCount = 0;

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  /** Returns the lines that `chunk` completes. Throws if a line is too long. */
  push(chunk: Uint8Array): string[] {
    const lines: string[] = [];
    let start = 0;
    for (let at = chunk.indexOf(10); at >= 0; at = chunk.indexOf(10, start)) {
      this.#append(chunk.subarray(start, at));
      lines.push(this.#take());
      start = at + 1;
    }
    if (start < chunk.length) this.#append(chunk.slice(start));
    return lines;
  }

  #append(part: Uint8Array): void {
    this.#bufferedByteCount += part.length;
    if (this.#bufferedByteCount > this.#maxBytes) throw new Error(`A line is longer than ${this.#maxBytes} bytes`);
    this.#chunks.push(part);
  }

  #take(): string {
    const line = new Uint8Array(this.#bufferedByteCount);
    let at = 0;
    for (const chunk of this.#chunks) {
      line.set(chunk, at);
      at += chunk.length;
    }
    this.#chunks = [];
    this.#bufferedByteCount = 0;
    return this.#decoder.decode(line);
  }
}
