import { expect, test } from "bun:test";
import { backupName, backupOwnerOf, parseBackupName } from "./names.ts";
import { planPrune } from "./prune.ts";
import { describeRetention, policyOf, retentionFields } from "./retention.ts";
import { applyChange } from "./schedule_change.ts";

const owner = backupOwnerOf("uid", "1", "schedule");
const schedule = retentionFields({ last: 2, daily: 3, weekly: 2, monthly: 3 });

/**
 * Takes a backup every twelve hours from 1 August to Wednesday, 16 December, and prunes after each backup. Returns the
 * times of the remaining backups, such as "10-31T15" for 31 October at 15:00.
 */
function runSchedule(neededBackups: readonly string[] = []): (string | undefined)[] {
  let names: string[] = [];
  for (let atMs = Date.parse("2026-08-01T03:00Z"); atMs < Date.parse("2026-12-17"); atMs += 12 * 3_600_000) {
    const latest = backupName(atMs, owner);
    const { backupsToRemove } = planPrune([...names, latest], {
      schedule,
      owner,
      storeClusterId: "1",
      latestBackup: latest,
      neededBackups,
    });
    names = [...names, latest].filter((name) => !backupsToRemove.includes(name));
  }
  return names.map((name) => parseBackupName(name)?.created.slice(5, 13));
}

test("the newest backups and the last one of each day, week and month are retained", () => {
  const retained = ["10-31T15", "11-30T15", "12-13T15", "12-14T15", "12-15T15", "12-16T03", "12-16T15"];
  expect(runSchedule()).toEqual(retained);
  expect(describeRetention(schedule)).toBe("the 2 newest, 3 daily, 2 weekly and 3 monthly backups");
});

test("a backup that is marked as needed is kept even if the policy would delete it", () => {
  expect(runSchedule([backupName(Date.parse("2026-08-02T03:00Z"), owner)])[0]).toBe("08-02T03");
});

test("a policy with monthly backups sets `keep` very high, because older releases prune by `keep` alone", () => {
  expect(schedule.keep).toBeGreaterThan(100_000);
  expect(retentionFields({ last: 7, daily: 0, weekly: 0, monthly: 0 })).toEqual({ keep: 7 });
});

test("a new schedule also keeps 7 daily and 4 weekly backups", () => {
  const settings = applyChange(undefined, { schedule: "@hourly", to: "/b", encryption: { passphrase: "secret" } });
  expect(policyOf(settings)).toEqual({ last: 7, daily: 7, weekly: 4, monthly: 0 });
});

test("the backups that changes of settings start evict no earlier day, then or at the next scheduled backup", () => {
  const nameAt = (time: string) => backupName(Date.parse(time), owner);
  const nights = [1, 2, 3, 4].map((day) => nameAt(`2026-12-0${day}T03:00:00Z`));
  const changedAt = [10, 11, 12, 13].map((hour) => `2026-12-03T${hour}:00:00Z`);
  const afterChanges = [...nights.slice(0, 3), ...changedAt.map(nameAt)];
  const removedFrom = (names: string[]) =>
    planPrune(names, { schedule: { keep: 3, changedAt }, owner, storeClusterId: "1", latestBackup: names.at(-1) ?? "" })
      .backupsToRemove;
  expect(removedFrom(afterChanges).filter((name) => !name.includes("20261203"))).toEqual([]);
  const afterNextNight = removedFrom([...afterChanges, ...nights.slice(3)]);
  expect(afterNextNight.filter((name) => !name.includes("20261203"))).toEqual(nights.slice(0, 1));
});
