import type { JsonSchema } from "../apiextensions/json_schema.ts";
import type { FieldError } from "../meta/status_error.ts";

/**
 * Compiles the regular expressions (with a linear-time engine) and CEL rules in a CRD's schema. The implementation is
 * too large to load in every process, so the API server loads it when a schema first needs it (see
 * api/schema_compiler.ts). Clients run without a compiler.
 */
export interface SchemaCompiler {
  /** Compiles a pattern. Throws if the pattern is invalid. */
  compilePattern(text: string): Pattern;
  /** Compiles the schema's CEL rules. Returns undefined if it has none. */
  compileRules(schema: JsonSchema): ObjectRules | undefined;
  /** Validates the schema's CEL rules. `path` is the schema's field path. */
  ruleProblems(schema: JsonSchema, path: string): readonly FieldError[];
}

export interface Pattern {
  /** The number of instructions. Matching time is proportional to this size times the length of the text. */
  readonly size: number;
  /** Whether the pattern matches anywhere in the text. */
  test(text: string): boolean;
}

export interface ObjectRules {
  /** Evaluates the CEL rules against an object. `old` is absent on create. */
  validate(
    object: unknown,
    old?: unknown,
  ): { readonly errors: readonly FieldError[]; readonly warnings: readonly string[] };
}

/** Whether a schema contains patterns or CEL rules. */
export function needsCompiler(schema: unknown): boolean {
  if (Array.isArray(schema)) return schema.some(needsCompiler);
  if (typeof schema !== "object" || schema === null) return false;
  return Object.entries(schema).some(
    ([name, value]) => name === "pattern" || name === "x-kubernetes-validations" || needsCompiler(value),
  );
}
