import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import { evaluateToJson } from "./cel.test_support.ts";
import { Environment, kubernetesFunctions } from "./environment.ts";
import type { Overload } from "./functions.ts";
import { fromJson, toJson } from "./json.ts";
import { dyn } from "./types.ts";

/** Expression fragments. Random combinations of them are often nearly valid, and sometimes valid. */
const fragments = [
  ..."()[]{},.?:+-*/%!<>'\"\\ \n",
  ..."== != <= >= && || in has( .all(x, .map(x, .exists(i, x, .filter( .orValue( .?a [?0] .matches( .format( .split( .optMap(x,".split(
    " ",
  ),
  ..."x i a o true false null 0 1 2u 1.5 -9223372036854775808 1e308 'a' b'a' r'\\d' '''b''' duration( timestamp( int( string( type( dyn( optional.none() .value() Object{ /* //".split(
    " ",
  ),
];
const arbitraryExpression = fc.oneof(
  fc.array(fc.constantFrom(...fragments), { maxLength: 40 }).map((parts) => parts.join("")),
  fc.string({ unit: "binary", maxLength: 60 }),
);
const environment = new Environment({
  variables: new Map([
    ["o", dyn],
    ["x", dyn],
  ]),
});
const variables = { o: fromJson({ a: [1, "b", null, { a: 2.5 }] }), x: 1n };

describe("arbitrary input", () => {
  test("compiles and runs without throwing, or reports a syntax error with a position", () => {
    fc.assert(
      fc.property(arbitraryExpression, (text) => {
        const compiled = environment.compile(text);
        if ("problems" in compiled) return expect(compiled.problems).toMatch(/^ERROR: <input>:\d+:\d+: /);
        compiled.program.estimate(() => undefined);
        const outcome = compiled.program.run(variables, { costLimit: 10_000 });
        return expect("error" in outcome ? typeof outcome.error : "value" in outcome).toBeTruthy();
      }),
      { numRuns: 3_000 },
    );
  });
});

/**
 * Ordinary and edge-case values by type. The variable `x` has type dyn, so it can stand in for any type that is not
 * listed.
 */
const samples: Readonly<Record<string, readonly string[]>> = {
  bool: ["true", "[1, 2].exists(i, i > 1)"],
  int: ["0", "-1", "7", "9223372036854775807", "-9223372036854775808"],
  uint: ["0u", "18446744073709551615u"],
  double: ["-0.0", "1e308", "(0.0 / 0.0)", "(-1.0 / 0.0)"],
  string: [
    "''",
    "'aé😀b'",
    "'(a+)+$'",
    "'%s %d %.3f %x %%'",
    "'10.0.0.0/8'",
    "'1.2.3-a'",
    "'1Gi'",
    "'https://a.b:1/c?d=e'",
  ],
  bytes: ["b''", "b'a\\xff'"],
  duration: ["duration('-1.5s')", "duration('315576000000s')"],
  timestamp: ["timestamp('0001-01-01T00:00:00Z')", "timestamp('9999-12-31T23:59:59.999999999Z')"],
  list: ["[]", "['b', 'a', 'b']", "[2, 1]", "dyn([1, 'a', null])"],
  map: ["{}", "{'a': [1]}", "{1: 'x'}"],
  opaque: [
    "ip('::1')",
    "cidr('10.0.0.0/8')",
    "url('a://b')",
    "quantity('1k')",
    "semver('1.0.0')",
    "optional.none()",
    "x",
  ],
};

/** The source text of a call to the overload. */
function callSource({ name, isMember }: Overload, [a = "", b = "", c = ""]: readonly string[]): string {
  if (name === "_?_:_") return `(${a} ? ${b} : ${c})`;
  if (name.startsWith("_[")) return a + name.slice(1).replace("_", b);
  if (name === "@in") return `(${a} in ${b})`;
  if (/^\W_$/.test(name)) return name[0] + a;
  if (/^_\W+_$/.test(name)) return `(${a} ${name.slice(1, -1)} ${b})`;
  const args = [a, b, c].filter((arg) => arg !== "");
  return isMember ? `${a}.${name}(${args.slice(1).join(", ")})` : `${name}(${args.join(", ")})`;
}

test("every function handles any arguments of its parameter types without throwing", () => {
  const overloads = [...kubernetesFunctions.values()]
    .flat()
    .filter(({ name }) => !name.includes("@") || name === "@in");
  fc.assert(
    fc.property(
      fc.constantFrom(...overloads),
      fc.iterator(fc.nat(), { minLength: Number.POSITIVE_INFINITY }),
      (overload, random) => {
        const args = overload.params.map(({ kind }) => {
          const candidates = samples[kind] ?? Object.values(samples).flat();
          return candidates[(random.next().value ?? 0) % candidates.length] ?? "x";
        });
        const compiled = environment.compile(callSource(overload, args));
        if ("problems" in compiled) return;
        const outcome = compiled.program.run(variables);
        expect("error" in outcome ? outcome.error : "value").not.toBe("");
      },
    ),
    { numRuns: 2_000 },
  );
});

describe("properties", () => {
  const int64 = fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n });

  test("int arithmetic is exact or reports an overflow", () => {
    fc.assert(
      fc.property(int64, int64, fc.constantFrom("+", "-", "*"), (a, b, operator) => {
        const exact = operator === "+" ? a + b : operator === "-" ? a - b : a * b;
        const fits = exact >= -(2n ** 63n) && exact < 2n ** 63n;
        expect(evaluateToJson(`string((${a}) ${operator} (${b}))`)).toBe(fits ? String(exact) : "!integer overflow");
      }),
      { numRuns: 300 },
    );
  });

  test("string literals round-trip", () => {
    fc.assert(
      fc.property(fc.string({ unit: "binary" }), (text) => {
        // Skip strings with surrogate code units.
        if (/\\u(?![0-9a-f])|[\ud800-\udfff]/.test(JSON.stringify(text)) || JSON.stringify(text).includes("\\ud"))
          return;
        expect(evaluateToJson(JSON.stringify(text).replaceAll("\\/", "/"))).toBe(text);
      }),
      { numRuns: 300 },
    );
  });

  test("a JSON value survives conversion to CEL and back, and equals a copy of itself", () => {
    fc.assert(
      fc.property(fc.jsonValue({ stringUnit: "binary" }), (value) => {
        const roundTripped = JSON.parse(JSON.stringify(value));
        // Skip values that contain very large or very long numbers.
        if (/e\+?\d|\d{16}/.test(JSON.stringify(roundTripped))) return;
        expect(toJson(fromJson(roundTripped))).toEqual(roundTripped);
        expect(
          evaluateToJson("a == b", { a: fromJson(roundTripped), b: fromJson(structuredClone(roundTripped)) }),
        ).toBe(true);
      }),
      { numRuns: 300 },
    );
  });
});
