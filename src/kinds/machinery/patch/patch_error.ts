/**
 * A patch that cannot be applied. If `malformed` is true, the patch itself is invalid; otherwise it does not apply to
 * this object.
 */
export class PatchError extends Error {
  override readonly name = "PatchError";
  readonly malformed: boolean;

  constructor(message: string, malformed = false) {
    super(message);
    this.malformed = malformed;
  }
}
