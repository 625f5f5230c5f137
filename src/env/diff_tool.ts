/** Runs an external diff tool for the CLI. */
export interface DiffTool {
  /**
   * Writes `live` and `merged` to a temporary directory each (like `kubectl diff`), runs the shell command `command`
   * with both paths appended, and removes the directories. The command inherits standard output. Resolves to its exit
   * code: diff returns 0 if there are no differences, and 1 if there are.
   */
  compare(command: string, live: FileTexts, merged: FileTexts): Promise<number>;
}

/** File contents by file name. */
export type FileTexts = ReadonlyMap<string, string>;
