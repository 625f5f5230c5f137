import type { JsonSchema } from "../apiextensions/json_schema.ts";
import type { FieldError } from "../meta/status_error.ts";

/**
 * The schema features that are too large to load in every process: linear-time patterns and CEL rules. The API server
 * injects this (api/schema_compiler.ts loads it with the first schema that uses either). Clients work without it.
 */
export interface SchemaEngine {
  /** Throws an Error that says what is wrong with the pattern. */
  pattern(text: string): Pattern;
  /** undefined: the schema has no rules. */
  rules(schema: JsonSchema): ObjectRules | undefined;
  /** What is wrong with the rules of a schema; `path` is the schema's. */
  ruleProblems(schema: JsonSchema, path: string): readonly FieldError[];
}

export interface Pattern {
  /** Instructions: matching takes time in proportion to them and to the text. */
  readonly size: number;
  /** Whether it matches anywhere in the text. */
  test(text: string): boolean;
}

export interface ObjectRules {
  /** `old` is absent on create. */
  validate(
    object: unknown,
    old?: unknown,
  ): { readonly errors: readonly FieldError[]; readonly warnings: readonly string[] };
}

/** Whether a schema has anything that needs the engine. */
export function needsEngine(schema: unknown): boolean {
  if (Array.isArray(schema)) return schema.some(needsEngine);
  if (typeof schema !== "object" || schema === null) return false;
  return Object.entries(schema).some(
    ([name, value]) => name === "pattern" || name === "x-kubernetes-validations" || needsEngine(value),
  );
}
