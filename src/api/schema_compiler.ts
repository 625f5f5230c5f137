import type { SchemaEngine } from "../kinds/custom/engine.ts";

let loading: Promise<SchemaEngine> | undefined;

/** Patterns and rules for custom resources. Loaded with the first schema that has either: they take 14 MB. */
export function loadSchemaCompiler(): Promise<SchemaEngine> {
  loading ??= load();
  return loading;
}

async function load(): Promise<SchemaEngine> {
  const [{ compilePattern }, { compileRules }, { ruleProblems }] = await Promise.all([
    import("../cel/regex.ts"),
    import("../cel/schema_rules.ts"),
    import("../cel/schema_rule_check.ts"),
  ]);
  return {
    pattern(text) {
      const compiled = compilePattern(text);
      return { size: compiled.programSize(), test: (value) => compiled.matcher(value).find() };
    },
    rules: compileRules,
    ruleProblems,
  };
}
