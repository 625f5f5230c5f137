/** Opens the user's text editor for the CLI. */
export interface Editor {
  /**
   * Writes `text` to a temporary file, runs the shell command `command` with the file's path appended, and waits for
   * the editor to exit. Throws if the editor fails.
   */
  edit(command: string, text: string): Promise<EditedText>;
}

export interface EditedText {
  readonly text: string;
  /** The path of the temporary file. The file exists until remove() is called, and only its owner can read it. */
  readonly path: string;
  remove(): Promise<void>;
}
