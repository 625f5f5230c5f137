import { expect, test } from "bun:test";
import { goJson } from "./go_json.ts";

test("keys are sorted at every depth, and undefined fields are omitted", () => {
  expect(goJson({ b: [{ d: 1, c: null }], a: 2n ** 60n, e: undefined })).toBe(
    '{"a":1152921504606846976,"b":[{"c":null,"d":1}]}',
  );
});

test("characters that are unsafe in HTML are escaped", () => {
  expect(goJson("<&>\u2028")).toBe('"\\u003c\\u0026\\u003e\\u2028"');
});
