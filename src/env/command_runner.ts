/** External commands as an effect, for CLI commands that run docker or ssh. */
export interface CommandRunner {
  /** What asks for a password asks the terminal itself. */
  start(program: string, args: readonly string[], input?: AsyncIterable<Uint8Array>): RunningCommand;
}

export interface RunningCommand {
  /** Standard output; to be read to its end. */
  readonly output: AsyncIterable<Uint8Array>;
  /** Rejects when there is no such program. */
  readonly ended: Promise<{ readonly code: number; readonly errors: string }>;
}
