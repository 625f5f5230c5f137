/** External commands as an effect, for CLI commands that run docker or ssh. */
export interface CommandRunner {
  /** A command that prompts for a password reads it directly from the terminal. */
  start(program: string, args: readonly string[], input?: AsyncIterable<Uint8Array>): RunningCommand;
}

export interface RunningCommand {
  /** Standard output. The caller must read all of it. */
  readonly output: AsyncIterable<Uint8Array>;
  /** Resolves when the command exits. Rejects if the command is not installed. */
  readonly ended: Promise<{ readonly code: number; readonly errors: string }>;
}
