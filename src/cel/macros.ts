import { accumulatorName, type Call, type Expr, SyntaxProblem } from "./syntax.ts";

const literal = (value: boolean | bigint, at: number): Expr => ({ op: "literal", at, value });
const nameExpr = (name: string, at: number): Expr => ({ op: "name", at, name });
const call = (name: string, at: number, ...args: Expr[]): Expr => ({
  op: "call",
  at,
  name,
  target: undefined,
  args,
});
const list = (at: number, ...items: Expr[]): Expr => ({ op: "list", at, items, optional: new Set() });

/** Expands a macro call, and returns any other call unchanged. Throws SyntaxProblem. */
export function expandMacro(original: Call): Expr {
  const { target, args, at } = original;
  const [first, second, third, fourth] = args;
  if (target === undefined)
    return original.name === "has" && first && args.length === 1 ? expandHas(first, at) : original;
  if (first === undefined || second === undefined) return original;
  if (original.name === "bind" && third && args.length === 3 && target.op === "name" && target.name === "cel")
    return { op: "let", at, name: variableNameOf(first), value: second, body: third, isExplicitBind: true };
  if (args.length === 2) {
    if (original.name === "optMap" || original.name === "optFlatMap")
      return expandOptMap(target, variableNameOf(first), second, original.name === "optFlatMap", at);
    if (original.name === "sortBy") return expandSortBy(target, first, second, at);
  }
  if (args.length === 2) return expandComprehension(original.name, target, [first], undefined, second, at) ?? original;
  if (third === undefined) return original;
  if (args.length === 3) {
    if (original.name === "map") return expandComprehension("map", target, [first], second, third, at) ?? original;
    return expandComprehension(original.name, target, [first, second], undefined, third, at) ?? original;
  }
  if (args.length === 4 && fourth && original.name.startsWith("transform"))
    return expandComprehension(original.name, target, [first, second], third, fourth, at) ?? original;
  return original;
}

function expandHas(operand: Expr, at: number): Expr {
  if (operand.op !== "select" || operand.mode === "test")
    throw new SyntaxProblem("invalid argument to has() macro", at);
  return { ...operand, at, mode: "test" };
}

function variableNameOf(expr: Expr): string {
  if (expr.op === "name" && expr.name !== accumulatorName) return expr.name;
  throw new SyntaxProblem("argument must be a simple name", expr.at);
}

/** Expands a comprehension macro. Returns undefined if no macro has this name and number of variables. */
function expandComprehension(
  macro: string,
  range: Expr,
  loopVariables: readonly Expr[],
  filter: Expr | undefined,
  body: Expr,
  at: number,
): Expr | undefined {
  const accumulatorExpr = nameExpr(accumulatorName, at);
  const build = (init: Expr, whileTrue: Expr, step: Expr, finalResult: Expr = accumulatorExpr): Expr => {
    const variables = loopVariables.map(variableNameOf);
    if (variables.length === 2 && variables[0] === variables[1])
      throw new SyntaxProblem(`duplicate variable name: ${variables[0]}`, loopVariables[1]?.at ?? at);
    return { op: "fold", at, range, variables, init, condition: whileTrue, step, result: finalResult };
  };
  const alwaysTrue = literal(true, at);
  const stepIf = (test: Expr | undefined, step: Expr) =>
    test === undefined ? step : call("_?_:_", at, test, step, accumulatorExpr);
  const append = (item: Expr) => call("_+_", at, accumulatorExpr, list(at, item));
  const hasTwoVariables = loopVariables.length === 2;
  switch (macro) {
    case "all":
      return build(
        literal(true, at),
        call("@not_strictly_false", at, accumulatorExpr),
        call("_&&_", at, accumulatorExpr, body),
      );
    case "exists":
      return build(
        literal(false, at),
        call("@not_strictly_false", at, call("!_", at, accumulatorExpr)),
        call("_||_", at, accumulatorExpr, body),
      );
    case "exists_one":
    case "existsOne":
      return build(
        literal(0n, at),
        alwaysTrue,
        stepIf(body, call("_+_", at, accumulatorExpr, literal(1n, at))),
        call("_==_", at, accumulatorExpr, literal(1n, at)),
      );
    case "map":
      return hasTwoVariables ? undefined : build(list(at), alwaysTrue, stepIf(filter, append(body)));
    case "filter":
      return hasTwoVariables || !loopVariables[0]
        ? undefined
        : build(list(at), alwaysTrue, stepIf(body, append(loopVariables[0])));
    case "transformList":
      return hasTwoVariables ? build(list(at), alwaysTrue, stepIf(filter, append(body))) : undefined;
    case "transformMap":
    case "transformMapEntry": {
      if (!hasTwoVariables || !loopVariables[0]) return undefined;
      const entry = macro === "transformMap" ? [loopVariables[0], body] : [body];
      const empty: Expr = { op: "map", at, entries: [] };
      return build(empty, alwaysTrue, stepIf(filter, call("cel.@mapInsert", at, accumulatorExpr, ...entry)));
    }
    default:
      return undefined;
  }
}

/**
 * Expands `target.optMap(...)` and `target.optFlatMap(...)`. The expansion needs `target` twice, so it binds `target`
 * to a variable. Inserting the expression twice would double the size of the syntax tree with each call in a chain.
 */
function expandOptMap(target: Expr, variableName: string, body: Expr, isFlatMap: boolean, at: number): Expr {
  const callOnTarget = (name: string): Expr => ({
    op: "call",
    at,
    name,
    target: nameExpr("@optional", at),
    args: [],
  });
  const inner: Expr = { op: "let", at, name: variableName, value: callOnTarget("value"), body };
  const mapped = isFlatMap ? inner : call("optional.of", at, inner);
  const choice = call("_?_:_", at, callOnTarget("hasValue"), mapped, call("optional.none", at));
  return { op: "let", at, name: "@optional", value: target, body: choice };
}

/** Expands `sortBy`, so that each item's key is computed only once. */
function expandSortBy(target: Expr, item: Expr, key: Expr, at: number): Expr {
  const input = nameExpr("@input", at);
  const keys = expandComprehension("map", input, [item], undefined, key, at) ?? input;
  const sorted: Expr = { op: "call", at, name: "@sortByAssociatedKeys", target: input, args: [keys] };
  return { op: "let", at, name: "@input", value: target, body: sorted };
}
