import type { AccessChecker, AccessDecision, CallContext } from "./functions.ts";
import type { Value } from "./values.ts";

/** Thrown when an evaluation exceeds its cost limit. The expression cannot catch it. */
export class CostExceeded extends Error {
  override readonly name = "CostExceeded";
  constructor() {
    super("operation cancelled: actual cost limit exceeded");
  }
}

/**
 * Thrown to abort an evaluation that needs an asynchronous result. The evaluation is repeated when `pendingDecision`
 * resolves.
 */
export class Suspended extends Error {
  override readonly name = "Suspended";
  readonly pendingDecision: Promise<unknown>;
  constructor(pendingDecision: Promise<unknown>) {
    super("the evaluation waits for an authorizer");
    this.pendingDecision = pendingDecision;
  }
}

/** Caches authorization decisions for one request, so that each check is made only once across all expressions. */
export class AccessDecisionCache implements AccessChecker {
  readonly #decisions = new Map<string, AccessDecision>();

  decide(key: string, authorize: () => AccessDecision | Promise<AccessDecision>): AccessDecision {
    const cached = this.#decisions.get(key);
    if (cached !== undefined) return cached;
    const decision = authorize();
    if (decision instanceof Promise)
      throw new Suspended(decision.then((resolved) => this.#decisions.set(key, resolved)));
    this.#decisions.set(key, decision);
    return decision;
  }
}

/**
 * The maximum number of work steps per evaluation, which Wherry enforces in addition to the cost limit. One step is
 * roughly the work of comparing one item, writing one character, or scanning 16 characters. Kubernetes' cost model
 * treats some of these operations as free, so without this limit they could take seconds or exhaust memory.
 */
const maxWorkSteps = 10_000_000;

/** The state of one run of a program: its variables and its accumulated cost. */
export class Evaluation implements CallContext {
  cost = 0;
  /**
   * The values of local variables (from comprehensions and `cel.bind`), indexed by the slots that planner.ts assigned.
   */
  readonly locals: (Value | undefined)[] = [];
  readonly variables: Variables;
  readonly accessChecker: AccessChecker;
  readonly #costLimit: number;
  #workSteps = 0;

  constructor(variables: Variables, accessChecker: AccessChecker, costLimit: number) {
    this.variables = variables;
    this.accessChecker = accessChecker;
    this.#costLimit = costLimit;
  }

  addCost(cost: number): void {
    this.cost += cost;
    if (this.cost > this.#costLimit) throw new CostExceeded();
  }

  addWork(steps: number): void {
    this.#workSteps += steps;
    if (this.#workSteps > maxWorkSteps) throw new CostExceeded();
  }
}

/** Values by variable name. A declared variable may be absent, in which case reading it is an evaluation error. */
export type Variables = Readonly<Record<string, Value | undefined>>;
