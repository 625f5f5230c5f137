/** A text editor as an effect, for the command line. */
export interface Editor {
  /**
   * Writes `text` to a temporary file, runs the shell command `command` with the file's path appended, and waits for
   * the editor to exit. Rejects if the editor fails.
   */
  edit(command: string, text: string): Promise<EditedText>;
}

export interface EditedText {
  readonly text: string;
  /** The file exists until remove() is called. Only its owner can read it. */
  readonly path: string;
  remove(): Promise<void>;
}
