import { expect, test } from "bun:test";
import { totalsOf } from "../../wherry_api/networking/answer_totals.ts";
import { AnswerCounter } from "./answer_counter.ts";
import { PathTable, pathLimits } from "./path_table.ts";
import { groupOf, patternOf } from "./pattern.ts";

/** Returns a different word for each number. */
const word = (number: number) => `w${String(number).replace(/\d/g, (digit) => "abcdefghij".charAt(Number(digit)))}`;

function totalsByPattern(table: PathTable) {
  return Object.fromEntries([...table.entries()].map(([pattern, counts]) => [pattern, totalsOf(counts)]));
}

test.each([
  ["/", "/", "/"],
  ["/orders", "/orders", "/*"],
  ["/orders/17/items/", "/orders/:id/items/", "/orders/:id/*"],
  ["/api/v2/orders/ORD-B1", "/api/v2/orders/:id", "/api/v2/orders/*"],
  ["/users/ada%40example.com/avatar", "/users/:id/avatar", "/users/:id/*"],
  ["/blog/how-to-bake-bread-without-yeast", "/blog/:id", "/blog/*"],
  ["/img/3f2504e0.png", "/img/:id.png", "/img/*.png"],
  ["/a\u001b[2J/é", "/:id/:id", "/:id/*"],
])("%j has the pattern %j, in the group %j", (path, pattern, group) => {
  expect([patternOf(path), groupOf(pattern)]).toEqual([pattern, group]);
});

test("a pattern is short, however long its path is", () => {
  for (const segment of ["/a", "/1", "/", `/${"a".repeat(24)}`, "a"])
    expect(patternOf(segment.repeat(5000)).length).toBeLessThanOrEqual(82);
});

test("invented paths neither evict real ones nor take more memory, whatever the app answers", () => {
  const table = new PathTable();
  for (let count = 0; count < 5; count++) table.add("/orders", 200, 0);
  for (let count = 0; count < 5000; count++)
    for (const status of [500, 200, 200]) table.add(`/${word(count)}/${word(count)}`, status, count);
  const totals = totalsByPattern(table);
  expect(Object.keys(totals).length).toBe(pathLimits.established + pathLimits.candidates);
  expect(totals["/orders"]).toEqual({ worked: 5, failed: 0, all: 5 });
});

test("a path that has never worked counts only among many slugs, and at a limited rate", () => {
  const failuresAmong = (slugs: number) => {
    const table = new PathTable();
    for (let count = 0; count < slugs; count++) table.add(`/products/${word(count)}`, 200, 0);
    for (let count = 0; count < 100; count++)
      for (const ending of ["", ".php"]) table.add(`/products/x${word(count)}${ending}`, 500, 10_000 + 100 * count);
    return Object.values(totalsByPattern(table)).reduce((sum, { failed }) => sum + failed, 0);
  };
  expect([failuresAmong(5), failuresAmong(50)]).toEqual([0, 5]);
});

test("a busy path keeps an hour in bounded memory, and its last five minutes exactly", () => {
  const table = new PathTable();
  const endMs = 3 * 3_600_000;
  for (let nowMs = 0; nowMs < endMs; nowMs += 1000) table.add("/", 200, nowMs);
  const [[, counts = []] = []] = table.entries();
  const firstMs = counts[0]?.fromMs ?? 0;
  expect(counts.length).toBe(pathLimits.counts);
  expect(endMs - firstMs).toBeWithin(3_500_000, 4_000_000);
  expect(totalsOf(counts).all).toBe((endMs - firstMs) / 1000);
  expect(counts.filter(({ toMs }) => toMs > endMs - 300_000).length).toBe(60);
});

test("only a namespace's own paths are reported, and those of a removed Service are forgotten", () => {
  const counter = new AnswerCounter((path) => path);
  counter.configure(["shop/web:80", "clinic/web:80"]);
  for (const key of ["shop/web:80", "clinic/web:80"])
    for (const [index, status] of [200, 404, 500].entries()) counter.add(key, "POST", "/a/b?c", status, index * 10_000);
  const read = () => counter.read({ namespace: "shop", failingSinceMs: 1 }).map(({ pattern }) => pattern);
  expect(read()).toEqual(["POST /a/b", "POST /a/*"]);
  counter.configure(["clinic/web:80"]);
  expect(read()).toEqual([]);
});
