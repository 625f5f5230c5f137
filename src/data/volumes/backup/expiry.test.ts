import { expect, test } from "bun:test";
import { backupName, builtInWriter, incompleteMarkName } from "../../backup/names.ts";
import { evictionOrder, expiredBackups, ownBackups } from "./expiry.ts";

const cluster = "aaaaaaaa";
const dayMs = 86_400_000;
const nowMs = Date.parse("2026-12-20T12:00:00Z");
const nightly = (age: number) => backupName(nowMs - age * dayMs, { cluster, writer: builtInWriter });
const ofRelease = (age: number) => backupName(nowMs - age * dayMs, { cluster, fork: "release-shop" });

test("the backups of another cluster, of a schedule and of a person are never the built-in ones' to delete", () => {
  const others = [
    backupName(nowMs, { cluster: "bbbbbbbb", writer: builtInWriter }),
    backupName(nowMs, { cluster: "bbbbbbbb", fork: "shop" }),
    backupName(nowMs, { cluster, writer: "12345678" }),
    backupName(nowMs),
    "notes.txt",
  ];
  expect(ownBackups([nightly(1), ...others, ofRelease(2)], cluster)).toEqual([ofRelease(2), nightly(1)]);
});

test("age deletes neither a last good backup nor one from the future", () => {
  const backups = [nightly(30), ofRelease(9), nightly(8), nightly(6), nightly(-400)];
  expect(expiredBackups(backups, [nightly(30)], nowMs)).toEqual([ofRelease(9), nightly(8)]);
});

test("the backups of releases give way first, and neither the newest nor the newest complete one does", () => {
  const backups = [nightly(3), nightly(2), nightly(1), ofRelease(0.5), nightly(-400)];
  const files = [...backups, incompleteMarkName(nightly(1))];
  expect(evictionOrder(backups, files, nowMs)).toEqual([ofRelease(0.5), nightly(3), nightly(-400)]);
});

test("a release's backup that does not fit gives way before the earlier ones", () => {
  const backups = [ofRelease(2), nightly(1), ofRelease(0.5), ofRelease(0.001)];
  expect(evictionOrder(backups, backups, nowMs)).toEqual([ofRelease(0.001), ofRelease(2), ofRelease(0.5)]);
});
