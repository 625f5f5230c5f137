import type { CalendarSchedule, Schedule } from "../../../kinds/batch/cron_schedule.ts";

const minuteMs = 60_000;
const dayMs = 24 * 60 * minuteMs;

/**
 * The first scheduled time after `afterMs`, in milliseconds since the epoch. Returns undefined if there is none within
 * five years, as for 31 February. As in robfig/cron, a local time is skipped if the clocks jump forward over it, and is
 * scheduled twice if the clocks go back over it.
 */
export function nextScheduledTime(times: Schedule["times"], afterMs: number, timeZone: string): number | undefined {
  if ("everyMs" in times) return Math.floor(afterMs / 1000) * 1000 + times.everyMs;
  const offsetAt = offsetLookup(timeZone);
  const localTimeMs = afterMs + offsetAt(afterMs);
  const lastYear = new Date(localTimeMs).getUTCFullYear() + 5;
  // Start a day early, because a daylight saving change at midnight can move the clock back into the previous day.
  for (let midnight = Math.floor(localTimeMs / dayMs) * dayMs - dayMs; ; midnight += dayMs) {
    const date = new Date(midnight);
    if (date.getUTCFullYear() > lastYear) return undefined;
    const found = isScheduledDay(times, date) ? firstTimeOnDay(times, midnight, afterMs, offsetAt) : undefined;
    if (found !== undefined) return found;
  }
}

/** The latest scheduled time in (`afterMs`, `untilMs`], and whether that interval has more than 100 scheduled times. */
export function latestScheduledTime(
  times: Schedule["times"],
  afterMs: number,
  untilMs: number,
  timeZone: string,
): { readonly atMs: number; readonly hasTooManyMissed: boolean } | undefined {
  if ("everyMs" in times) {
    const startMs = Math.floor(afterMs / 1000) * 1000;
    const intervalCount = Math.floor((untilMs - startMs) / times.everyMs);
    return intervalCount < 1
      ? undefined
      : { atMs: startMs + intervalCount * times.everyMs, hasTooManyMissed: intervalCount > 100 };
  }
  const isPast = (atMs: number | undefined): atMs is number => atMs !== undefined && atMs <= untilMs;
  let last: number | undefined;
  let next = nextScheduledTime(times, afterMs, timeZone);
  for (let count = 0; isPast(next); count++) {
    if (count === 100)
      return { atMs: searchBackwardsForLatest(times, untilMs, timeZone) ?? next, hasTooManyMissed: true };
    last = next;
    next = nextScheduledTime(times, next, timeZone);
  }
  return last === undefined ? undefined : { atMs: last, hasTooManyMissed: false };
}

/**
 * Finds the latest scheduled time up to `untilMs`. It scans a window that ends at `untilMs`, and doubles the window
 * until it contains a scheduled time.
 */
function searchBackwardsForLatest(times: CalendarSchedule, untilMs: number, timeZone: string): number | undefined {
  for (let windowMs = minuteMs; windowMs < 6 * 366 * dayMs; windowMs *= 2) {
    let last: number | undefined;
    let next = nextScheduledTime(times, untilMs - windowMs, timeZone);
    while (next !== undefined && next <= untilMs) {
      last = next;
      next = nextScheduledTime(times, next, timeZone);
    }
    if (last !== undefined) return last;
  }
  return undefined;
}

function isScheduledDay({ days, months, weekdays, hasWildcardDay }: CalendarSchedule, date: Date): boolean {
  if (!months.has(date.getUTCMonth() + 1)) return false;
  const matchesDay = days.has(date.getUTCDate());
  const matchesWeekday = weekdays.has(date.getUTCDay());
  // As in cron, if both the day of the month and the weekday are restricted, either one may match.
  return hasWildcardDay ? matchesDay && matchesWeekday : matchesDay || matchesWeekday;
}

/**
 * Returns the first scheduled time after `afterMs` on the given day. `midnight` is the day's local midnight, expressed
 * as if it were UTC.
 */
function firstTimeOnDay(
  { hours, minutes }: CalendarSchedule,
  midnight: number,
  afterMs: number,
  offsetAt: (epochMs: number) => number,
): number | undefined {
  const candidates: number[] = [];
  // A day with a daylight saving change has two UTC offsets.
  for (const offset of new Set([offsetAt(midnight - dayMs), offsetAt(midnight + 2 * dayMs)])) {
    const first = minutesSinceMidnight(hours, minutes).find((minute) => {
      const atMs = midnight + minute * minuteMs - offset;
      return atMs > afterMs && offsetAt(atMs) === offset;
    });
    if (first !== undefined) candidates.push(midnight + first * minuteMs - offset);
  }
  return candidates.length > 0 ? Math.min(...candidates) : undefined;
}

function minutesSinceMidnight(hours: ReadonlySet<number>, minutes: ReadonlySet<number>): number[] {
  return [...hours].flatMap((hour) => [...minutes].map((minute) => hour * 60 + minute)).sort((a, b) => a - b);
}

/** Returns a function that gives the zone's UTC offset at a given time, in milliseconds. */
function offsetLookup(timeZone: string): (epochMs: number) => number {
  if (timeZone === "UTC") return () => 0;
  const format = new Intl.DateTimeFormat("en", { timeZone, timeZoneName: "longOffset" });
  return (epochMs) => {
    const name = format.formatToParts(epochMs).find(({ type }) => type === "timeZoneName")?.value ?? "";
    const [, sign, hours = 0, minutes = 0, seconds = 0] = /([+-])(\d\d):(\d\d)(?::(\d\d))?/.exec(name) ?? [];
    return (sign === "-" ? -1 : 1) * ((Number(hours) * 60 + Number(minutes)) * minuteMs + Number(seconds) * 1000);
  };
}

/** Formats a time as RFC 3339 with the zone's offset, such as "2026-07-01T02:00:00+02:00". */
export function formatZonedTime(epochMs: number, timeZone: string): string {
  const offsetMs = offsetLookup(timeZone)(epochMs);
  const wall = new Date(epochMs + offsetMs).toISOString().slice(0, 19);
  if (offsetMs === 0) return `${wall}Z`;
  const minutes = Math.abs(offsetMs) / minuteMs;
  const digits = (value: number) => String(Math.floor(value)).padStart(2, "0");
  return `${wall}${offsetMs < 0 ? "-" : "+"}${digits(minutes / 60)}:${digits(minutes % 60)}`;
}
