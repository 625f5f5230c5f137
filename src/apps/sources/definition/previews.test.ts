import { expect, test } from "bun:test";
import { planPreviews } from "../previews/preview_plan.ts";
import { matchesBranch } from "./previews.ts";

test.each([
  ["feature/*", "feature/a/b", true],
  ["feature/*", "x/feature/a", false],
  ["*-wip", "a-wip", true],
  ["a*a", "a", false],
  ["a*b*c", "acbc", true],
  ["a*bc*c", "abc", false],
  ["a.c", "abc", false],
  ["staging", "staging2", false],
])("the pattern %s and the branch %s match: %p", (pattern, branch, matches) =>
  expect(matchesBranch([pattern], branch)).toBe(matches),
);

const plan = (commits: Record<string, string>, fields: object = {}) =>
  planPreviews({
    source: "shop",
    ref: "",
    settings: { branches: ["*"], limit: 2, ttlMs: 100 },
    remote: Object.entries(commits).map(([name, commitId]) => ({ name, commitId, isDefault: name === "main" })),
    before: [],
    takenNames: new Set(["shop", "shop-db"]),
    lostNames: new Set(),
    nowMs: 0,
    ...fields,
  });
const states = (branches: ReturnType<typeof plan>) => branches.map(({ branch, state }) => `${branch} ${state}`);

test("the branch that production runs gets no preview", () => {
  expect(states(plan({ main: "1", live: "1" }))).toEqual(["live active"]);
  expect(states(plan({ main: "1", live: "1" }, { ref: "live" }))).toEqual(["main active"]);
});

test("every branch gets a valid name that nothing else has", () => {
  const branches = ["a/b", "a-b", "A_B", "db", "日本", "x".repeat(150), `${"x".repeat(150)}y`];
  const names = plan(Object.fromEntries(branches.map((branch) => [branch, "1"]))).map(({ name }) => name);
  expect(new Set([...names, "shop", "shop-db"]).size).toBe(branches.length + 2);
  for (const name of names) expect(name).toMatch(/^shop-[a-z0-9-]{0,57}[a-z0-9]$/);
});

test("the newest pushes get the previews, and a push renews an expired or deleted one", () => {
  const before = plan({ a: "1", b: "1", c: "1" });
  expect(states(before)).toEqual(["a active", "b active", "c over the limit"]);
  const pushed = plan({ a: "1", b: "1", c: "2" }, { before, nowMs: 50 });
  expect(states(pushed)).toEqual(["c active", "a active", "b over the limit"]);
  const lostNames = new Set(["shop-c"]);
  const ended = plan({ a: "1", c: "2" }, { before: pushed, nowMs: 100, lostNames });
  expect(states(ended)).toEqual(["c deleted", "a expired"]);
  expect(plan({ a: "1", c: "2" }, { before: ended, nowMs: 110 })).toEqual(ended);
  expect(states(plan({ a: "2", c: "3" }, { before: ended, nowMs: 120, lostNames }))).toEqual(["a active", "c active"]);
});
