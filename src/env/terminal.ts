/** The CLI's standard input, output and error streams. */
export interface Terminal {
  /**
   * Writes to standard output, and resolves when the text is flushed. Await it for backpressure. Throws BrokenPipe if
   * the reader has closed the output.
   */
  write(text: string | Uint8Array): Promise<void>;
  writeError(text: string | Uint8Array): Promise<void>;
  readonly outputIsTerminal: boolean;
  /** Default: `outputIsTerminal`. */
  readonly errorIsTerminal?: boolean;
  readonly inputIsTerminal: boolean;
  /** Yields standard input as it arrives. Unless it is a terminal, it can be read only once. */
  input(): AsyncIterable<Uint8Array>;
  /** Undefined if the output is not a terminal. */
  size(): TerminalSize | undefined;
  /** Returns a function that unsubscribes. */
  onResize(callback: () => void): () => void;
  /**
   * Turns raw mode on or off. In raw mode, keys are delivered immediately without echo, and Ctrl-C arrives as a byte
   * instead of a signal. Ignored if the input is not a terminal.
   */
  setRaw(raw: boolean): void;
}

export interface TerminalSize {
  readonly columns: number;
  readonly rows: number;
}

/** The reader closed the output, as in `wherry get pods | head -1`. The command should exit quietly. */
export class BrokenPipe extends Error {
  override readonly name = "BrokenPipe";
}
