import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import {
  displayLabels,
  displaySelector,
  matchesLabels,
  matchesMap,
  matchesSelector,
  parseLabelSelector,
  requirementsString,
  SelectorError,
  selectorString,
} from "./label_selector.ts";

describe("a label selector", () => {
  const labels = { app: "web", tier: "front", rank: "7", empty: "" };
  const cases: [string, boolean][] = [
    ["", true],
    ["app=web", true],
    ["app==web", true],
    ["app=db", false],
    ["app!=db", true],
    ["app!=web", false],
    ["other!=x", true],
    ["app", true],
    ["!app", false],
    ["!other", true],
    ["other", false],
    ["app in (web, db)", true],
    ["app in (db)", false],
    ["app notin (db)", true],
    ["app notin (web,db)", false],
    ["other notin (x)", true],
    ["other in ()", false],
    ["empty in ()", true],
    ["empty=", true],
    ["app=", false],
    ["app=web,tier=front", true],
    ["app = web , tier = back", false],
    ["rank>6", true],
    ["rank>7", false],
    ["rank<10", true],
    ["app>1", false],
    ["in=x", false],
    ["!in", true],
    ["constructor", false],
  ];
  for (const [text, matches] of cases)
    test(`${JSON.stringify(text)} ${matches ? "matches" : "does not match"}`, () => {
      const requirements = parseLabelSelector(text);
      expect(matchesLabels(requirements, labels)).toBe(matches);
      expect(matchesLabels(parseLabelSelector(requirementsString(requirements)), labels)).toBe(matches);
    });

  const invalidSelectors: [string, string][] = [
    ["a=b=c", "unable to parse requirement: found '=', expected: ',' or 'end of string'"],
    ["a=b,", "unable to parse requirement: found '', expected: identifier after ','"],
    ["=a", "unable to parse requirement: found '=', expected: !, identifier, or 'end of string'"],
    ["a in b", "unable to parse requirement: found 'b' expected: '('"],
    ["a in (b", "unable to parse requirement: found '', expected: ',' or ')'"],
    ["a b", "unable to parse requirement: found 'b', expected: in, notin, =, ==, !=, gt, lt"],
    ["!", "unable to parse requirement: found '', expected: identifier"],
  ];
  for (const [text, message] of invalidSelectors)
    test(`${JSON.stringify(text)} is rejected`, () =>
      expect(() => parseLabelSelector(text)).toThrow(new SelectorError(message)));

  test("is rejected if a key or value is invalid", () => {
    expect(() => parseLabelSelector("a/b/c=d")).toThrow('unable to parse requirement: key: Invalid value: "a/b/c"');
    expect(() => parseLabelSelector("a=-b")).toThrow('unable to parse requirement: values[0][a]: Invalid value: "-b"');
    expect(() => parseLabelSelector("a>b")).toThrow("the value must be an integer");
  });

  test("round-trips through its string form", () => {
    const identifier = fc.stringMatching(/^[a-z0-9]([a-z0-9-]{0,5}[a-z0-9])?$/);
    const term = fc.oneof(
      fc.tuple(identifier, fc.constantFrom("=", "!=", "=="), identifier).map((parts) => parts.join("")),
      fc
        .tuple(identifier, fc.constantFrom(" in ", " notin "), fc.array(identifier, { minLength: 1, maxLength: 3 }))
        .map(([key, operator, values]) => `${key}${operator}(${values.join(",")})`),
      identifier,
      identifier.map((key) => `!${key}`),
    );
    fc.assert(
      fc.property(fc.array(term, { maxLength: 4 }), fc.dictionary(identifier, identifier), (terms, sampleLabels) => {
        const parsed = parseLabelSelector(terms.join(","));
        const reparsed = parseLabelSelector(requirementsString(parsed));
        expect(requirementsString(reparsed)).toBe(requirementsString(parsed));
        expect(matchesLabels(reparsed, sampleLabels)).toBe(matchesLabels(parsed, sampleLabels));
      }),
    );
  });
});

describe("a LabelSelector object", () => {
  const selector = {
    matchLabels: { tier: "front", app: "web" },
    matchExpressions: [
      { key: "canary", operator: "DoesNotExist" },
      { key: "zone", operator: "In", values: ["b", "a"] },
      { key: "env", operator: "NotIn", values: ["test"] },
      { key: "owner", operator: "Exists" },
    ],
  };

  test("is formatted with its terms sorted by key", () => {
    expect(selectorString(selector)).toBe("app=web,!canary,env notin (test),owner,tier=front,zone in (a,b)");
    expect(displaySelector({})).toBe("<none>");
    expect(displaySelector({ matchExpressions: [{ key: "a", operator: "Like" }] })).toBe("<error>");
  });

  test("matches only if all of its terms match", () => {
    const labels = { app: "web", tier: "front", zone: "a", owner: "me" };
    expect(matchesSelector(selector, labels)).toBe(true);
    expect(matchesSelector(selector, { ...labels, canary: "" })).toBe(false);
    expect(matchesSelector(selector, { ...labels, zone: "c" })).toBe(false);
    expect(matchesSelector(selector, { ...labels, env: "test" })).toBe(false);
  });

  test("matches everything when it is empty, and nothing when it is absent", () => {
    expect(matchesSelector({}, undefined)).toBe(true);
    expect(matchesSelector(undefined, { app: "web" })).toBe(false);
  });
});

test("a map selector matches if the labels contain all of its pairs", () => {
  expect(matchesMap({ app: "web" }, { app: "web", x: "y" })).toBe(true);
  expect(matchesMap({ app: "web" }, { app: "db" })).toBe(false);
  expect(matchesMap({ app: "web" }, undefined)).toBe(false);
  expect(matchesMap({}, undefined)).toBe(true);
  expect(displayLabels({ b: "2", a: "1" })).toBe("a=1,b=2");
  expect(displayLabels(undefined)).toBe("<none>");
});
