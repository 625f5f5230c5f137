import { expect, test } from "bun:test";
import { IgnoreRules } from "./dockerignore.ts";

test.each([
  ["*", "a/b", true],
  ["*.md", "README.md", true],
  ["*.md", "docs/README.md", false],
  ["*/temp*", "dir/temporary.txt", true],
  ["*/temp*", "dir/sub/temp", false],
  ["temp?", "tempa", true],
  ["a?b", "a/b", false],
  ["**/*.go", "main.go", true],
  ["**/*.go", "a/b/main.go", true],
  ["**/dir", "mydir", false],
  ["a/**/b", "a/b", true],
  ["a/**/b", "a/x/y/b/file", true],
  ["dir/**", "dir", false],
  ["dir/**", "dir/a/b", true],
  ["/dir/", "dir/file", true],
  ["./a/../dir", "dir", true],
  ["dir", "directory", false],
  ["a[b-d]e", "ace", true],
  ["a[^b-d]e", "ace", false],
  ["a\\*b", "a*b", true],
  ["a\\*b", "axb", false],
  ["a.b", "axb", false],
  ["a(b)+$", "a(b)+$", true],
  ["# comment", "# comment", false],
  ["\uFEFF  padded \r\n", "padded", true],
  [".", "file", false],
  ["*.md\n!README.md", "README.md", false],
  ["!README.md\n*.md", "README.md", true],
  ["docs\n!docs/keep", "docs/keep/file", false],
])("%j excludes %j: %p", (rules, path, isExcluded) => {
  expect(new IgnoreRules(rules).excludes(path)).toBe(isExcluded);
});

test.each(["!", "[a", "a\\", "[z-a]"])("rejects the malformed pattern %j", (pattern) => {
  expect(() => new IgnoreRules(pattern)).toThrow("is malformed");
});

test("matches a pattern with many wildcards quickly", () => {
  expect(new IgnoreRules(`${"*a".repeat(100)}b`).excludes("a".repeat(250))).toBe(false);
});

test('reads an excluded directory only if a "!" pattern can match below it', () => {
  const rules = new IgnoreRules("*\n!src/app\n!lib/*/index.js");
  const directories = ["src", "lib", "lib/a", "node_modules", "sr"];
  expect(directories.filter((path) => rules.mayIncludeBelow(path))).toEqual(["src", "lib", "lib/a"]);
});
