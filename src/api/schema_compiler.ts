import type { SchemaCompiler } from "../kinds/custom/compiler.ts";

let loading: Promise<SchemaCompiler> | undefined;

/**
 * Loads the compiler for the regular expressions and CEL rules in CRD schemas. It takes 14 MB of memory, so it is
 * loaded on first use.
 */
export function loadSchemaCompiler(): Promise<SchemaCompiler> {
  loading ??= load();
  return loading;
}

async function load(): Promise<SchemaCompiler> {
  const [{ compilePattern }, { compileRules }, { ruleProblems }] = await Promise.all([
    import("../cel/regex.ts"),
    import("../cel/schema_rules.ts"),
    import("../cel/schema_rule_check.ts"),
  ]);
  return {
    compilePattern(text) {
      const compiled = compilePattern(text);
      return { size: compiled.programSize(), test: (value) => compiled.matcher(value).find() };
    },
    compileRules,
    ruleProblems,
  };
}
