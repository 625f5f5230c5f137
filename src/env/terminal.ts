/** Standard streams as an effect, for the command line. */
export interface Terminal {
  /** Resolves when the text is flushed. Await it for backpressure. Rejects with BrokenPipe. */
  write(text: string | Uint8Array): Promise<void>;
  writeError(text: string | Uint8Array): Promise<void>;
  readonly outputIsTerminal: boolean;
  readonly inputIsTerminal: boolean;
  /** Yields standard input as it arrives. It can be read only once. */
  input(): AsyncIterable<Uint8Array>;
  /** Undefined if the output is not a terminal. */
  size(): TerminalSize | undefined;
  /** Returns a function that unsubscribes. */
  onResize(callback: () => void): () => void;
  /**
   * In raw mode, keys are delivered at once without echo, and Ctrl-C is a byte. Ignored if the input is not a terminal.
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
