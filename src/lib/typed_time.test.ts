import { expect, test } from "bun:test";
import { parseTypedPeriod, parseTypedTime } from "./typed_time.ts";

// A Wednesday.
const nowMs = new Date(2026, 6, 15, 10, 30).getTime();
const local = (day: number, hour = 0, minute = 0, second = 0) => new Date(2026, 6, day, hour, minute, second).getTime();

test.each([
  ["now", nowMs],
  ["90", nowMs - 90_000],
  ["1h30m", local(15, 9)],
  ["2d", local(13, 10, 30)],
  ["2 hours ago", local(15, 8, 30)],
  ["9:15", local(15, 9, 15)],
  ["23:15:07", local(14, 23, 15, 7)],
  ["11pm", local(14, 23)],
  ["today", local(15)],
  ["Yesterday 12:05 am", local(14, 0, 5)],
  ["mon 9am", local(13, 9)],
  ["wednesday 11:00", local(8, 11)],
  ["2026-07-10", local(10)],
  ["2026-07-10 13:23", local(10, 13, 23)],
  ["2026-07-10T13:23:37.5Z", Date.parse("2026-07-10T13:23:37.5Z")],
  ["2026-07-10 13:23 +0530", Date.parse("2026-07-10T07:53Z")],
  ["2026-07-10 13:23 UTC", Date.parse("2026-07-10T13:23Z")],
  ["noon", local(14, 12)],
  ["yesterday at 9pm", local(14, 21)],
  ["1323", local(15, 10, 30) - 1_323_000],
  ["0900", local(15, 9)],
  ["1800", local(15, 10)],
  ["2026-07-10 13:23 CET", Date.parse("2026-07-10T12:23Z")],
  ["2026-07-10 13:23 UTC+1", Date.parse("2026-07-10T12:23Z")],
  ["2026-07-10T13:23:00-07:00", Date.parse("2026-07-10T20:23Z")],
  ["Jul 3 9am", local(3, 9)],
  // The forms that Wherry prints.
  ["Mon 13 Jul 02:10", local(13, 2, 10)],
  ["Mon 1 Sept 02:10", new Date(2025, 8, 1, 2, 10).getTime()],
  ["13 Jul 2026, 14:08:01", local(13, 14, 8, 1)],
  ["13 Jul 2026 at 14:08:01", local(13, 14, 8, 1)],
  ["13 Jul", local(13)],
  ["2026-07-10 13:23:05.250", local(10, 13, 23, 5) + 250],
  ["2026-07-10T13:23:37.500000000Z", Date.parse("2026-07-10T13:23:37.5Z")],
  ["Fri, 10 Jul 2026 13:23:00 +0000", Date.parse("2026-07-10T13:23Z")],
  ["03:12 on Sunday, 12 July (Europe/Berlin)", Date.parse("2026-07-12T01:12Z")],
  ["03:12 on Sunday 12 July (UTC)", Date.parse("2026-07-12T03:12Z")],
  ["3 h 20 min", local(15, 7, 10)],
  ["5m30s ago", local(15, 10, 24, 30)],
  ["1784000000", 1_784_000_000_000],
])("%s is read as a time", (text, expected) => {
  expect(parseTypedTime(text, nowMs)).toBe(expected);
});

test.each([
  "",
  "soon",
  "25:00",
  "13pm",
  "9:75",
  "3 months",
  "2026-13-01",
  "utc",
  "31 Jun",
  "Tue 13 Jul",
  "9:00 XYZ",
  "9:00 (No/Where)",
])("%p is no time", (text) => {
  expect(parseTypedTime(text, nowMs)).toBeUndefined();
});

test.each([
  ["10:00", "10:45", local(15, 10), local(15, 10, 45)],
  ["23:50", "0:10", local(14, 23, 50), local(15, 0, 10)],
  ["Mon 13 Jul 02:10 to 02:15", undefined, local(13, 2, 10), local(13, 2, 15)],
  ["Mon 13 Jul 02:10", "02:10", local(13, 2, 10), local(13, 2, 11)],
  ["7d", "9:00", local(8, 10, 30), local(15, 9)],
  [undefined, "9:00", undefined, local(15, 9)],
  ["1h", "soon", local(15, 9, 30), Number.NaN],
])("the period from %p until %p is read", (since, until, sinceMs, untilMs) => {
  expect(parseTypedPeriod(since, until, nowMs)).toEqual({ sinceMs, untilMs });
});
