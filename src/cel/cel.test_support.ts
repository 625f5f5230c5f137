import { Environment, type EvaluationResult } from "./environment.ts";
import type { Variables } from "./evaluation.ts";
import { toJson } from "./json.ts";
import { dyn, type Type } from "./types.ts";
import { CelError, type Value } from "./values.ts";

/** Compiles and runs an expression. Variables have type dyn unless `types` declares them. */
export function evaluate(
  source: string,
  variables: Variables = {},
  types: Readonly<Record<string, Type>> = {},
): EvaluationResult {
  const names = Object.keys({ ...variables, ...types });
  const environment = new Environment({ variables: new Map(names.map((name) => [name, types[name] ?? dyn])) });
  const compiled = environment.compile(source);
  if ("problems" in compiled) throw new Error(compiled.problems);
  return compiled.program.run(variables);
}

/**
 * Evaluates an expression. Returns the result as JSON, or "!" followed by the message of a compile or run-time error.
 */
export function evaluateToJson(source: string, variables: Readonly<Record<string, Value>> = {}): unknown {
  try {
    const outcome = evaluate(source, variables);
    const json = "error" in outcome ? new CelError(outcome.error) : toJson(outcome.value);
    return json instanceof CelError ? `!${json.message}` : json;
  } catch (error) {
    const [first = ""] = (error instanceof Error ? error.message : String(error)).split("\n");
    return `!${first.replace(/^ERROR: <input>:\d+:\d+: /, "")}`;
  }
}
