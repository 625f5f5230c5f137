import { describe, expect, test } from "bun:test";
import { parseSchedule, type Schedule } from "../../../kinds/batch/cron_schedule.ts";
import { latestScheduledTime, nextScheduledTime } from "./schedule_times.ts";

function timesOf(schedule: string): Schedule["times"] {
  const parsed = parseSchedule(schedule);
  if (typeof parsed === "string") throw new Error(parsed);
  return parsed.times;
}
const next = (schedule: string, after: string, timeZone = "UTC") => {
  const found = nextScheduledTime(timesOf(schedule), Date.parse(after), timeZone);
  return found === undefined ? undefined : new Date(found).toISOString().replace(":00.000Z", "Z");
};

describe("the next time of a schedule", () => {
  const cases: [schedule: string, after: string, next: string][] = [
    ["* * * * *", "2026-07-09T14:45:00Z", "2026-07-09T14:46Z"],
    ["* * * * *", "2026-07-09T14:45:59Z", "2026-07-09T14:46Z"],
    ["*/15 * * * *", "2026-07-09T14:45:00Z", "2026-07-09T15:00Z"],
    ["20-35/15 * * * *", "2026-07-09T14:45:00Z", "2026-07-09T15:20Z"],
    ["50/5 * * * *", "2026-07-09T14:50:00Z", "2026-07-09T14:55Z"],
    ["0 0 * feb mon", "2026-07-09T14:45:00Z", "2027-02-01T00:00Z"],
    ["@hourly", "2026-12-31T23:30:00Z", "2027-01-01T00:00Z"],
    ["@weekly", "2026-12-23T00:00:00Z", "2026-12-27T00:00Z"],
    ["@yearly", "2026-01-01T00:00:00Z", "2027-01-01T00:00Z"],
    ["0 0 29 2 *", "2026-01-01T00:00:00Z", "2028-02-29T00:00Z"],
    // If both the day and the weekday are restricted, either may match. A plain "*" is unrestricted, but "*" with a
    // step counts as restricted.
    ["0 0 13 * fri", "2026-12-05T00:00:00Z", "2026-12-11T00:00Z"],
    ["0 0 13 * fri", "2026-12-12T00:00:00Z", "2026-12-13T00:00Z"],
    ["0 0 */2 * mon", "2026-12-05T00:00:00Z", "2026-12-07T00:00Z"],
    ["0 0 */2 * mon", "2026-12-07T00:00:00Z", "2026-12-09T00:00Z"],
    ["0 0 ? * mon", "2026-12-07T00:00:00Z", "2026-12-14T00:00Z"],
  ];
  for (const [schedule, after, expected] of cases)
    test(`${schedule} after ${after} is ${expected}`, () => expect(next(schedule, after)).toBe(expected));

  test("@every counts from the previous time, in whole seconds", () => {
    const at = Date.parse("2026-12-07T00:00:00.700Z");
    expect(nextScheduledTime(timesOf("@every 1m30.5s"), at, "UTC")).toBe(Date.parse("2026-12-07T00:01:30Z"));
    expect(nextScheduledTime(timesOf("@every 1ms"), at, "UTC")).toBe(Date.parse("2026-12-07T00:00:01Z"));
  });

  test("does not exist for 31 February or an empty field", () => {
    expect(next("0 0 31 2 *", "2026-01-01T00:00:00Z")).toBeUndefined();
    expect(next(", * * * *", "2026-01-01T00:00:00Z")).toBeUndefined();
  });
});

describe("in a time zone", () => {
  const newYorkCases: [name: string, schedule: string, after: string, next: string][] = [
    ["the schedule is in local time", "0 2 * * *", "2026-07-09T12:00:00Z", "2026-07-10T06:00Z"],
    ["a time that is skipped in spring does not run", "30 2 * * *", "2026-03-07T12:00:00Z", "2026-03-09T06:30Z"],
    ["an hourly schedule continues across the skipped hour", "0 * * * *", "2026-03-08T06:00:00Z", "2026-03-08T07:00Z"],
    ["a repeated autumn time runs at its first occurrence", "0 1 * * *", "2026-11-01T04:00:00Z", "2026-11-01T05:00Z"],
    [
      "a repeated autumn time runs again at its second occurrence",
      "0 1 * * *",
      "2026-11-01T05:00:00Z",
      "2026-11-01T06:00Z",
    ],
    [
      "after a repeated autumn time, the next run is a day later",
      "0 1 * * *",
      "2026-11-01T06:00:00Z",
      "2026-11-02T06:00Z",
    ],
  ];
  for (const [name, schedule, after, expected] of newYorkCases)
    test(name, () => expect(next(schedule, after, "America/New_York")).toBe(expected));

  test("quarter-hour offsets and zones beyond the date line are handled", () => {
    expect(next("0 0 * * *", "2026-07-09T12:00:00Z", "Asia/Kathmandu")).toBe("2026-07-09T18:15Z");
    expect(next("0 0 1 1 *", "2026-12-31T09:59:00Z", "Pacific/Kiritimati")).toBe("2026-12-31T10:00Z");
    // A midnight that does not exist: Cairo goes from 23:59 to 01:00.
    expect(next("0 0 * * *", "2026-04-23T12:00:00Z", "Africa/Cairo")).toBe("2026-04-24T21:00Z");
  });
});

test("finds the latest missed time, even after many missed times", () => {
  const last = (schedule: string, after: string, until: string) => {
    const found = latestScheduledTime(timesOf(schedule), Date.parse(after), Date.parse(until), "UTC");
    return found && [new Date(found.atMs).toISOString(), found.hasTooManyMissed];
  };
  expect(last("0 * * * *", "2026-01-01T00:30:00Z", "2026-01-01T00:59:00Z")).toBeUndefined();
  expect(last("0 * * * *", "2026-01-01T00:00:00Z", "2026-01-01T05:30:00Z")).toEqual([
    "2026-01-01T05:00:00.000Z",
    false,
  ]);
  expect(last("* * * * *", "2020-01-01T00:00:00Z", "2026-01-01T05:30:30Z")).toEqual(["2026-01-01T05:30:00.000Z", true]);
  expect(last("@every 7s", "2026-01-01T00:00:00Z", "2026-01-01T00:00:20Z")).toEqual([
    "2026-01-01T00:00:14.000Z",
    false,
  ]);
  expect(last("0 0 1 1 *", "1900-01-01T00:00:00Z", "2026-06-01T05:30:30Z")).toEqual(["2026-01-01T00:00:00.000Z", true]);
});
