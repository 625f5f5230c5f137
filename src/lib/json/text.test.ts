import { expect, test } from "bun:test";
import { narrowInteger, parseJson, stringifyJson } from "./text.ts";

test("integers beyond a double's precision round-trip exactly", () => {
  for (const text of [
    '{"id":123456789012345678,"last":9223372036854775807,"first":-9223372036854775808}',
    '[9007199254740991,9007199254740993,1.5,"9007199254740993",{"1734460000000000001":[null,true]}]',
    "{}",
  ])
    expect(stringifyJson(parseJson(text))).toBe(text);
});

test("numbers outside int64 become doubles, as in Go", () => {
  expect(parseJson("[9223372036854775808,1e+300,1000000000000000000000]")).toEqual([2 ** 63, 1e300, 1e21]);
  expect(parseJson("[1234567890123456]")).toEqual([1234567890123456]);
  expect([5n, 2n ** 60n, 2n ** 70n].map(narrowInteger)).toEqual([5, 2n ** 60n, 2 ** 70]);
});

test("invalid JSON throws SyntaxError", () => {
  expect(() => parseJson('{"a":12345678901234567890')).toThrow(SyntaxError);
});

test("the global JSON object is not modified", () => {
  expect(() => JSON.stringify(2n ** 60n)).toThrow(TypeError);
  expect(stringifyJson({ b: [2n ** 60n], a: undefined }, "  ")).toBe('{\n  "b": [\n    1152921504606846976\n  ]\n}');
  const circularArray: unknown[] = [1n];
  circularArray.push(circularArray);
  expect(() => stringifyJson(circularArray)).toThrow(TypeError);
});

test.each([
  ["9007199254740993", 9007199254740993n],
  ["[9007199254740993]", [9007199254740993n]],
  ["[1,-9007199254740993]", [1, -9007199254740993n]],
  ['{"a":9007199254740993}', { a: 9007199254740993n }],
  ['{"a":\r\n\t9007199254740993}', { a: 9007199254740993n }],
  ['{"a":"f9007199254740993"}', { a: "f9007199254740993" }],
])("a long integer is recognised in every position: %j", (text, value) => {
  expect(parseJson(text)).toEqual(value);
});
