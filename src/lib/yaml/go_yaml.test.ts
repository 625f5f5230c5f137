/** The expected texts are what kubectl 1.35 printed for a ConfigMap with these values. */
import { describe, expect, test } from "bun:test";
import { parse } from "yaml";
import { goYaml } from "./go_yaml.ts";
import { kubernetesTags } from "./numbers.ts";

const long = "word ".repeat(40);

describe("goYaml", () => {
  test.each([
    // Plain style if the string is unambiguous.
    ["a-", "a-"],
    ["a:b", "a:b"],
    ["a#b", "a#b"],
    ["a'b", "a'b"],
    ["<<", "<<"],
    ["=", "="],
    [".", "."],
    ["e1", "e1"],
    ["0xg", "0xg"],
    ["NaN", "NaN"],
    ["yES", "yES"],
    ["1.2.3", "1.2.3"],
    ["http://x:80/y?z=1#f", "http://x:80/y?z=1#f"],
    // Double quotes if the string would be read as another type.
    ["", '""'],
    ["~", '"~"'],
    ["1", '"1"'],
    ["0755", '"0755"'],
    ["08", '"08"'],
    ["0o17", '"0o17"'],
    ["1_000", '"1_000"'],
    ["1e3", '"1e3"'],
    [".5", '".5"'],
    ["-.inf", '"-.inf"'],
    ["12:30:45", '"12:30:45"'],
    ["2024-01-02", '"2024-01-02"'],
    ["2024-01-02T03:04:05Z", '"2024-01-02T03:04:05Z"'],
    ["yes", '"yes"'],
    ["Off", '"Off"'],
    ["n", '"n"'],
    ["null", '"null"'],
    // Single quotes if the string contains YAML syntax.
    ["*.example.com", "'*.example.com'"],
    ["a: b", "'a: b'"],
    ["a:", "'a:'"],
    ["- a", "'- a'"],
    ["x #y", "'x #y'"],
    ["--- x", "'--- x'"],
    [" a", "' a'"],
    ["'a", "'''a'"],
    [`it's: "x"`, `'it''s: "x"'`],
    // Double quotes for characters that need escaping.
    ["a\tb", '"a\\tb"'],
    ["a\rb", '"a\\rb"'],
    ["a \nb", '"a \\nb"'],
    ["a\n\tb\n", '"a\\n\\tb\\n"'],
    ["😀", '"\\U0001F600"'],
    // Literal style for multi-line strings.
    ["a\nb", "|-\n  a\n  b"],
    ["a\nb\n", "|\n  a\n  b"],
    ["a\n\n", "|+\n  a\n"],
    ["\na", "|2-\n\n  a"],
    [" a\nb", "|2-\n   a\n  b"],
    ["\n", "|2+\n"],
    // Long strings are folded at single spaces.
    [long.trim(), `${"word ".repeat(16).trim()}\n  ${"word ".repeat(16).trim()}\n  ${"word ".repeat(8).trim()}`],
    ["x".repeat(200), "x".repeat(200)],
  ])("%j", (value, expected) => {
    const text = goYaml({ k: value });
    expect(text).toBe(`k: ${expected}\n`);
    expect(parse(text, { version: "1.1", customTags: kubernetesTags })).toEqual({ k: value });
  });

  test("writes lists unindented under their key, and empty lists inline", () => {
    const value = { b: [{ z: 1, a: [[1, 2], []] }, "x"], a: {}, c: null, d: 1.5, e: 1e30, f: 2n ** 60n, g: undefined };
    expect(goYaml(value)).toBe(
      "a: {}\nb:\n- a:\n  - - 1\n    - 2\n  - []\n  z: 1\n- x\nc: null\nd: 1.5\ne: 1e+30\nf: 1152921504606846976\n",
    );
  });

  test("keys are in natural order, and quoted like values", () => {
    const keys = ["disk10", "disk9", "a.b", "1", "_y", "-x", "true", "1_0", "12e03", "disk"];
    const text = goYaml(Object.fromEntries(keys.map((key) => [key, 0])));
    expect(text.replaceAll(": 0", "").trim().split("\n")).toEqual([
      "-x",
      "_y",
      '"1"',
      '"1_0"',
      '"12e03"',
      "a.b",
      "disk",
      "disk9",
      "disk10",
      '"true"',
    ]);
    const longKey = "k".repeat(129);
    expect(goYaml({ [longKey]: "x" })).toBe(`? ${longKey}\n: x\n`);
  });
});
