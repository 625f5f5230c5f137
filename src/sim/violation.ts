/** Thrown when a simulation's checker finds a broken invariant ("correctness") or a missed deadline ("liveness"). */
export class Violation extends Error {
  override readonly name = "Violation";
  readonly kind: "correctness" | "liveness";

  constructor(kind: Violation["kind"], message: string) {
    super(message);
    this.kind = kind;
  }
}

/** Throws a correctness `Violation`. */
export function throwViolation(message: string): never {
  throw new Violation("correctness", message);
}
