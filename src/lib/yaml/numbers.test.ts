import { expect, test } from "bun:test";
import { parse } from "yaml";
import { kubernetesTags } from "./numbers.ts";

const read = (scalar: string): unknown => parse(`a: ${scalar}`, { version: "1.1", customTags: kubernetesTags }).a;

test("numbers are parsed as kubectl parses them", () => {
  const numbers = {
    "0755": 493,
    "0o17": 15,
    "0x1F": 31,
    "-0b11": -3,
    "1_000.5": 1000.5,
    "08": 8,
    "1e3": 1000,
    "+.5": 0.5,
  };
  for (const [scalar, value] of Object.entries(numbers)) expect([scalar, read(scalar)]).toEqual([scalar, value]);
  expect(read("9223372036854775807")).toBe(2n ** 63n - 1n);
  expect(read("!!int 5")).toBe(5);
  expect(read(".inf")).toBe(Number.POSITIVE_INFINITY);
});

test("dates, times and other scalars that merely resemble numbers are read as strings", () => {
  for (const scalar of [
    ".",
    "..",
    "-.",
    "e5",
    ".e3",
    "+",
    "0x",
    "0o8",
    "1.2.3",
    "1e400",
    "1:30",
    "2024-01-02",
    "2024-01-02T03:04:05Z",
  ])
    expect(read(scalar)).toBe(scalar);
});
