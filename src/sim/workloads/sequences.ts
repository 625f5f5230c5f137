/**
 * Types and helpers shared by the randomized tests in volumes/, deploys/ and tenants/. Each test runs a "sequence": a
 * list of operations generated from a seed, with invariants checked after each one.
 */

export interface SequencePlan {
  readonly setup: object;
  readonly operations: readonly object[];
}

export interface FoundViolation<Name extends string = string> {
  readonly name: Name;
  readonly message: string;
  /**
   * The index of the operation after which the violation was found. It equals the number of operations if the checks at
   * the end of the sequence found it.
   */
  readonly step: number;
}

export interface SequenceResult {
  readonly violations: readonly FoundViolation[];
  /** The operations that ran, each with its commands and their output. */
  readonly transcript: readonly string[];
}

export class ViolationList<Name extends string> {
  step = 0;
  readonly #nonFatalInvariants: readonly Name[];
  #found: FoundViolation<Name>[] = [];

  /** Violations of `nonFatalInvariants` are reported, but do not stop the sequence. */
  constructor(nonFatalInvariants: readonly Name[]) {
    this.#nonFatalInvariants = nonFatalInvariants;
  }

  get found(): readonly FoundViolation<Name>[] {
    return this.#found;
  }

  get hasFatalViolation(): boolean {
    return this.#found.some(({ name }) => !this.#nonFatalInvariants.includes(name));
  }

  /** Records a violation. Only the first violation of each invariant is kept. */
  report(name: Name, message: string): void {
    if (!this.#found.some((each) => each.name === name)) this.#found.push({ name, message, step: this.step });
  }

  /**
   * Discards the violations of the named invariants that were found in the current step. Tests use this to accept a
   * problem that the tested command warned the user about.
   */
  discardFromCurrentStep(names: readonly Name[]): void {
    this.#found = this.#found.filter(({ name, step }) => step !== this.step || !names.includes(name));
  }
}

/** Shortens a failing plan by removing every operation that is not needed to violate the invariant `name`. */
export async function shrink<Plan extends SequencePlan>(
  plan: Plan,
  name: string,
  run: (plan: Plan) => Promise<{ readonly value: SequenceResult }>,
): Promise<Plan> {
  let shortest = plan;
  for (let index = plan.operations.length - 1; index >= 0; index--) {
    const candidate = { ...shortest, operations: shortest.operations.toSpliced(index, 1) };
    const { violations } = (await run(candidate)).value;
    if (violations.some((each) => each.name === name)) shortest = candidate;
  }
  return shortest;
}

/** Formats an object's fields on one line, such as "restore pick=0 interrupt=kill,120". */
export function describeFields(fields: object): string {
  const text = (value: unknown) => (typeof value === "object" && value ? Object.values(value).join(",") : value);
  return Object.entries(fields)
    .map(([key, value]) => (key === "type" ? value : `${key}=${text(value)}`))
    .join(" ");
}

/** Formats the transcript, followed by the violations. */
export function describeResult({ transcript, violations }: SequenceResult): string {
  return [
    ...transcript,
    ...violations.map(({ name, message, step }) => `${name} in step ${step + 1}: ${message}`),
  ].join("\n");
}
