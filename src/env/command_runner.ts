/** Runs external commands, such as docker, ssh or kustomize. */
export interface CommandRunner {
  /**
   * Starts the command, and kills it after `timeoutMs`. If it prompts for a password, it reads the password directly
   * from the terminal.
   */
  start(
    program: string,
    args: readonly string[],
    input?: AsyncIterable<Uint8Array>,
    timeoutMs?: number,
  ): RunningCommand;
}

export interface RunningCommand {
  /** Standard output. The caller must read all of it. */
  readonly output: AsyncIterable<Uint8Array>;
  /** Resolves to the exit code and standard error when the command exits. Rejects if the command is not installed. */
  readonly exited: Promise<{ readonly code: number; readonly stderr: string }>;
}
