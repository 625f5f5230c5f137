/**
 * A patch that cannot be applied. If `isMalformed` is true, the patch itself is invalid. Otherwise the patch is valid,
 * but does not apply to this object.
 */
export class PatchError extends Error {
  override readonly name = "PatchError";
  readonly isMalformed: boolean;

  constructor(message: string, malformed = false) {
    super(message);
    this.isMalformed = malformed;
  }
}
