import { describe, expect, test } from "bun:test";
import { ruleProblems } from "./schema_rule_check.ts";
import { compileRules } from "./schema_rules.ts";
import type { RuleSchema, SchemaRule } from "./schema_type.ts";

const int: RuleSchema = { type: "integer" };
const text: RuleSchema = { type: "string" };
const object = (properties: Readonly<Record<string, RuleSchema>>, ...rules: SchemaRule[]): RuleSchema => ({
  type: "object",
  properties,
  ...(rules.length === 0 ? {} : { "x-kubernetes-validations": rules }),
});

/** Validates a value. Returns "field: message" for each error, and "warning: ..." for each warning. */
function validationMessages(schema: RuleSchema, value: unknown, old?: unknown): string[] {
  const { errors = [], warnings = [] } = compileRules(schema)?.validate(value, old) ?? {};
  return [...errors.map(({ field, message }) => `${field}: ${message}`), ...warnings.map((text) => `warning: ${text}`)];
}
const schemaErrors = (schema: RuleSchema) =>
  ruleProblems(schema, "schema").map(({ field, message }) => `${field}: ${message}`);

describe("rules of a custom resource", () => {
  const minMaxSchema = object({
    spec: object({ min: int, max: int, name: text }, { rule: "self.min <= self.max", message: "min is above max" }),
  });

  test("a failed rule gives an error with its field path and message", () => {
    expect(validationMessages(minMaxSchema, { spec: { min: 1, max: 2 } })).toEqual([]);
    expect(validationMessages(minMaxSchema, { spec: { min: 3, max: 2 } })).toEqual([
      'spec: Invalid value: "object": min is above max',
    ]);
    expect(validationMessages(minMaxSchema, {})).toEqual([]);
  });

  test("a schema without rules compiles to nothing", () => {
    expect(compileRules(object({ spec: object({ n: int }) }))).toBeUndefined();
  });

  test("reading an absent field gives an error that names the rule", () => {
    expect(validationMessages(minMaxSchema, { spec: { min: 1 } })).toEqual([
      'spec: Invalid value: "object": no such key: max evaluating rule: min is above max',
    ]);
  });

  test("the error uses the rule's reason, fieldPath and messageExpression", () => {
    const rule = {
      rule: "self.n < 3",
      reason: "FieldValueForbidden",
      fieldPath: ".n",
      messageExpression: "'not ' + string(self.n)",
    };
    const schema = object({ spec: object({ n: int }, rule) });
    expect(validationMessages(schema, { spec: { n: 4 } })).toEqual(["spec.n: Forbidden: not 4"]);
    const broken = object({ spec: object({ n: int }, { ...rule, messageExpression: "string(1 / 0)" }) });
    expect(validationMessages(broken, { spec: { n: 4 } })).toEqual(["spec.n: Forbidden: failed rule: self.n < 3"]);
  });

  test("a root rule can read metadata.name but not metadata.labels", () => {
    const schema = object({}, { rule: "self.metadata.name.startsWith('x')" });
    expect(validationMessages(schema, { metadata: { name: "y" } })).toEqual([
      "<nil>: Invalid value: \"object\": failed rule: self.metadata.name.startsWith('x')",
    ]);
    const labels = object({}, { rule: "self.metadata.labels.size() == 0" });
    expect(schemaErrors(labels)[0]).toContain("undefined field 'labels'");
  });

  test("list items and map values can have their own rules", () => {
    const positive = { ...int, "x-kubernetes-validations": [{ rule: "self > 0" }] };
    const schema = object({
      list: { type: "array", items: positive },
      map: { type: "object", additionalProperties: positive },
    });
    expect(validationMessages(schema, { list: [1, 0], map: { a: 1, b: -1 } })).toEqual([
      'list[1]: Invalid value: "integer": failed rule: self > 0',
      'map[b]: Invalid value: "integer": failed rule: self > 0',
    ]);
  });

  test("transition rules are skipped on create, unless oldSelf is optional", () => {
    const schemaWithRule = (rule: SchemaRule) => object({ n: { ...int, "x-kubernetes-validations": [rule] } });
    const schema = schemaWithRule({ rule: "self == oldSelf", message: "may not change" });
    expect(validationMessages(schema, { n: 1 })).toEqual([]);
    expect(validationMessages(schema, { n: 1 }, {})).toEqual([]);
    expect(validationMessages(schema, { n: 2 }, { n: 1 })).toEqual(['n: Invalid value: "integer": may not change']);
    const optionalOldSelfSchema = schemaWithRule({
      rule: "oldSelf.hasValue() || self == 0",
      message: "starts at 0",
      optionalOldSelf: true,
    });
    expect(validationMessages(optionalOldSelfSchema, { n: 1 })).toEqual(['n: Invalid value: "integer": starts at 0']);
    expect(validationMessages(optionalOldSelfSchema, { n: 1 }, { n: 0 })).toEqual([]);
  });

  test("items of a map list are correlated by their keys", () => {
    const item = object({ name: text, size: int }, { rule: "self.size >= oldSelf.size", message: "shrinks" });
    const schema = object({
      disks: { type: "array", items: item, "x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": ["name"] },
    });
    const old = {
      disks: [
        { name: "a", size: 1 },
        { name: "b", size: 5 },
      ],
    };
    expect(
      validationMessages(
        schema,
        {
          disks: [
            { name: "b", size: 2 },
            { name: "a", size: 2 },
          ],
        },
        old,
      ),
    ).toEqual(['disks[0]: Invalid value: "object": shrinks']);
  });

  test("a failure in an unchanged value is only a warning on update", () => {
    const old = { spec: { min: 3, max: 2, name: "a" }, other: 1 };
    expect(validationMessages(minMaxSchema, { ...old, other: 2 }, old)).toEqual([
      'warning: spec: Invalid value: "object": min is above max',
    ]);
    expect(validationMessages(minMaxSchema, { spec: { ...old.spec, name: "b" } }, old)).toHaveLength(1);
    expect(validationMessages(minMaxSchema, { spec: { ...old.spec, name: "b" } }, old)[0]).not.toStartWith("warning");
  });

  test("a date-time string has the CEL type timestamp, int-or-string has the type dyn, and field names are escaped", () => {
    const schema = object(
      {
        until: { type: "string", format: "date-time" },
        port: { "x-kubernetes-int-or-string": true },
        "a-b": int,
        namespace: text,
      },
      {
        rule: "self.until > timestamp('2020-01-01T00:00:00Z') && (type(self.port) == int ? self.port > 0 : self.port != '')",
      },
      { rule: "self.a__dash__b == 1 && self.__namespace__ == 'x'" },
    );
    expect(schemaErrors(schema)).toEqual([]);
    const value = { until: "2021-01-01T00:00:00Z", port: "http", "a-b": 1, namespace: "x" };
    expect(validationMessages(schema, value)).toEqual([]);
    expect(validationMessages(schema, { ...value, port: 0 })).toHaveLength(1);
  });

  test("sets are equal in any order", () => {
    const set = { type: "array", items: text, "x-kubernetes-list-type": "set" };
    const schema = object({ a: set, b: set }, { rule: "self.a == self.b && (self.a + self.b).size() == 2" });
    expect(validationMessages(schema, { a: ["x", "y"], b: ["y", "x"] })).toEqual([]);
  });

  test("a rule that exceeds the cost limit stops the validation", () => {
    const list = { type: "array", items: int };
    const schema = object({ l: list }, { rule: "self.l.all(x, self.l.all(y, x + y >= 0))" }, { rule: "false" });
    const l = Array.from({ length: 5_000 }, (_, index) => index);
    expect(validationMessages(schema, { l })).toEqual([
      "<nil>: Invalid value: \"object\": 'operation cancelled: actual cost limit exceeded': no further validation rules will be run due to call cost exceeds limit for rule: self.l.all(x, self.l.all(y, x + y >= 0))",
    ]);
  });
});

describe("validation of a CRD's rules", () => {
  test("an invalid expression is reported with its compile error", () => {
    const [problem = ""] = schemaErrors(object({ n: int }, { rule: "self.m > 1" }));
    expect(problem).toBe(
      'schema.x-kubernetes-validations[0].rule: Invalid value: apiextensions.ValidationRule{Rule:"self.m > 1", Message:"", MessageExpression:"", Reason:(*apiextensions.FieldValueErrorReason)(nil), FieldPath:"", OptionalOldSelf:(*bool)(nil)}: compilation failed: ERROR: <input>:1:5: undefined field \'m\'\n | self.m > 1\n | ....^',
    );
    expect(schemaErrors(object({ n: int }, { rule: "self.n" }))[0]).toEndWith("cel expression must evaluate to a bool");
    expect(schemaErrors(object({ n: int }, { rule: "true", messageExpression: "1" }))[0]).toEndWith(
      "messageExpression must evaluate to a string",
    );
  });

  test("a rule whose estimated cost is too high is rejected, with advice", () => {
    const nestedLoopSchema = (max?: number): RuleSchema => {
      const list = { type: "array", items: text, ...(max === undefined ? {} : { maxItems: max }) };
      return object({ l: list }, { rule: "self.l.all(x, self.l.exists(y, x == y))" });
    };
    expect(schemaErrors(nestedLoopSchema())).toContain(
      "schema.x-kubernetes-validations[0].rule: Forbidden: estimated rule cost exceeds budget by factor of more than 100x (try simplifying the rule, or adding maxItems, maxProperties, and maxLength where arrays, maps, and strings are declared)",
    );
    const boundedSchema = object(
      { l: { type: "array", items: { ...text, maxLength: 10 }, maxItems: 10 } },
      { rule: "self.l.all(x, self.l.exists(y, x == y))" },
    );
    expect(schemaErrors(boundedSchema)).toEqual([]);
  });

  test("in an unbounded list, a rule's cost is multiplied by the number of items that fit in a request", () => {
    const item = { ...text, "x-kubernetes-validations": [{ rule: "self.contains('x')" }] };
    expect(schemaErrors(object({ l: { type: "array", items: item } }))[0]).toContain(
      "estimated rule cost exceeds budget",
    );
    const bounded = { type: "array", items: { ...item, maxLength: 20 }, maxItems: 100 };
    expect(schemaErrors(object({ l: bounded }))).toEqual([]);
  });

  test("oldSelf is rejected where old and new values cannot be correlated", () => {
    const item = { ...text, "x-kubernetes-validations": [{ rule: "self == oldSelf" }], maxLength: 5 };
    expect(schemaErrors(object({ l: { type: "array", items: item, maxItems: 5 } }))).toEqual([
      'schema.properties[l].items.x-kubernetes-validations[0].rule: Invalid value: "self == oldSelf": oldSelf cannot be used on the uncorrelatable portion of the schema within schema.properties[l]',
    ]);
    expect(schemaErrors(object({}, { rule: "true", optionalOldSelf: true }))).toEqual([
      "schema.x-kubernetes-validations[0].optionalOldSelf: Invalid value: true: may not be set if oldSelf is not used in rule",
    ]);
  });

  test("the other fields of a rule are checked", () => {
    const rule = { rule: " ", reason: "Because", fieldPath: ".missing" };
    expect(schemaErrors(object({ n: int }, rule))).toEqual([
      "schema.x-kubernetes-validations[0].rule: Required value: rule is not specified",
      'schema.x-kubernetes-validations[0].reason: Unsupported value: "Because": supported values: "FieldValueDuplicate", "FieldValueForbidden", "FieldValueInvalid", "FieldValueRequired"',
      'schema.x-kubernetes-validations[0].fieldPath: Invalid value: ".missing": fieldPath must be a valid path',
    ]);
    expect(schemaErrors(object({ n: int }, { rule: "true", fieldPath: ".n" }))).toEqual([]);
  });
});
