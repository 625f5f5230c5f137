import type { Variables } from "../../../cel/evaluation.ts";
import { dyn, type ObjectField, type ObjectType } from "../../../cel/types.ts";
import { CelError, MapValue, type Value } from "../../../cel/values.ts";
import type { Variable } from "../../../kinds/admissionregistration/policy_messages.ts";
import type { DeepReadonly } from "../../../kinds/schema.ts";
import {
  admissionEnvironment,
  type CostBudget,
  compileExpression,
  type EnvironmentOptions,
  type Expression,
} from "./expressions.ts";

/** The compiled spec.variables. Each variable can refer to the variables before it. */
export interface CompiledVariables {
  readonly type: ObjectType;
  readonly expressions: ReadonlyMap<string, Expression>;
}

export function compileVariables(
  variables: readonly DeepReadonly<Variable>[],
  options: EnvironmentOptions,
): CompiledVariables {
  const fields = new Map<string, ObjectField>();
  const type: ObjectType = { kind: "object", name: "kubernetes.variables", fields };
  const environment = admissionEnvironment({ ...options, variables: type });
  const expressions = new Map<string, Expression>();
  for (const { name, expression } of variables) {
    const compiled = compileExpression(environment, expression, []);
    expressions.set(name, compiled);
    fields.set(name, { jsonName: name, type: compiled.program?.type ?? dyn });
  }
  return { type, expressions };
}

/** The maximum depth of references between variables. */
const maxDepth = 100;

/**
 * The CEL map named `variables`, which holds a policy's spec.variables. Each entry is evaluated on first use, and its
 * cost is charged to the budget.
 */
export class PolicyVariables extends MapValue {
  readonly #compiled: CompiledVariables;
  readonly #budget: CostBudget;
  readonly #scope: Variables;
  readonly #values = new Map<string, Value>();
  #depth = 0;

  /** `requestScope` holds the built-in CEL variables, such as `object` and `request`. */
  constructor(compiled: CompiledVariables, requestScope: Variables, budget: CostBudget) {
    super();
    this.#compiled = compiled;
    this.#budget = budget;
    this.#scope = { ...requestScope, variables: this };
  }

  get size(): number {
    return this.#compiled.expressions.size;
  }

  *keys(): Iterable<Value> {
    yield* this.#compiled.expressions.keys();
  }

  /**
   * Returns the variable's value, evaluating it on first use. Throws `BudgetExceeded` if the budget runs out. Throws
   * `Suspended` if an authorizer check is still pending, in which case the evaluation is repeated later.
   */
  get(key: Value): Value | undefined {
    const expression = typeof key === "string" ? this.#compiled.expressions.get(key) : undefined;
    if (typeof key !== "string" || expression === undefined) return undefined;
    const cachedValue = this.#values.get(key);
    if (cachedValue !== undefined) return cachedValue;
    const value = this.#evaluate(key, expression);
    this.#values.set(key, value);
    return value;
  }

  #evaluate(name: string, { program, compileError }: Expression): Value {
    const variableError = (phase: string, reason: string) =>
      new CelError(`composited variable ${JSON.stringify(name)} fails to ${phase}: ${reason}`);
    if (program === undefined) return variableError("compile", compileError);
    if (this.#depth >= maxDepth)
      return variableError("evaluate", `variable references are nested more than ${maxDepth} levels deep`);
    this.#depth++;
    try {
      const result = program.run(this.#scope, { decisions: this.#budget.authorizerCache });
      this.#budget.spend(result.cost);
      return "error" in result ? variableError("evaluate", result.error) : result.value;
    } finally {
      this.#depth--;
    }
  }
}
