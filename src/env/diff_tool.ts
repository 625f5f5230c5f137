/** An external diff tool as an effect, for the CLI. */
export interface DiffTool {
  /**
   * Writes two directories of files, runs `command` (a line for the shell, to which both directories' paths are added) with our standard output, and
   * removes them again. Resolves to its exit code: diff's is 0 for no differences, 1 for some.
   */
  compare(command: string, live: FileTexts, merged: FileTexts): Promise<number>;
}

export type FileTexts = ReadonlyMap<string, string>;
