import { parseGoDurationMs } from "../meta/timestamp.ts";

interface Field {
  readonly low: number;
  readonly high: number;
  readonly names?: readonly string[];
}

const months = ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];
const fields: readonly Field[] = [
  { low: 0, high: 59 },
  { low: 0, high: 23 },
  { low: 1, high: 31 },
  { low: 1, high: 12, names: ["", ...months] },
  { low: 0, high: 6, names: ["sun", "mon", "tue", "wed", "thu", "fri", "sat"] },
];
const descriptors: ReadonlyMap<string, string> = new Map([
  ["@yearly", "0 0 1 1 *"],
  ["@annually", "0 0 1 1 *"],
  ["@monthly", "0 0 1 * *"],
  ["@weekly", "0 0 * * 0"],
  ["@daily", "0 0 * * *"],
  ["@midnight", "0 0 * * *"],
  ["@hourly", "0 * * * *"],
]);

/** A schedule of wall-clock times in a time zone. */
export interface CalendarSchedule {
  readonly minutes: ReadonlySet<number>;
  readonly hours: ReadonlySet<number>;
  readonly days: ReadonlySet<number>;
  /** January is 1. */
  readonly months: ReadonlySet<number>;
  /** Sunday is 0. */
  readonly weekdays: ReadonlySet<number>;
  /**
   * Whether the day-of-month or day-of-week field is "*". As in cron, this decides how the two fields combine. With a
   * wildcard, a date must match both, so only the other field restricts it. Without one, a date must match either
   * `days` or `weekdays`.
   */
  readonly hasWildcardDay: boolean;
}

export interface Schedule {
  /** The time zone from a prefix in the schedule string ("TZ=Europe/Berlin 0 2 * * *"), which older CronJobs use. */
  readonly timeZone?: string;
  readonly times: CalendarSchedule | { readonly everyMs: number };
}

/** False for a schedule such as 31 February. */
export function isEverDue(times: Schedule["times"]): boolean {
  if ("everyMs" in times || !times.hasWildcardDay) return true;
  const daysInLeapYear = (month: number) => new Date(Date.UTC(2024, month, 0)).getUTCDate();
  return [...times.months].some((month) => Math.min(...times.days) <= daysInLeapYear(month));
}

/** Returns the parse error, or undefined if the schedule is valid. */
export function scheduleProblem(schedule: string): string | undefined {
  const parsed = parseSchedule(schedule);
  return typeof parsed === "string" ? parsed : undefined;
}

/**
 * Parses five fields (minute, hour, day of the month, month, day of the week), a descriptor such as "@daily", or
 * "@every 1h30m". Returns a string on error. The syntax and the messages match robfig/cron, which Kubernetes uses.
 */
export function parseSchedule(schedule: string): Schedule | string {
  let text = schedule;
  let timeZone: string | undefined;
  if (/^(CRON_)?TZ=/.test(text)) {
    const [, zone = "", rest = ""] = /^(?:CRON_)?TZ=(\S*)\s*(.*)$/.exec(text) ?? [];
    if (!isTimeZone(zone)) return `provided bad location ${zone}: unknown time zone ${zone}`;
    timeZone = zone || "UTC";
    text = rest;
  }
  const times = parseTimes(text);
  return typeof times === "string" ? times : { ...(timeZone === undefined ? {} : { timeZone }), times };
}

function parseTimes(text: string): Schedule["times"] | string {
  if (text.startsWith("@every ")) {
    const duration = text.slice("@every ".length);
    const ms = parseGoDurationMs(duration);
    if (ms === undefined) return `failed to parse duration ${text}: time: invalid duration ${JSON.stringify(duration)}`;
    return { everyMs: Math.max(1, Math.floor(ms / 1000)) * 1000 };
  }
  if (text.startsWith("@") && !descriptors.has(text)) return `unrecognized descriptor: ${text}`;
  const parts = (descriptors.get(text) ?? text).split(/\s+/).filter((part) => part !== "");
  if (parts.length !== fields.length) return `expected exactly 5 fields, found ${parts.length}: [${parts.join(" ")}]`;
  const parsedFields: { readonly values: ReadonlySet<number>; readonly isWildcard: boolean }[] = [];
  for (const [index, field] of fields.entries()) {
    const values = new Set<number>();
    let isWildcard = false;
    for (const range of (parts[index] ?? "").split(",").filter((part) => part !== "")) {
      const parsed = parseRange(range, field);
      if (typeof parsed === "string") return parsed;
      for (let value = parsed.start; value <= parsed.end; value += parsed.step) values.add(value);
      isWildcard ||= /^[*?]/.test(range) && parsed.step === 1;
    }
    parsedFields.push({ values, isWildcard });
  }
  const emptyField = { values: new Set<number>(), isWildcard: false };
  const [minutes = emptyField, hours = emptyField, days = emptyField, months = emptyField, weekdays = emptyField] =
    parsedFields;
  return {
    minutes: minutes.values,
    hours: hours.values,
    days: days.values,
    months: months.values,
    weekdays: weekdays.values,
    hasWildcardDay: days.isWildcard || weekdays.isWildcard,
  };
}

function parseRange(
  range: string,
  { low, high, names }: Field,
): { readonly start: number; readonly end: number; readonly step: number } | string {
  const [span = "", step, ...extraParts] = range.split("/");
  const limits = span.split("-");
  const numbers: number[] = [];
  if (limits[0] === "*" || limits[0] === "?") numbers.push(low, high);
  else {
    if (limits.length > 2) return `too many hyphens: ${range}`;
    for (const limit of limits) {
      const nameIndex = limit === "" ? -1 : (names?.indexOf(limit.toLowerCase()) ?? -1);
      const number = nameIndex >= 0 ? nameIndex : parseNonNegativeInteger(limit);
      if (typeof number === "string") return number;
      numbers.push(number);
    }
  }
  if (extraParts.length > 0) return `too many slashes: ${range}`;
  const stepSize = step === undefined ? 1 : parseNonNegativeInteger(step);
  if (typeof stepSize === "string") return stepSize;
  const [start = low, end = step === undefined ? start : high] = numbers;
  if (start < low) return `beginning of range (${start}) below minimum (${low}): ${range}`;
  if (end > high) return `end of range (${end}) above maximum (${high}): ${range}`;
  if (start > end) return `beginning of range (${start}) beyond end of range (${end}): ${range}`;
  return stepSize === 0 ? `step of range should be a positive number: ${range}` : { start, end, step: stepSize };
}

/** Parses a non-negative integer. Returns an error message on failure. */
function parseNonNegativeInteger(text: string): number | string {
  const errorMessage = (reason: string) =>
    `failed to parse int from ${text}: strconv.Atoi: parsing ${JSON.stringify(text)}: ${reason}`;
  if (!/^[+-]?\d+$/.test(text)) return errorMessage("invalid syntax");
  if (Math.abs(Number(text)) >= 2 ** 63) return errorMessage("value out of range");
  return Number(text) < 0 ? `negative number (${Number(text)}) not allowed: ${text}` : Number(text);
}

/** Whether `zone` is an IANA time zone name with the correct case, such as "Europe/Berlin". */
export function isTimeZone(zone: string): boolean {
  if (zone === "" || zone === "UTC") return true;
  // Intl also accepts "+01:00" and "europe/berlin", which Kubernetes rejects.
  if (!/^[A-Z]/.test(zone)) return false;
  try {
    const { timeZone } = new Intl.DateTimeFormat("en", { timeZone: zone }).resolvedOptions();
    // Intl matches names case-insensitively and returns the correct spelling. If the result differs from `zone` only in
    // case, `zone` is misspelled. If the result is another name altogether, `zone` is a valid alias.
    return timeZone === zone || timeZone.toLowerCase() !== zone.toLowerCase();
  } catch {
    return false;
  }
}
