import { expect, test } from "bun:test";
import { chooseDataRollback } from "./data_rollback.ts";
import type { Release } from "./release.ts";

const id = { type: "compose", name: "shop", namespace: "shop" } as const;
const rehearsed = (backupOf: number) => ({ backup: `of-${backupOf}`, backupOf });
const failed = { outcome: "failed" } as const;

test.each<[string, Partial<Release>[], number | undefined, number | RegExp]>([
  ["the newest deploy is undone", [{}, rehearsed(1), rehearsed(2)], undefined, 2],
  ["an older release can be chosen", [{}, rehearsed(1), rehearsed(2)], 1, 1],
  ["repeating it goes no further back", [{}, rehearsed(1), rehearsed(2), { restores: 2 }], undefined, 2],
  ["a rollback can be the target", [{}, rehearsed(1), { restores: 1 }, rehearsed(3)], undefined, 3],
  ["a failed release is no target", [{}, { ...rehearsed(1), ...failed }, rehearsed(2)], undefined, 1],
  ["a failed deploy without a backup is skipped", [{}, rehearsed(1), failed], undefined, 1],
  ["an unrehearsed deploy is not skipped", [{}, rehearsed(1), {}], undefined, /These releases have one: 1/],
  ["a release gets no other release's data", [{}, {}, rehearsed(2)], 1, /release 1 has no backup/],
  ["nothing was rehearsed", [{}, {}], undefined, /omit --with-data/],
])("%s", (_, history, number, expected) => {
  const base = {
    at: "",
    user: "",
    via: "cli",
    outcome: "deployed",
    images: [],
    changes: [],
  } satisfies Partial<Release>;
  const releases = history.map((one, index) => ({ ...base, number: index + 1, ...one })).reverse();
  const choose = () => chooseDataRollback(releases, id, number);
  if (expected instanceof RegExp) expect(choose).toThrow(expected);
  else expect(choose()).toEqual({ number: expected, backup: `of-${expected}` });
});
