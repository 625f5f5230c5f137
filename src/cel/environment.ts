import { check, type Declarations, type Problem } from "./checker.ts";
import type { Range } from "./cost.ts";
import { estimateCost, type SizeLookup } from "./estimate.ts";
import { AccessDecisionCache, CostExceeded, Evaluation, Suspended, type Variables } from "./evaluation.ts";
import { type Functions, functionsOf, isError, Library } from "./functions.ts";
import { authorizerLibrary } from "./libraries/authorizer.ts";
import { formatLibrary } from "./libraries/formats.ts";
import { addressLibrary } from "./libraries/ip_cidr.ts";
import { listLibrary, setLibrary } from "./libraries/lists.ts";
import { optionalLibrary } from "./libraries/optionals.ts";
import { quantityLibrary } from "./libraries/quantities.ts";
import { versionLibrary } from "./libraries/semver.ts";
import { stringsLibrary } from "./libraries/strings.ts";
import { urlLibrary } from "./libraries/urls.ts";
import { parse } from "./parser.ts";
import { plan } from "./planner.ts";
import { regexLibrary } from "./regex.ts";
import { standardLibraries } from "./standard.ts";
import { SyntaxProblem } from "./syntax.ts";
import type { Type } from "./types.ts";
import { noSuchOverload, type Value } from "./values.ts";

/** The cost limit of one expression. Reaching it takes about a tenth of a second. */
const maxExpressionCost = 1_000_000;
/**
 * The limit on the total cost of all CRD validation rules for one object, or of all validations in one admission
 * policy. Reaching it takes about a second.
 */
export const maxRequestCost = 10_000_000;

/**
 * Internal functions that appear only in expanded macros. They are declared here for type checking, and implemented in
 * planner.ts.
 */
const macroLibrary = new Library()
  .add("global cel.@mapInsert(map(A, B), A, B) -> map(A, B)", () => noSuchOverload)
  .add("global cel.@mapInsert(map(A, B), map(A, B)) -> map(A, B)", () => noSuchOverload);

/** All libraries of Kubernetes 1.37. */
export const kubernetesFunctions: Functions = functionsOf([
  ...standardLibraries,
  macroLibrary,
  optionalLibrary,
  regexLibrary,
  stringsLibrary,
  listLibrary,
  setLibrary,
  quantityLibrary,
  addressLibrary,
  urlLibrary,
  formatLibrary,
  versionLibrary,
  authorizerLibrary,
]);

export type EvaluationResult =
  | { readonly value: Value; readonly cost: number }
  /** `isCostExceeded` means that the cost limit was reached, and no further expression should be evaluated. */
  | { readonly error: string; readonly cost: number; readonly isCostExceeded: boolean };

export interface RunOptions {
  /** The cost limit. Defaults to `maxExpressionCost`. */
  readonly costLimit?: number;
  /** A cache of authorization decisions, shared by all expressions of one request. */
  readonly decisions?: AccessDecisionCache;
}

/** A compiled expression. It is stateless, so it can be run any number of times. */
export interface Program {
  readonly source: string;
  readonly type: Type;
  /** Whether the expression reads the variable. */
  readsVariable(variable: string): boolean;
  /** The estimated cost in Kubernetes' units, for inputs within `sizes`. */
  estimate(sizes: SizeLookup): Range;
  /**
   * Evaluates in bounded time, and returns evaluation errors instead of throwing them. Throws Suspended if an
   * authorizer's decision is not available yet.
   */
  run(variables: Variables, options?: RunOptions): EvaluationResult;
  /** Like `run`, but waits for asynchronous authorizers. */
  runAsync(variables: Variables, options?: RunOptions): Promise<EvaluationResult>;
}

/**
 * The result of compiling. `problems` uses cel-go's format: the position, the message, and the source line with a
 * caret.
 */
export type Compiled = { readonly program: Program } | { readonly problems: string };

export interface EnvironmentOptions extends Pick<Declarations, "variables" | "struct" | "allowsBind"> {
  /** Libraries in addition to Kubernetes' own. */
  readonly libraries?: readonly Library[];
}

/** The variables and functions that expressions may use. Create it once and reuse it for many expressions. */
export class Environment {
  readonly #declarations: Declarations;

  constructor({ libraries = [], ...declared }: EnvironmentOptions) {
    const functions = libraries.length === 0 ? kubernetesFunctions : withLibraries(libraries);
    this.#declarations = { ...declared, functions };
  }

  compile(source: string): Compiled {
    try {
      const checked = check(parse(source), this.#declarations);
      if (!("expr" in checked)) return { problems: checked.map((problem) => problemText(source, problem)).join("\n") };
      const evaluate = plan(checked);
      const usedVariables = new Set(
        [...checked.references.values()].map((found) => ("variable" in found ? found.variable : "")),
      );
      const run = (
        variables: Variables,
        { costLimit = maxExpressionCost, decisions = new AccessDecisionCache() }: RunOptions = {},
      ) => {
        const evaluation = new Evaluation(variables, decisions, costLimit);
        try {
          const value = evaluate(evaluation);
          const { cost } = evaluation;
          return isError(value) ? { error: value.message, cost, isCostExceeded: false } : { value, cost };
        } catch (error) {
          if (!(error instanceof CostExceeded)) throw error;
          return { error: error.message, cost: evaluation.cost, isCostExceeded: true };
        }
      };
      const program: Program = {
        source,
        type: checked.type,
        readsVariable: (variable) => usedVariables.has(variable),
        estimate: (sizes) => estimateCost(checked, sizes),
        run,
        async runAsync(variables, options = {}) {
          const decisions = options.decisions ?? new AccessDecisionCache();
          for (;;) {
            try {
              return run(variables, { ...options, decisions });
            } catch (error) {
              if (!(error instanceof Suspended)) throw error;
              await error.pendingDecision;
            }
          }
        },
      };
      return { program };
    } catch (error) {
      if (error instanceof SyntaxProblem) return { problems: problemText(source, error) };
      throw error;
    }
  }
}

function withLibraries(libraries: readonly Library[]): Functions {
  const extraFunctions = functionsOf(libraries);
  const all = new Map(kubernetesFunctions);
  for (const [name, overloads] of extraFunctions) all.set(name, [...(all.get(name) ?? []), ...overloads]);
  return all;
}

function problemText(source: string, { message, at }: Problem): string {
  const linesUpToProblem = source.slice(0, at).split("\n");
  const column = [...(linesUpToProblem[linesUpToProblem.length - 1] ?? "")].length;
  const line = source.split("\n")[linesUpToProblem.length - 1] ?? "";
  const caretLine = `${".".repeat(column)}^`;
  return `ERROR: <input>:${linesUpToProblem.length}:${column + 1}: ${message}\n | ${line.replaceAll("\t", " ")}\n | ${caretLine}`;
}
