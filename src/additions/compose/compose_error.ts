/** A Compose file cannot be used. The message gives the location and the cause. */
export class ComposeError extends Error {
  override readonly name = "ComposeError";
}
