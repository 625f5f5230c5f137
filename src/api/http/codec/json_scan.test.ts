import { expect, test } from "bun:test";
import * as fc from "fast-check";
import { scanJson } from "./json_scan.ts";

test("the scanner accepts exactly the texts that JSON.parse accepts", () => {
  fc.assert(
    fc.property(
      fc.oneof(
        fc.json(),
        fc.string(),
        fc.json().map((text) => text.slice(1)),
      ),
      (text) => {
        let parses = true;
        try {
          JSON.parse(text);
        } catch {
          parses = false;
        }
        expect(scanJson(text).error === undefined).toBe(parses);
      },
    ),
    { numRuns: 500 },
  );
});

test.each([
  ["", "unexpected end of JSON input"],
  ["{bad", "invalid character 'b' looking for beginning of object key string"],
  ["nope", "invalid character 'o' in literal null (expecting 'u')"],
  ['{"a" 1}', "invalid character '1' after object key"],
  ['{"a":1 "b":2}', "invalid character '\"' after object key:value pair"],
  ["[1 2]", "invalid character '2' after array element"],
  ["{}{}", "invalid character '{' after top-level value"],
  ['"a\nb"', "invalid character '\\n' in string literal"],
])("%p is rejected with Go's message", (text, error) => {
  expect(scanJson(text).error).toBe(error);
});

test("excessive nesting is rejected", () => {
  expect(scanJson("[".repeat(5000)).error).toBe("exceeded max depth");
});

test("each duplicate key is reported with its path and the offset of its value", () => {
  const text = '{"spec":{"a":1,"b":[{"n":1,"n":2,"n":3}],"\\u0061":2},"spec2":{},"metadata":{"x":1}}';
  const { duplicates } = scanJson(text);
  expect(duplicates.map(({ path }) => path)).toEqual(["spec.b[0].n", "spec.b[0].n", "spec.a"]);
  expect(duplicates.map(({ key, offset }) => [key, text[offset]])).toEqual([
    ["n", "2"],
    ["n", "3"],
    ["a", "2"],
  ]);
});
