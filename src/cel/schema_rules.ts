import { sameValue } from "../kinds/machinery/equality.ts";
import {
  duplicateValue,
  type FieldError,
  forbiddenValue,
  invalidValue,
  requiredValue,
} from "../kinds/meta/status_error.ts";
import { stringifyJson } from "../lib/json/text.ts";
import { isRecord } from "../lib/record.ts";
import { Environment, maxRequestCost, type Program } from "./environment.ts";
import { fromJson } from "./json.ts";
import {
  itemSchemaOf,
  mapValueSchemaOf,
  type RuleSchema,
  type SchemaRule,
  type SchemaType,
  schemaType,
} from "./schema_type.ts";
import { Optional, type Value } from "./values.ts";

/**
 * x-kubernetes-validations: the rules that a CRD's schema imposes on objects.
 *
 * When a CRD is written, `ruleProblems(schema, path)` (schema_rule_check.ts) validates its rules. When the CRD is
 * served, call `compileRules(schema)` once for each version. Then call `rules.validate(object, old)` for each write,
 * after defaulting and after the schema's other validation has passed. All of these are synchronous and take bounded
 * time.
 */
export interface SchemaRules {
  /**
   * Validates an object. `old` is absent on create. On update, a failure in an unchanged value is only a warning
   * (validation ratcheting), unless the rule reads oldSelf.
   */
  validate(object: unknown, old?: unknown): { readonly errors: FieldError[]; readonly warnings: string[] };
}

/** Compiles a schema's rules. Returns undefined if it has none, so that most CRDs have no overhead. */
export function compileRules(schema: RuleSchema): SchemaRules | undefined {
  const root = compileNode(schema, schema, /* isResourceRoot */ true, "self");
  if (root === undefined) return undefined;
  return {
    validate(object, old) {
      const evaluator = new RuleEvaluator();
      evaluator.validateNode(
        root,
        object,
        {
          value: old,
          isCorrelated: old !== undefined,
          isUnchanged: memoize(() => old !== undefined && sameValue(object, old)),
        },
        "",
      );
      return { errors: evaluator.errors, warnings: evaluator.warnings };
    },
  };
}

export interface CompiledRule {
  readonly rule: SchemaRule;
  /** The compiled rule, or the compile error as a string. */
  readonly program: Program | string;
  /** The compiled `messageExpression`, or its compile error. */
  readonly messageProgram: Program | string | undefined;
  readonly readsOldSelf: boolean;
}

interface RuleNode {
  readonly schema: RuleSchema;
  readonly type: SchemaType;
  readonly rules: readonly CompiledRule[];
  readonly properties: ReadonlyMap<string, RuleNode>;
  readonly values: RuleNode | undefined;
  readonly items: RuleNode | undefined;
  readonly allOf: readonly RuleNode[];
}

/**
 * Compiles the rules of the schema `ruleSource`, using the types that `schema` declares. Usually both are the same
 * schema. Inside an allOf, `ruleSource` is the branch, and `schema` is the enclosing schema.
 */
function compileNode(
  ruleSource: RuleSchema,
  schema: RuleSchema,
  isResourceRoot: boolean,
  name: string,
): RuleNode | undefined {
  if (!hasRules(ruleSource)) return undefined;
  const type = schemaType(schema, isResourceRoot, name);
  if (type === undefined) return undefined;
  const compileChild = (childRules: RuleSchema | undefined, childSchema: RuleSchema | undefined, step: string) =>
    childRules &&
    childSchema &&
    compileNode(childRules, childSchema, childSchema["x-kubernetes-embedded-resource"] === true, `${name}.${step}`);
  const properties = new Map<string, RuleNode>();
  for (const [property, part] of Object.entries(ruleSource.properties ?? {})) {
    const node = compileChild(part, schema.properties?.[property], property);
    if (node !== undefined) properties.set(property, node);
  }
  return {
    schema,
    type,
    rules: compileRuleList(ruleSource["x-kubernetes-validations"] ?? [], type),
    properties,
    values: compileChild(mapValueSchemaOf(ruleSource), mapValueSchemaOf(schema), "@values"),
    items: compileChild(itemSchemaOf(ruleSource), itemSchemaOf(schema), "@items"),
    allOf: (ruleSource.allOf ?? []).flatMap((part) => compileNode(part, schema, isResourceRoot, name) ?? []),
  };
}

function hasRules(schema: RuleSchema): boolean {
  if ((schema["x-kubernetes-validations"] ?? []).length > 0) return true;
  const parts = [
    itemSchemaOf(schema),
    mapValueSchemaOf(schema),
    ...Object.values(schema.properties ?? {}),
    ...(schema.allOf ?? []),
  ];
  return parts.some((part) => part !== undefined && hasRules(part));
}

export function compileRuleList(rules: readonly SchemaRule[], { type }: SchemaType): CompiledRule[] {
  if (rules.length === 0) return [];
  const defaultEnvironment = new Environment({
    variables: new Map([
      ["self", type],
      ["oldSelf", type],
    ]),
  });
  const optionalOldSelfEnvironment = new Environment({
    variables: new Map([
      ["self", type],
      ["oldSelf", { kind: "opaque", name: "optional_type", params: [type] }],
    ]),
  });
  return rules.map((rule) => {
    const environment = rule.optionalOldSelf === true ? optionalOldSelfEnvironment : defaultEnvironment;
    const compiled = environment.compile(rule.rule);
    const program =
      "problems" in compiled
        ? `compilation failed: ${compiled.problems}`
        : compiled.program.type.kind === "bool"
          ? compiled.program
          : "cel expression must evaluate to a bool";
    return {
      rule,
      program,
      messageProgram: rule.messageExpression
        ? compileMessageExpression(environment, rule.messageExpression)
        : undefined,
      readsOldSelf: typeof program !== "string" && program.readsVariable("oldSelf"),
    };
  });
}

function compileMessageExpression(environment: Environment, source: string): Program | string {
  const compiled = environment.compile(source);
  if ("problems" in compiled) return `messageExpression compilation failed: ${compiled.problems}`;
  return compiled.program.type.kind === "string" ? compiled.program : "messageExpression must evaluate to a string";
}

/**
 * The value at the same path before an update. `isCorrelated` is false if the new value cannot be matched to an old
 * one, as in a list without keys.
 */
interface OldValue {
  readonly value: unknown;
  readonly isCorrelated: boolean;
  /**
   * Whether the update left the value unchanged. If `isCorrelated` is false, there is no old value to compare with. The
   * result is then that of the nearest correlated ancestor, such as the whole list.
   */
  isUnchanged(): boolean;
}

function memoize(work: () => boolean): () => boolean {
  let result: boolean | undefined;
  return () => {
    result ??= work();
    return result;
  };
}

class RuleEvaluator {
  readonly errors: FieldError[] = [];
  readonly warnings: string[] = [];
  #budget = maxRequestCost;
  #isOverCostLimit = false;

  validateNode(node: RuleNode, value: unknown, oldValue: OldValue, path: string): void {
    if (this.#isOverCostLimit || value === null || value === undefined) return;
    this.#evaluateRules(node, value, oldValue, path);
    for (const part of node.allOf) this.validateNode(part, value, oldValue, path);
    if (Array.isArray(value)) {
      if (node.items === undefined) return;
      const keys =
        node.schema["x-kubernetes-list-type"] === "map" ? node.schema["x-kubernetes-list-map-keys"] : undefined;
      const oldItemsByKey = keys && Array.isArray(oldValue.value) ? indexByKeys(oldValue.value, keys) : undefined;
      for (const [index, item] of value.entries()) {
        const oldItem = oldItemsByKey?.get(keyOf(item, keys ?? []));
        this.validateNode(
          node.items,
          item,
          childOldValue(oldValue, item, oldItem, keys !== undefined),
          `${path}[${index}]`,
        );
      }
    } else if (isRecord(value)) {
      const old = isRecord(oldValue.value) ? oldValue.value : {};
      for (const [name, part] of Object.entries(value)) {
        const childNode = node.values ?? node.properties.get(name);
        if (childNode === undefined) continue;
        const childPath = node.values === undefined ? (path === "" ? name : `${path}.${name}`) : `${path}[${name}]`;
        this.validateNode(
          childNode,
          part,
          childOldValue(oldValue, part, Object.hasOwn(old, name) ? old[name] : undefined, /* canCorrelate */ true),
          childPath,
        );
      }
    }
  }

  #evaluateRules(node: RuleNode, value: unknown, oldValue: OldValue, path: string): void {
    if (node.rules.length === 0) return;
    const schemaTypeName = node.schema.type ?? "";
    const at = path === "" ? "<nil>" : path;
    const self = fromJson(value, node.type.type);
    const hasOldValue = oldValue.value !== undefined && oldValue.value !== null;
    const oldSelf: Value = hasOldValue ? fromJson(oldValue.value, node.type.type) : null;
    for (const { rule, program, messageProgram, readsOldSelf } of node.rules) {
      if (typeof program === "string") {
        this.errors.push(invalidValue(at, schemaTypeName, `rule compile error: ${program}`));
        continue;
      }
      const isOldSelfOptional = rule.optionalOldSelf === true;
      // A transition rule applies only if there is an old value.
      if (readsOldSelf && !hasOldValue && !isOldSelfOptional) continue;
      const variables = {
        self,
        oldSelf: isOldSelfOptional ? new Optional(hasOldValue ? oldSelf : undefined) : oldSelf,
      };
      const outcome = program.run(variables);
      if (!this.#spend(outcome.cost)) {
        this.errors.push(
          invalidValue(at, schemaTypeName, `validation failed due to running out of cost budget, ${noFurtherRules}`),
        );
        return;
      }
      const ruleLabel = rule.message?.trim() || rule.rule.trim();
      if ("error" in outcome) {
        const { error, isCostExceeded } = outcome;
        this.errors.push(invalidValue(at, schemaTypeName, evaluationErrorMessage(error, isCostExceeded, ruleLabel)));
        if (isCostExceeded) this.#isOverCostLimit = true;
        if (isCostExceeded) return;
        continue;
      }
      if (outcome.value === true) continue;
      const detail =
        this.#evaluateMessage(messageProgram, variables) ?? (rule.message?.trim() || `failed rule: ${ruleLabel}`);
      const target = rule.fieldPath ? `${path}${path === "" ? rule.fieldPath.replace(/^\./, "") : rule.fieldPath}` : at;
      const error = errorFor(rule.reason, target, schemaTypeName, detail);
      if (!readsOldSelf && oldValue.isUnchanged()) this.warnings.push(`${error.field}: ${error.message}`);
      else this.errors.push(error);
    }
  }

  #spend(cost: number): boolean {
    this.#budget -= cost;
    if (this.#budget < 0) this.#isOverCostLimit = true;
    return !this.#isOverCostLimit;
  }

  /**
   * Evaluates a messageExpression. Returns undefined if it fails, or if the result is empty, multi-line or too long.
   */
  #evaluateMessage(
    program: Program | string | undefined,
    variables: Readonly<Record<string, Value>>,
  ): string | undefined {
    if (program === undefined || typeof program === "string") return undefined;
    const outcome = program.run(variables);
    if (!this.#spend(outcome.cost) || "error" in outcome || typeof outcome.value !== "string") return undefined;
    const text = outcome.value.trim();
    return text === "" || text.includes("\n") || text.length > maxMessageLength ? undefined : text;
  }
}

const noFurtherRules = "no further validation rules will be run";
const maxMessageLength = 5 * 1024;

function evaluationErrorMessage(error: string, exceeded: boolean, ruleLabel: string): string {
  if (exceeded) return `'${error}': ${noFurtherRules} due to call cost exceeds limit for rule: ${ruleLabel}`;
  if (error.startsWith("no such overload"))
    return `'${error}': call arguments did not match a supported operator, function or macro signature for rule: ${ruleLabel}`;
  return `${error} evaluating rule: ${ruleLabel}`;
}

function errorFor(reason: string | undefined, path: string, value: string, detail: string): FieldError {
  if (reason === "FieldValueForbidden") return forbiddenValue(path, detail);
  if (reason === "FieldValueRequired") return requiredValue(path, detail);
  return reason === "FieldValueDuplicate" ? duplicateValue(path, value) : invalidValue(path, value, detail);
}

function childOldValue(oldValue: OldValue, value: unknown, old: unknown, canCorrelate: boolean): OldValue {
  const isCorrelated = oldValue.isCorrelated && canCorrelate;
  return {
    value: isCorrelated ? old : undefined,
    isCorrelated,
    isUnchanged: isCorrelated ? memoize(() => old !== undefined && sameValue(value, old)) : oldValue.isUnchanged,
  };
}

const keyOf = (item: unknown, keys: readonly string[]) =>
  isRecord(item) ? stringifyJson(keys.map((key) => item[key] ?? null)) : undefined;

function indexByKeys(items: readonly unknown[], keys: readonly string[]): ReadonlyMap<string | undefined, unknown> {
  return new Map(items.map((item) => [keyOf(item, keys), item]));
}
