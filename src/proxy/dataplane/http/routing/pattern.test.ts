import { expect, test } from "bun:test";
import * as fc from "fast-check";
import { literalPrefix, planRegex } from "../../../../ingress/regex/regex_plan.ts";
import { compilePattern, pendingRe2Load } from "./pattern.ts";

async function matchPattern(pattern: string, input: string, ignoreCase = false) {
  const compiled = compilePattern(pattern, "start", ignoreCase);
  await pendingRe2Load();
  const result = compiled === undefined ? "unusable" : compiled(input);
  return typeof result === "object" ? [...result] : result;
}

test.each<[string, string, string[] | undefined]>([
  ["/(?i)api/(.*)", "/API/x", ["/API/x", "x"]],
  ["/a(?i:b)c", "/aBC", undefined],
  ["/((?i)a)b", "/AB", undefined],
  ["/(?P<id>\\d+)\\z", "/12", ["/12", "12"]],
  ["/[[:alpha:]_-]+", "/a_-1", ["/a_-"]],
  ["/[]a]+[^]a]", "/]ab", ["/]ab"]],
  ["/\\Qa.b\\E", "/axb", undefined],
  ["/(?!api)([^/]+)/(.*)", "/web/x", ["/web/x", "web", "x"]],
  ["/(?!api)(.*)", "/api", undefined],
  ["/(a)\\1", "/aa", ["/aa", "a"]],
  ["/a.c$", "/a\rc\n", ["/a\rc"]],
  ["/{id}", "/{id}", ["/{id}"]],
  ["/ä", "/\xc3\xa4", ["/\xc3\xa4"]],
  ["/(.*)/(.*)/x", "/\xff/b/x", ["/\xff/b/x", "\xff", "b"]],
])("%s matches %j as PCRE does", async (pattern, input, expected) => {
  expect(await matchPattern(pattern, input)).toEqual(expected);
});

test.each([
  "/(",
  "/)",
  "/[a",
  "/a\\",
  "/**",
  "/a{3,1}",
  "/[z-a]",
  "/\\1",
  "/a++",
  "/(?>a)",
  "/(?x)a",
  "/\\p{L}",
  "/(?!x)(a+)+$",
])("%s is rejected with a reason", (pattern) => {
  expect(planRegex(pattern, "start")).toEqual({ problem: expect.stringMatching(/\w+ \S+/) });
});

test.each(["/(a+)+$", "/(a|a)*$", "/(.*)(.*)(.*)(.*)x", "/((?:[a-z]+/?)+)$"])(
  "%s runs in linear time",
  async (pattern) => {
    expect(planRegex(pattern, "start")).toMatchObject({ engine: "re2" });
    expect(await matchPattern(pattern, `/${"a".repeat(8000)}!`)).toBeUndefined();
  },
);

test("a slow pattern with lookaround matches short input, and reports long input as too long", async () => {
  const pattern = "/(?!x)(.*)/(.*)/y";
  expect([await matchPattern(pattern, "/a/b/y"), await matchPattern(pattern, "/".repeat(4000))]).toEqual([
    ["/a/b/y", "a", "b"],
    "tooLong",
  ]);
});

test("common patterns do not need RE2", () => {
  for (const pattern of ["/api(/|$)(.*)", "/(.*)", "/app/?(.*)$", "/v[0-9]+/(.+)", "/.*\\.(css|js)$"])
    expect(planRegex(pattern, "start", true)).toMatchObject({ engine: "native", maxLength: 8192 });
});

test("agrees with JavaScript's RegExp on the common syntax", async () => {
  const { regex } = fc.letrec<{ regex: string; atom: string }>((tie) => ({
    atom: fc.oneof(
      { maxDepth: 3 },
      fc.constantFrom("a", "b", "/", "\\.", ".", "[ab]", "[^a]", "\\w"),
      fc.constantFrom("a", "b"),
      fc.tuple(fc.constantFrom("(", "(?:"), tie("regex")).map(([opening, body]) => `${opening}${body})`),
    ),
    regex: fc
      .array(fc.tuple(tie("atom"), fc.constantFrom("", "", "", "*", "+", "?", "+?", "{1,2}", "|", "$")), {
        maxLength: 3,
      })
      .map((parts) => parts.flat().join("")),
  }));
  const input = fc.string({ unit: fc.constantFrom("a", "b", "A", "/", "."), maxLength: 6 });
  const property = fc.asyncProperty(regex, input, fc.boolean(), async (pattern, text, ignoreCase) => {
    const matches = new RegExp(`^(?:${pattern})`, ignoreCase ? "i" : "").test(text);
    expect(typeof (await matchPattern(pattern, text, ignoreCase))).toBe(matches ? "object" : "undefined");
    if (matches) expect(text.toLowerCase().startsWith(literalPrefix(pattern))).toBe(true);
  });
  await fc.assert(property, { seed: 1, numRuns: 500 });
});
