/** A Compose file cannot be used. The message gives the location and the cause. */
export class ComposeError extends Error {
  override readonly name = "ComposeError";
}

/** A file that the project requires does not exist. */
export class MissingFileError extends ComposeError {
  readonly path: string;

  constructor(path: string, message: string) {
    super(message);
    this.path = path;
  }
}
