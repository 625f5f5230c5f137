import { expect, test } from "bun:test";
import { formatGoFloat } from "./go_number.ts";

test("uses exponent notation for exponents below -4 or above 5", () => {
  const values = [1.5, 999999, 1e6, 1234567, 0.0001, 0.00001, 1e100];
  expect(values.map(formatGoFloat)).toEqual(["1.5", "999999", "1e+06", "1.234567e+06", "0.0001", "1e-05", "1e+100"]);
});

test("special values have Go's spelling", () => {
  const values = [Number.NaN, Number.POSITIVE_INFINITY, Number.NEGATIVE_INFINITY, -0];
  expect(values.map(formatGoFloat)).toEqual(["NaN", "+Inf", "-Inf", "-0"]);
});
