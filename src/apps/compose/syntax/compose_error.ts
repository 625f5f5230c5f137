import { consoleTextOf, type Message } from "../../../wherry_api/deploy/wording.ts";

/** A Compose file cannot be used. The message gives the location and the cause. */
export class ComposeError extends Error {
  override readonly name = "ComposeError";
  /** The key that is wrong, such as "services.web.ports". */
  field: string | undefined;
  readonly consoleText: string | undefined;

  constructor(message: Message, options?: ErrorOptions) {
    super(`${message}`, options);
    this.consoleText = consoleTextOf(message);
  }

  /** The message is `field`, followed by `rest`. */
  static at(field: string, rest: string): ComposeError {
    return Object.assign(new ComposeError(field + rest), { field });
  }
}

/** A file that the project requires does not exist. */
export class MissingFileError extends ComposeError {
  readonly path: string;

  constructor(path: string, message: string) {
    super(message);
    this.path = path;
  }
}
