import { describe, expect, test } from "bun:test";
import { compileRuleList } from "./schema_rules.ts";
import { type RuleSchema, schemaType, sizesOf } from "./schema_type.ts";
import { estimates } from "./testdata/estimates.json";

/** Builds a schema whose size is limited to `max`, if given. */
type SchemaBuilder = (max?: number) => RuleSchema;

const formats = ["duration", "date", "date-time", "byte"];
function schemaOfType(type: string): RuleSchema {
  if (type === "int-or-string") return { "x-kubernetes-int-or-string": true };
  return formats.includes(type) ? { type: "string", format: type } : { type };
}
const sizeLimitField = (key: "maxItems" | "maxLength" | "maxProperties", max?: number) =>
  max === undefined ? {} : { [key]: max };
const arraySchema = (items: RuleSchema, max?: number): RuleSchema => ({
  type: "array",
  items,
  ...sizeLimitField("maxItems", max),
});
const mapSchema = (values: RuleSchema, max?: number): RuleSchema => ({
  type: "object",
  additionalProperties: values,
  ...sizeLimitField("maxProperties", max),
});
const stringSchema = (max?: number): RuleSchema => ({ type: "string", ...sizeLimitField("maxLength", max) });
const objectSchema: RuleSchema = {
  type: "object",
  properties: { required: schemaOfType("string"), optional: schemaOfType("string") },
  required: ["required"],
};

const arrayBuilder =
  (type: string): SchemaBuilder =>
  (max) =>
    arraySchema(schemaOfType(type), max);
const mapBuilder =
  (type: string): SchemaBuilder =>
  (max) =>
    mapSchema(schemaOfType(type), max);

function maxCost(schema: RuleSchema, rule: string): number {
  const type = schemaType(schema, /* isResourceRoot */ false);
  const [compiled] = type ? compileRuleList([{ rule }], type) : [];
  if (type === undefined || compiled === undefined || typeof compiled.program === "string")
    throw new Error(`${rule}: ${String(compiled?.program)}`);
  return compiled.program.estimate(sizesOf(type)).max;
}

/**
 * Expected costs, as computed by Kubernetes 1.35. Each row is [rule, schema, cost without a size limit, size limit,
 * cost with that limit].
 */
const costs: readonly [string, SchemaBuilder, number, number, number][] = [
  ["self.all(x, true)", arrayBuilder("number"), 4_718_591, 10, 32],
  ["self.all(x, true)", arrayBuilder("string"), 3_145_727, 20, 62],
  ["self.all(x, true)", arrayBuilder("boolean"), 1_887_437, 5, 17],
  ["self.all(x, true)", (max) => arraySchema(arraySchema(schemaOfType("number")), max), 3_145_727, 100, 302],
  ["self.all(x, true)", (max) => arraySchema(objectSchema, max), 555_128, 50, 152],
  ["self.all(x, true)", mapBuilder("number"), 1_348_169, 10, 32],
  ["self.all(x, true)", mapBuilder("string"), 1_179_647, 3, 11],
  ["self.all(x, true)", mapBuilder("boolean"), 943_718, 100, 302],
  ["self.all(x, true)", arrayBuilder("int-or-string"), 4_718_591, 10, 32],
  ["self.all(x, true)", arrayBuilder("duration"), 2_359_295, 5, 17],
  ["self.all(x, true)", arrayBuilder("date"), 725_936, 15, 47],
  ["self.all(x, true)", arrayBuilder("date-time"), 428_963, 25, 77],
  ["self.all(x, true)", mapBuilder("int-or-string"), 1_348_169, 15, 47],
  ["self.all(x, true)", (max) => mapSchema(objectSchema, max), 428_963, 20, 62],
  ["self.all(x, true)", (max) => mapSchema(mapSchema(schemaOfType("number")), max), 1_179_647, 10, 32],
  ["self.all(x, true)", (max) => mapSchema(arraySchema(schemaOfType("number")), max), 1_179_647, 25, 77],
  ["self.all(x, true)", mapBuilder("duration"), 1_048_577, 5, 17],
  ["self.all(x, true)", mapBuilder("date"), 524_288, 10, 32],
  ["self.all(x, true)", mapBuilder("date-time"), 349_526, 25, 77],
  ["self.all(x, x == 0.0)", arrayBuilder("number"), 6_291_454, 3 * 1024 * 2048, 25_165_826],
  ["self.contains('test')", stringSchema, 314_574, 10, 5],
  ["self.startsWith('test')", stringSchema, 2, 15, 2],
  ["self.endsWith('test')", stringSchema, 2, 30, 2],
  [`size(self + "hello") > size("hello")`, stringSchema, 314_578, 4, 7],
  ["self[1] == 0.0", arrayBuilder("number"), 2, 5_000, 2],
  ["self[1] == self[1]", arrayBuilder("string"), 314_577, 8, 314_577],
  [`self.matches("x")`, stringSchema, 314_574, 50, 22],
  [`"".matches("(((((((((())))))))))[0-9]")`, stringSchema, 7, 10, 7],
  [`self.matches("")`, stringSchema, 1, 100, 1],
  [`self == "x"`, stringSchema, 2, 0, 1],
  [`self == b"x"`, (max) => ({ ...schemaOfType("byte"), ...sizeLimitField("maxLength", max) }), 2, 0, 1],
  ["self[0] == 5", arrayBuilder("int-or-string"), 3, 10, 3],
  ["self[0] == null", (max) => arraySchema(objectSchema, max), 2, 422, 2],
  ["self[0][0] == -1.0", (max) => arraySchema(arraySchema(schemaOfType("number")), max), 3, 51, 3],
  ["self.all(x, x.y == 25.2)", (max) => arraySchema(mapSchema(schemaOfType("number")), max), 6_291_452, 12, 74],
  ["self[0].x > 2.0", (max) => arraySchema(mapSchema(schemaOfType("number")), max), 4, 3_000, 4],
  ["self[0].getHours() == 2", arrayBuilder("duration"), 4, 525, 4],
  ["self[2].getDayOfMonth() == 13", arrayBuilder("date"), 4, 42, 4],
  ["self.find('[0-9]+') == ''", stringSchema, 629_147, 10, 11],
  ["self.join(' ') == 'aa bb'", (max) => arraySchema(stringSchema(max), max), 329_853_068_905, 10, 43],
  ["self.isSorted() == true", (max) => arraySchema(stringSchema(max), max), 329_854_432_052, 10, 52],
  [
    "self.str.replace(self.before, self.after) == 'does not matter'",
    (max) => ({
      type: "object",
      properties: { str: stringSchema(max), before: stringSchema(2), after: stringSchema(4) },
    }),
    629_154,
    4,
    12,
  ],
  [
    "self.str.split(self.separator) == []",
    (max) => ({ type: "object", properties: { str: stringSchema(max), separator: stringSchema(max) } }),
    629_160,
    10,
    22,
  ],
  ["self.lowerAscii() == 'lower!'", stringSchema, 314_575, 10, 6],
  ["oldSelf.size() == self.size()", mapBuilder("integer"), 5, 10, 5],
  [`self["a"] == self["b"]`, mapBuilder("date-time"), 8, 7, 8],
  ["self.contains('A')", (max) => ({ ...stringSchema(max), enum: ["A", "B", "C", "LongValue"] }), 2, 1_000, 401],
  [
    "isQuantity(self)",
    (max) => ({ ...schemaOfType("int-or-string"), ...sizeLimitField("maxLength", max) }),
    314_574,
    20,
    9,
  ],
];

/** The rules in testdata/estimates.json refer to these properties by name. */
const allTypesSchema: RuleSchema = {
  type: "object",
  properties: {
    s: stringSchema(),
    t: stringSchema(20),
    ls: arraySchema(stringSchema()),
    lt: arraySchema(stringSchema(10), 5),
    li: arraySchema(schemaOfType("integer")),
    lj: arraySchema(schemaOfType("integer"), 5),
    m: mapSchema(stringSchema(8), 6),
    q: schemaOfType("int-or-string"),
    d: schemaOfType("duration"),
    dt: schemaOfType("date-time"),
    b: { ...schemaOfType("byte"), maxLength: 12 },
    n: schemaOfType("integer"),
    f: schemaOfType("number"),
    o: schemaOfType("boolean"),
  },
};

test("the estimate of every library function matches Kubernetes", () => {
  const type = schemaType(allTypesSchema, /* isResourceRoot */ false);
  if (type === undefined) throw new Error("the schema has no type");
  const actual = estimates.map(([rule]) => {
    const program = compileRuleList([{ rule: String(rule) }], type)[0]?.program;
    const cost = typeof program === "object" ? program.estimate(sizesOf(type)).max : -1;
    // A cost of -1 means that the rule did not compile. A cost above 1e15 is effectively unbounded, which the test data
    // records as 2 ** 64.
    return [rule, cost > 1e15 ? 2 ** 64 : cost];
  });
  expect<unknown>(actual).toEqual(estimates);
});

describe("the estimated cost of a rule", () => {
  for (const [rule, schema, unbounded, max, bounded] of costs)
    test(`${rule} for ${JSON.stringify(schema(max))}`, () => {
      expect([maxCost(schema(), rule), maxCost(schema(max), rule)]).toEqual([unbounded, bounded]);
    });

  test("respects a list's size limits when the list is a branch of a ternary (as in Istio's ServiceEntry)", () => {
    const schema: RuleSchema = { type: "object", properties: { names: arraySchema(stringSchema(64), 256) } };
    const rule = "(has(self.names) ? self.names : []).exists(k, k.contains('/'))";
    expect(maxCost(schema, rule)).toBeLessThan(10_000);
  });

  test("exceeds the limit for nested loops, unless the lists are short", () => {
    const rule = "self.all(x, self.all(y, true))";
    expect(maxCost(arrayBuilder("number")(), rule)).toBeGreaterThan(10_000_000);
    expect(maxCost(arrayBuilder("number")(10), rule)).toBe(352);
    expect(maxCost(arrayBuilder("number")(10), "self.all(x, self.all(y, self.all(z, true)))")).toBe(3552);
  });
});
