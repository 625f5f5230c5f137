import { expect, test } from "bun:test";
import type { Release } from "../../model/releases/release.ts";
import { chooseDataRollback } from "./data_choice.ts";

const id = { type: "compose", name: "shop", namespace: "shop" } as const;
const rehearsed = (backupOf: number) => ({ backup: `of-${backupOf}`, backupOf });
const failed = { outcome: "failed" } as const;

const saved = (backup: string, backupOf: number) => ({ backup, backupOf });

function releasesOf(history: readonly Partial<Release>[]): Release[] {
  const base = {
    at: "",
    user: "",
    via: "cli",
    outcome: "deployed",
    images: [],
    changes: [],
  } satisfies Partial<Release>;
  return history.map((one, index) => ({ ...base, number: index + 1, ...one })).reverse();
}

test.each<[string, Partial<Release>[], number | undefined, number | RegExp]>([
  ["the newest deploy is undone", [{}, rehearsed(1), rehearsed(2)], undefined, 2],
  ["an older release can be chosen", [{}, rehearsed(1), rehearsed(2)], 1, 1],
  ["repeating it goes no further back", [{}, rehearsed(1), rehearsed(2), { restores: 2 }], undefined, 2],
  ["a rollback can be the target", [{}, rehearsed(1), { restores: 1 }, rehearsed(3)], undefined, 3],
  ["a failed deploy without a backup is skipped", [{}, rehearsed(1), failed], undefined, 1],
  ["a resumed update counts once", [{}, { ...rehearsed(1), ...failed }, rehearsed(1)], undefined, 1],
  ["an unrehearsed deploy is not skipped", [{}, rehearsed(1), {}], undefined, /can be undone:\n.*--undo 2$/],
  ["a release gets no other release's data", [{}, {}, rehearsed(2)], 1, /release 1 has no backup/],
  ["nor, unasked, that of a failed release", [{}, failed, rehearsed(2)], 1, /release 1 has no backup/],
  ["nothing was rehearsed", [{}, {}], undefined, /omit --with-data/],
])("%s", (_, history, number, expected) => {
  const choose = () => chooseDataRollback(releasesOf(history), id, { number });
  if (expected instanceof RegExp) expect(choose).toThrow(expected);
  else expect(choose()).toEqual({ number: expected, backup: `of-${expected}` });
});

test.each<[string, Partial<Release>[], number]>([
  ["a deploy that succeeds", [saved("second", 1)], 1],
  ["a deploy that fails too", [{ ...saved("second", 1), ...failed }], 1],
  ["a deploy over the failed release", [saved("second", 2)], 1],
  ["an automatic rollback and a deploy", [{ restores: 1, isAutomatic: true }, saved("second", 3)], 3],
])("the owner names the deploy to undo if a failed one is followed by %s", (_, later, lastGood) => {
  const releases = releasesOf([{}, { ...saved("first", 1), ...failed }, ...later]);
  const last = String(releases.length);
  const list = new RegExp(`deploy 2 \\(failed\\).*--with-data --undo 2\\n.*deploy ${last} .*--undo ${last}$`);
  for (const number of [undefined, 1]) expect(() => chooseDataRollback(releases, id, { number })).toThrow(list);
  expect(chooseDataRollback(releases, id, { undo: "2" })).toEqual({ number: 1, backup: "first" });
  expect(chooseDataRollback(releases, id, { undo: last })).toEqual({ number: lastGood, backup: "second" });
});

test("a deploy to undo must have a backup, and follow the release that is named", () => {
  const releases = releasesOf([{}, rehearsed(1), rehearsed(2)]);
  expect(() => chooseDataRollback(releases, id, { undo: "1" })).toThrow("has no deploy 1 with a backup");
  expect(() => chooseDataRollback(releases, id, { undo: "3", number: 1 })).toThrow("followed release 2");
});
