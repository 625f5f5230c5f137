/** A violation that a checker found: of an invariant ("correctness") or of a deadline ("liveness"). */
export class Violation extends Error {
  override readonly name = "Violation";
  readonly kind: "correctness" | "liveness";

  constructor(kind: Violation["kind"], message: string) {
    super(message);
    this.kind = kind;
  }
}

export function broken(message: string): never {
  throw new Violation("correctness", message);
}
