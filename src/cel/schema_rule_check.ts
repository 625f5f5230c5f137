import {
  type FieldError,
  forbiddenValue,
  invalidValue,
  notSupportedValue,
  requiredValue,
} from "../kinds/meta/status_error.ts";
import { exactly, times } from "./cost.ts";
import type { Program } from "./environment.ts";
import { compileRuleList } from "./schema_rules.ts";
import {
  itemSchemaOf,
  mapValueSchemaOf,
  type RuleSchema,
  type SchemaRule,
  type SchemaType,
  schemaType,
  sizesOf,
} from "./schema_type.ts";

/** The cost limit for one rule, on an object of the maximum size. */
const maxRuleCost = 10_000_000;
/** The cost limit for all rules of a CRD version together. */
const maxSchemaCost = 100_000_000;
const supportedReasons = ["FieldValueDuplicate", "FieldValueForbidden", "FieldValueInvalid", "FieldValueRequired"];

/**
 * Validates the rules in a CRD version's schema. `path` is the schema's field path, such as
 * "spec.versions[0].schema.openAPIV3Schema".
 */
export function ruleProblems(schema: RuleSchema, path: string): FieldError[] {
  const checker = new RuleChecker();
  checker.visit(schema, { path, isResourceRoot: true, maxOccurrences: 1, uncorrelatablePath: undefined });
  return [...checker.errors, ...checker.totalCostErrors(path)];
}

interface SchemaContext {
  readonly path: string;
  /** Whether this is the root of a resource, which has a kind and a name. */
  readonly isResourceRoot: boolean;
  /** How many times the value can occur in an object. Undefined if an enclosing list or map has no size limit. */
  readonly maxOccurrences: number | undefined;
  /**
   * The path of an enclosing list whose old and new items cannot be correlated, if there is one. Rules inside such a
   * list cannot use oldSelf.
   */
  readonly uncorrelatablePath: string | undefined;
}

class RuleChecker {
  readonly errors: FieldError[] = [];
  readonly #costs: { readonly path: string; readonly cost: number }[] = [];

  visit(schema: RuleSchema, context: SchemaContext): void {
    const { path, uncorrelatablePath } = context;
    const count =
      context.maxOccurrences === undefined ? undefined : maxChildOccurrences(schema, context.maxOccurrences);
    const visitChild = (
      childSchema: RuleSchema | undefined,
      step: string,
      childUncorrelatablePath = uncorrelatablePath,
    ) => {
      if (childSchema === undefined) return;
      const isResourceRoot = childSchema["x-kubernetes-embedded-resource"] === true;
      this.visit(childSchema, {
        path: `${path}.${step}`,
        isResourceRoot,
        maxOccurrences: count,
        uncorrelatablePath: childUncorrelatablePath,
      });
    };
    visitChild(mapValueSchemaOf(schema), "additionalProperties");
    for (const [name, property] of Object.entries(schema.properties ?? {})) visitChild(property, `properties[${name}]`);
    visitChild(
      itemSchemaOf(schema),
      "items",
      schema["x-kubernetes-list-type"] === "map" ? uncorrelatablePath : (uncorrelatablePath ?? path),
    );
    const rules = schema["x-kubernetes-validations"] ?? [];
    if (rules.length > 0) this.#checkRules(rules, schema, context);
  }

  #checkRules(rules: readonly SchemaRule[], schema: RuleSchema, context: SchemaContext): void {
    const at = `${context.path}.x-kubernetes-validations`;
    const type = schemaType(schema, context.isResourceRoot);
    const fieldErrors = rules.flatMap((rule, index) => ruleFieldProblems(rule, `${at}[${index}]`, type));
    this.errors.push(...fieldErrors);
    if (fieldErrors.length > 0) return;
    if (type === undefined) {
      const unsupportedMessage = "rule declared on schema that does not support validation rules";
      this.errors.push(invalidValue(at, schema.type ?? "", unsupportedMessage));
      return;
    }
    for (const [index, { rule, program, messageProgram, readsOldSelf }] of compileRuleList(rules, type).entries()) {
      const path = `${at}[${index}]`;
      // If compilation failed, `program` holds the error message.
      if (typeof program === "string") this.errors.push(invalidRuleError(`${path}.rule`, rule, program));
      else
        this.#recordCost(
          `${path}.rule`,
          "estimated rule cost",
          program,
          type,
          context.maxOccurrences ?? maxOccurrencesPerRequest(type),
        );
      if (typeof messageProgram === "string")
        this.errors.push(invalidRuleError(`${path}.messageExpression`, rule, messageProgram));
      else if (messageProgram !== undefined)
        this.#recordCost(`${path}.messageExpression`, "estimated messageExpression cost", messageProgram, type, 1);
      if (readsOldSelf && context.uncorrelatablePath !== undefined)
        this.errors.push(
          invalidValue(
            `${path}.rule`,
            rule.rule,
            `oldSelf cannot be used on the uncorrelatable portion of the schema within ${context.uncorrelatablePath}`,
          ),
        );
      if (!readsOldSelf && typeof program !== "string" && rule.optionalOldSelf !== undefined)
        this.errors.push(
          invalidValue(
            `${path}.optionalOldSelf`,
            rule.optionalOldSelf,
            "may not be set if oldSelf is not used in rule",
          ),
        );
    }
  }

  #recordCost(path: string, label: string, program: Program, type: SchemaType, count: number): void {
    const { max } = times(program.estimate(sizesOf(type)), exactly(count));
    this.#costs.push({ path, cost: max });
    if (max > maxRuleCost) this.errors.push(forbiddenValue(path, overBudgetMessage(label, max / maxRuleCost)));
  }

  totalCostErrors(path: string): FieldError[] {
    const sum = this.#costs.reduce((total, { cost }) => total + cost, 0);
    if (sum <= maxSchemaCost) return [];
    const costliest = this.#costs
      .filter(({ cost }) => cost >= maxSchemaCost / 100)
      .sort((a, b) => b.cost - a.cost)
      .slice(0, 4);
    return [
      ...costliest.map((entry) =>
        forbiddenValue(
          entry.path,
          "contributed to estimated rule cost total exceeding cost limit for entire OpenAPIv3 schema",
        ),
      ),
      forbiddenValue(
        path,
        overBudgetMessage(
          "x-kubernetes-validations estimated rule cost total for entire OpenAPIv3 schema",
          sum / maxSchemaCost,
        ),
      ),
    ];
  }
}

function maxChildOccurrences(schema: RuleSchema, count: number): number | undefined {
  const isMap = schema.type === "object" && schema.additionalProperties !== undefined;
  if (!isMap && schema.type !== "array") return count;
  const maxEntries = isMap ? schema.maxProperties : schema.maxItems;
  return maxEntries === undefined ? undefined : count * Math.max(0, maxEntries);
}

/**
 * Returns how many values of this type fit in a request of the maximum size (3 MiB). Each value takes its smallest JSON
 * encoding plus a comma. The cost estimate uses this number if an enclosing list or map has no size limit.
 */
function maxOccurrencesPerRequest(type: SchemaType): number {
  return Math.floor((3 * 1024 * 1024) / (type.minJsonBytes + 1));
}

function overBudgetMessage(label: string, factor: number): string {
  const factorText = factor > 100 ? "more than 100x" : `${factor.toFixed(factor < 1.5 ? 6 : 1)}x`;
  return `${label} exceeds budget by factor of ${factorText} (try simplifying the rule, or adding maxItems, maxProperties, and maxLength where arrays, maps, and strings are declared)`;
}

const hasLineBreak = (text: string) => /[\n\r]/.test(text);

function ruleFieldProblems(rule: SchemaRule, path: string, type: SchemaType | undefined): FieldError[] {
  const { message = "", messageExpression = "", fieldPath = "", reason } = rule;
  const errors: FieldError[] = [];
  if (rule.rule.trim() === "") errors.push(requiredValue(`${path}.rule`, "rule is not specified"));
  else if (message !== "" && message.trim() === "")
    errors.push(invalidValue(`${path}.message`, message, "message must be non-empty if specified"));
  else if (hasLineBreak(message.trim()))
    errors.push(invalidValue(`${path}.message`, message, "message must not contain line breaks"));
  else if (hasLineBreak(rule.rule.trim()) && message.trim() === "")
    errors.push(requiredValue(`${path}.message`, "message must be specified if rule contains line breaks"));
  if (messageExpression !== "" && messageExpression.trim() === "")
    errors.push(requiredValue(`${path}.messageExpression`, "messageExpression must be non-empty if specified"));
  if (reason !== undefined && !supportedReasons.includes(reason))
    errors.push(notSupportedValue(`${path}.reason`, reason, supportedReasons));
  if (fieldPath !== "" && fieldPath.trim() === "")
    errors.push(invalidValue(`${path}.fieldPath`, fieldPath, "fieldPath must be non-empty if specified"));
  else if (hasLineBreak(fieldPath))
    errors.push(invalidValue(`${path}.fieldPath`, fieldPath, "fieldPath must not contain line breaks"));
  if (fieldPath !== "" && !isValidFieldPath(fieldPath, type))
    errors.push(invalidValue(`${path}.fieldPath`, fieldPath, "fieldPath must be a valid path"));
  return errors;
}

/**
 * Checks a fieldPath such as ".spec.replicas" or ".labels['a/b']". It may go through fields and maps, but not lists.
 */
function isValidFieldPath(fieldPath: string, type: SchemaType | undefined): boolean {
  const steps = [...fieldPath.matchAll(/\.([^.[\]']+)|\['((?:[^'\\]|\\.)*)'\]/gy)];
  if (steps.reduce((length, [step]) => length + step.length, 0) !== fieldPath.length) return false;
  let node = type?.type;
  for (const [, plain, quoted] of steps) {
    const name = plain ?? quoted?.replace(/\\(.)/g, "$1") ?? "";
    if (node?.kind === "map") node = node.value;
    else if (node?.kind === "object") node = [...node.fields.values()].find(({ jsonName }) => jsonName === name)?.type;
    else return false;
  }
  return node !== undefined;
}

/** Formats the rule as Go prints it, to match Kubernetes' message. */
function invalidRuleError(path: string, rule: SchemaRule, detail: string): FieldError {
  const quoted = (text: string | undefined) => JSON.stringify(text ?? "");
  const pointer = (type: string, value: unknown) => `(*${type})(${value === undefined ? "nil" : "0xc000000000"})`;
  const ruleText = `apiextensions.ValidationRule{Rule:${quoted(rule.rule)}, Message:${quoted(rule.message)}, MessageExpression:${quoted(rule.messageExpression)}, Reason:${pointer("apiextensions.FieldValueErrorReason", rule.reason)}, FieldPath:${quoted(rule.fieldPath)}, OptionalOldSelf:${pointer("bool", rule.optionalOldSelf)}}`;
  return { reason: "FieldValueInvalid", field: path, message: `Invalid value: ${ruleText}: ${detail}` };
}
