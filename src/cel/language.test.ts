import { describe, expect, test } from "bun:test";
import { evaluate, evaluateToJson } from "./cel.test_support.ts";
import { Environment } from "./environment.ts";
import { fromJson } from "./json.ts";
import { int } from "./types.ts";

/** The value of the variable `o` in the expressions below. */
const object = fromJson({ x: 1, s: "text", m: { k: [1, 2] }, half: 1.5, nothing: null, "a-b": true });

/**
 * Expressions and their results according to the language definition (cel-spec). An expected result that starts with
 * "!" is an error message.
 */
const cases: Readonly<Record<string, readonly (readonly [string, unknown])[]>> = {
  integers: [
    ["-9223372036854775808 < 0", true],
    ["9223372036854775807 + 1", "!integer overflow"],
    ["-9223372036854775808 - 1", "!integer overflow"],
    ["-(-9223372036854775808)", "!integer overflow"],
    ["9223372036854775808", "!invalid int literal"],
    ["0xff + 0x01", 256],
    ["-7 / 2", -3],
    ["-7 % 2", -1],
    ["5 / 0", "!division by zero"],
    ["5 % 0", "!modulus by zero"],
    ["1u - 2u", "!unsigned integer overflow"],
    ["18446744073709551615u + 1u", "!unsigned integer overflow"],
    ["uint(-1)", "!unsigned integer overflow"],
    ["1 + 1u", "!found no matching overload for '_+_' applied to '(int, uint)'"],
  ],
  "null as a value": [
    ["{'k': dyn(null)}['k'] == null", true],
    ["{'k': dyn(null)}.k == null", true],
    ["{'k': dyn(null)}[?'k'].hasValue() && {'k': dyn(null)}.?k.hasValue()", true],
    ["[dyn(null)][0] == null && [dyn(null)][?0].hasValue()", true],
    ["optional.of(dyn(null)).value() == null", true],
    ["optional.of(dyn(null)).orValue(1) == null", true],
  ],
  "floating point": [
    ["1.0 / 0.0 > 1e308", true],
    ["double('NaN') == double('NaN')", false],
    ["1e3 + .5", 1000.5],
    ["int(1.9) + int(-1.9)", 0],
    ["int(1e19)", "!integer overflow"],
    ["string(1000000.0) + string(0.5)", "1e+060.5"],
  ],
  "comparison across types": [
    ["dyn(1) == 1.0 && dyn(1u) == 1", true],
    ["1 < 1.5 && 2u > 1", true],
    ["dyn(9007199254740993) == 9007199254740992.0", false],
    ["dyn(1) == 'a'", false],
    ["1 == 1.0", "!found no matching overload for '_==_' applied to '(int, double)'"],
    ["dyn('a') < 1", "!no such overload"],
    ["'a' < 'b' && b'a' < b'b' && false < true", true],
    ["'\\U0001F600' > '\\uFFFD'", true],
  ],
  strings: [
    ["'\\u00e9\\x41\\101\\n\\\\'", "éAA\n\\"],
    ["r'\\d' + R\"\\n\"", "\\d\\n"],
    ["'''a'\n'b'''", "a'\n'b"],
    ["size('\\U0001F600é')", 2],
    ["size(b'é') + size(b'\\xff\\377')", 4],
    ["string(b'\\xff')", "!invalid UTF-8 in bytes, cannot convert to string"],
    ["'\\ud800'", "!invalid string literal: unable to unescape string"],
    ["'a' 'b'", "!Syntax error: mismatched input ''b'' expecting <EOF>"],
  ],
  logic: [
    ["false && 1 / 0 > 0", false],
    ["1 / 0 > 0 && false", false],
    ["1 / 0 > 0 || true", true],
    ["true && 1 / 0 > 0", "!division by zero"],
    ["false || 1 / 0 > 0", "!division by zero"],
    ["true ? 1 : 1 / 0", 1],
    ["!!true && !false", true],
    ["dyn(1) && true", "!no such overload"],
  ],
  "lists and maps": [
    ["[1, 2, 3][1] + [4][0]", 6],
    ["[1][1]", "!index out of bounds: 1"],
    ["{'a': 1}.b", "!no such key: b"],
    ["{'a': 1, 'a': 2}", "!Failed with repeated key"],
    ["{1: 'x'}[dyn(1.0)]", "x"],
    ["[1, 2] + [3] == [1, 2, 3]", true],
    ["{'a': [1], 'b': [2]} == {'b': [2], 'a': [1]}", true],
    ["2 in [1, 2] && 'a' in {'a': 1} && !(3 in [1])", true],
    ["[1, 'a']", "!expected type 'int' but found 'string'"],
    ["[dyn(1), 'a'].size()", 2],
    ["[1, 2,]", [1, 2]],
    ["{}.size() + [].size()", 0],
  ],
  macros: [
    ["[1, 2].all(x, x > 0) && [].all(x, false)", true],
    ["[0, 1].all(x, 1 / x > 0)", "!division by zero"],
    ["[0, -1].all(x, 1 / x > 0)", false],
    ["[0, 1].exists(x, 1 / x > 0)", true],
    ["[1, 2, 2].exists_one(x, x == 2)", false],
    ["[1, 2, 3].filter(x, x > 1).map(x, x * x)", [4, 9]],
    ["[1, 2, 3].map(x, x > 1, x * 2)", [4, 6]],
    ["{'a': 1, 'b': 2}.map(k, k)", ["a", "b"]],
    ["[[1, 2], [3]].map(x, x.map(y, y + x.size()))", [[3, 4], [4]]],
    ["[1, 2].map(x, [x].map(x, x + 1)[0])", [2, 3]],
    ["1.all(x, true)", "!expression of type 'int' cannot be range of a comprehension (must be list, map, or dynamic)"],
    ["[1].all(x.y, true)", "!argument must be a simple name"],
    ["has(o)", "!invalid argument to has() macro"],
  ],
  "macros with two variables": [
    ["[5, 6].all(i, v, v == i + 5)", true],
    ["{'a': 1}.exists(k, v, k == 'a' && v == 1)", true],
    ["[1, 1].existsOne(i, v, i == 1 && v == 1)", true],
    ["[5, 6].transformList(i, v, i * v)", [0, 6]],
    ["[5, 6].transformList(i, v, i > 0, v)", [6]],
    ["{'a': 1, 'b': 2}.transformMap(k, v, v > 1, v * 2)", { b: 4 }],
    ["{'a': 'x'}.transformMapEntry(k, v, {v: k})", { x: "a" }],
    ["['x', 'x'].transformMapEntry(i, v, {v: i})", "!insert failed: key x already exists"],
    ["[1].all(i, i, true)", "!duplicate variable name: i"],
  ],
  optionals: [
    ["o.?x.orValue(7) + o.?y.orValue(7)", 8],
    ["o.?m.k[1].value()", 2],
    ["o[?'q'].hasValue() || [1][?3].hasValue()", false],
    ["optional.none().value()", "!optional.none() dereference"],
    ["optional.of(1).or(optional.of(1 / 0)).value()", 1],
    ["[?o.?x, ?o.?y]", [1]],
    ["{?'a': o.?x, ?'b': o.?y}", { a: 1 }],
    ["o.?x.optMap(v, v + 1).value()", 2],
    ["o.?y.optMap(v, v + 1).hasValue()", false],
    ["o.?x.optFlatMap(v, o.?y).hasValue()", false],
    ["optional.ofNonZeroValue('').hasValue()", false],
  ],
  "fields of an object": [
    ["has(o.x) && !has(o.y) && has(o.m.k) && has(o.nothing)", true],
    ["has(o.y.z)", "!no such key: y"],
    ["o.nothing == null && o.half == 1.5 && o.m == {'k': [1, 2]}", true],
    ["o['a-b']", true],
    ["o.x.y", "!no such key: y"],
    ["has(o.x.y) || has(o.nothing.y) || o.x.?y.hasValue()", false],
    ["o.x[0]", "!no such key: 0"],
    ["o.m.k['a']", "!unsupported index type 'string' in list"],
    ["o.?nothing.y", "!no such key: y"],
    ["o.?y.z.hasValue()", false],
  ],
  types: [
    ["type(1) == int && type(1u) == uint && type('') != bytes", true],
    ["type(type(1)) == type && type(null) == null_type", true],
    ["type(timestamp('2020-01-01T00:00:00Z')) == google.protobuf.Timestamp", true],
    ["type([]) == list && type({}) == map", true],
    ["int('12') + int('-3')", 9],
    ["int('0x10')", "!type conversion error from 'string' to 'int'"],
    ["bool('True') && !bool('0')", true],
    ["bool('yes')", "!type conversion error from 'string' to 'bool'"],
  ],
  "type inference": [
    ["[[], [[]], [[[1]]]].size() + ([] + [[1]] + [])[0][0]", 4],
    ["([].map(x, x))[?0].hasValue()", false],
    ["[optional.none(), optional.of(1)][1].value() + [optional.of(1), optional.none()].size()", 3],
    ["(true ? optional.of(1) : optional.of(dyn('a'))).value() + 'b'", "!no such overload"],
    ["(true ? [1] : [dyn('a')])[0] == 'b'", false],
    ["[1, 2].map(x, x).map(y, y + 'a')", "!found no matching overload for '_+_' applied to '(int, string)'"],
  ],
  time: [
    ["timestamp('2024-02-29T23:59:59.5Z') + duration('1s')", "2024-03-01T00:00:00.5Z"],
    ["timestamp('2023-02-29T00:00:00Z')", "!invalid timestamp argument"],
    ["timestamp('2020-01-01T05:30:00+05:30') == timestamp('2020-01-01T00:00:00Z')", true],
    ["timestamp('9999-12-31T23:59:59Z') + duration('1s')", "!timestamp overflow"],
    ["duration('1h') + duration('90m')", "9000s"],
    ["duration('-1.5s')", "-1.5s"],
    ["duration('300000000000s')", "!invalid duration argument"],
    ["timestamp('2020-12-31T01:00:00Z').getDayOfYear()", 365],
    ["timestamp('2020-12-31T01:00:00Z').getDayOfWeek()", 4],
    ["timestamp('2020-07-01T01:00:00Z').getHours('America/New_York')", 21],
    ["timestamp('2020-07-01T01:00:00Z').getMonth('-02:00')", 5],
    ["timestamp('2009-02-13T23:31:30Z').getHours('2:00') + timestamp('2009-02-13T02:00:00Z').getDate('-2:30')", 13],
    ["timestamp('2020-07-01T01:00:00Z').getHours('Mars/Olympus')", "!unknown time zone Mars/Olympus"],
    ["duration('90m').getHours() + duration('90m').getMinutes()", 91],
    ["int(timestamp('1969-12-31T23:59:59.5Z'))", -1],
  ],
  "compile errors": [
    ["cel.bind(x, 1, x)", "!undeclared reference to 'cel' (in container '')"],
    [
      "1 +",
      "!Syntax error: mismatched input '<EOF>' expecting {'[', '{', '(', '.', '-', '!', 'true', 'false', 'null', NUM_FLOAT, NUM_INT, NUM_UINT, STRING, BYTES, IDENTIFIER}",
    ],
    ["if", "!reserved identifier: if"],
    ["missing", "!undeclared reference to 'missing' (in container '')"],
    ["missing(1)", "!undeclared reference to 'missing' (in container '')"],
    ["'a'.startsWith(1)", "!found no matching overload for 'startsWith' applied to 'string.(int)'"],
    ["1 ? 2 : 3", "!found no matching overload for '_?_:_' applied to '(int, int, int)'"],
    ["'a'.matches('(')", "!invalid matches argument"],
  ],
};

for (const [subject, table] of Object.entries(cases))
  describe(subject, () => {
    for (const [source, value] of table)
      test(source, () => expect(evaluateToJson(source, { o: object })).toEqual(value));
  });

describe("messages", () => {
  test("every error is shown with its line and column", () => {
    const compiled = new Environment({ variables: new Map([["n", int]]) }).compile("n.a ||\n  m == 1");
    expect("problems" in compiled && compiled.problems).toBe(
      [
        "ERROR: <input>:1:2: type 'int' does not support field selection",
        " | n.a ||",
        " | .^",
        "ERROR: <input>:2:3: undeclared reference to 'm' (in container '')",
        " |   m == 1",
        " | ..^",
      ].join("\n"),
    );
  });
});

describe("limits", () => {
  const longList = fromJson(Array.from({ length: 10_000 }, (_, index) => index));

  test("exceeding the cost limit aborts the evaluation, and the expression cannot catch it", () => {
    const outcome = evaluate("l.all(x, l.all(y, x + y >= 0)) || true", { l: longList });
    expect(outcome).toMatchObject({ error: "operation cancelled: actual cost limit exceeded", isCostExceeded: true });
  });

  test("limits the work of traversals that Kubernetes' cost model treats as free", () => {
    const text = "é".repeat(1_000_000);
    const outcome = evaluate("l.all(x, t.size() > 0)", { l: longList, t: text });
    expect(outcome).toMatchObject({ isCostExceeded: true });
  });

  test("a pattern that causes catastrophic backtracking in other engines finishes quickly", () => {
    expect(evaluateToJson("t.matches('^(a+)+$')", { t: `${"a".repeat(100)}!` })).toBe(false);
  });

  test("every form of excessive nesting is rejected", () => {
    const limitError = "!expression recursion limit exceeded: 250";
    expect(evaluateToJson(`${"(".repeat(300)}1${")".repeat(300)}`)).toBe(limitError);
    expect(evaluateToJson(`1${" + 1".repeat(300)}`)).toBe(limitError);
    expect(evaluateToJson(`o${".a".repeat(300)}`, { o: object })).toBe(limitError);
    const sum = `1${" + 1".repeat(200)}`;
    expect(evaluateToJson(`${"(".repeat(200)}${sum}${`)${" + 1".repeat(20)}`.repeat(200)}`)).toBe(limitError);
    expect(evaluateToJson(`true${" && true".repeat(2_000)}`)).toBe(true);
  });

  test("a chain of optMap does not grow exponentially", () => {
    expect(evaluateToJson(`optional.of(1)${".optMap(x, x + 1)".repeat(60)}.value()`)).toBe(61);
  });

  test("the limits stop operations on a huge tree that a short expression builds from shared lists", () => {
    const hugeTree = `optional.of([1])${".optMap(x, [x, x])".repeat(40)}.value()`;
    expect(evaluateToJson(hugeTree)).toBe("!the value is too large for JSON");
    for (const expression of [
      `${hugeTree} == ${hugeTree}`,
      `'%s'.format([${hugeTree}])`,
      `[${hugeTree}].indexOf([])`,
      `${hugeTree}.flatten(99).size()`,
    ])
      expect(evaluateToJson(expression)).toBe("!operation cancelled: actual cost limit exceeded");
  });

  test("string growth is bounded by the limits", () => {
    const t = "a".repeat(100_000);
    for (const expression of [
      "t.replace('', t)",
      "t.split('').join(t)",
      "t.replace('a', '%s').format(t.split('').map(c, t))",
    ])
      expect(evaluateToJson(expression, { t })).toBe("!operation cancelled: actual cost limit exceeded");
  });

  test("rejects an expression longer than 100,000 characters", () => {
    expect(evaluateToJson(`'${"a".repeat(100_000)}'`)).toBe(
      "!expression code point size exceeds limit: size: 100002, limit 100000",
    );
  });
});
