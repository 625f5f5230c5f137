import { expect, test } from "bun:test";
import type { Release } from "../../model/releases/release.ts";
import { chooseDataRollback } from "./data_rollback.ts";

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

test.each([
  ["a deploy that succeeds after a failed one", "deployed", 5, "second"],
  ["a prompt retry that fails too", "failed", 5, "first"],
  ["a later deploy that fails too", "failed", 90, "second"],
] as const)("the backup that undoes %s", (_, outcome, minutes, backup) => {
  const release = (number: number, minute: number, fields: Partial<Release>): Release => ({
    number,
    at: new Date(minute * 60_000).toISOString(),
    user: "",
    via: "cli",
    outcome: "deployed",
    images: [],
    changes: [],
    ...fields,
  });
  const releases = [
    release(3, minutes, { outcome, backup: "second", backupOf: 1 }),
    release(2, 0, { outcome: "failed", backup: "first", backupOf: 1 }),
    release(1, 0, {}),
  ];
  for (const number of [undefined, 1]) expect(chooseDataRollback(releases, id, number)).toEqual({ number: 1, backup });
});
