import type { AccessChecker, AccessDecision, Run } from "./functions.ts";
import type { Value } from "./values.ts";

/** Thrown when an evaluation exceeds its cost limit. The expression cannot catch it. */
export class CostExceeded extends Error {
  override readonly name = "CostExceeded";
  constructor() {
    super("operation cancelled: actual cost limit exceeded");
  }
}

/** Thrown through an evaluation that needs an answer which comes later. It is run again when the answer is there. */
export class Suspended extends Error {
  override readonly name = "Suspended";
  readonly until: Promise<unknown>;
  constructor(until: Promise<unknown>) {
    super("the evaluation waits for an authorizer");
    this.until = until;
  }
}

/** What authorizers said, for as long as one request lasts: a question is asked once, whichever expressions ask it. */
export class AccessDecisionCache implements AccessChecker {
  readonly #answers = new Map<string, AccessDecision>();

  answer(key: string, ask: () => AccessDecision | Promise<AccessDecision>): AccessDecision {
    const known = this.#answers.get(key);
    if (known !== undefined) return known;
    const said = ask();
    if (said instanceof Promise) throw new Suspended(said.then((late) => this.#answers.set(key, late)));
    this.#answers.set(key, said);
    return said;
  }
}

/**
 * Steps of our own measure: an item compared, a character written or 16 characters walked is about one. Kubernetes' cost takes some of that
 * for free; this keeps it from taking seconds, or all memory.
 */
const maxWork = 10_000_000;

/** One run of a program: its variables, its costs. */
export class Evaluation implements Run {
  cost = 0;
  /** Of folds and lets, by the place that the plan gave them. */
  readonly locals: (Value | undefined)[] = [];
  readonly variables: Variables;
  readonly checks: AccessChecker;
  readonly #limit: number;
  #work = 0;

  constructor(variables: Variables, checks: AccessChecker, limit: number) {
    this.variables = variables;
    this.checks = checks;
    this.#limit = limit;
  }

  spend(cost: number): void {
    this.cost += cost;
    if (this.cost > this.#limit) throw new CostExceeded();
  }

  work(steps: number): void {
    this.#work += steps;
    if (this.#work > maxWork) throw new CostExceeded();
  }
}

/** By name. A name that is declared may be absent here: reading it is an error of the evaluation. */
export type Variables = Readonly<Record<string, Value | undefined>>;
